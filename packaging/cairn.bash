# Completion of cairn(1) for bash. Commands and options are those that --help tells.
_cairn() {
    local word=${COMP_WORDS[COMP_CWORD]} commands= line i
    local -a path=()
    # Groups have commands of their own: cairn server ls
    for ((i = 1; i < COMP_CWORD; i++)); do
        [[ ${COMP_WORDS[i]} == -* ]] && break
        commands=$(cairn "${path[@]}" --help 2> /dev/null | sed -n 's/^  \([a-z][a-z-]*\) .*/\1/p')
        [[ $'\n'$commands$'\n' == *$'\n'${COMP_WORDS[i]}$'\n'* ]] || break
        path+=("${COMP_WORDS[i]}")
    done
    if [[ $word == -* ]]; then
        line=$(cairn "${path[@]}" --help 2> /dev/null | grep -o -- '^  \(-.,\|   \) --[a-z-]*' | grep -o -- '--[a-z-]*')
    else
        line=$(cairn "${path[@]}" --help 2> /dev/null | sed -n 's/^  \([a-z][a-z-]*\) .*/\1/p')
    fi
    mapfile -t COMPREPLY < <(compgen -W "$line --help" -- "$word")
    [[ $word == -* || -n $line ]] || mapfile -t COMPREPLY < <(compgen -f -- "$word")
}
complete -o filenames -F _cairn cairn
