# Sourced by tests that start servers. Their data is encrypted between the programs of one machine, too.
export CAIRN_ENCRYPT=${CAIRN_ENCRYPT:-always}
# Tests count processes, requests and open files. Those of `cairn web` start it themselves.
export CAIRN_DEV_WEB=no
# test_key DIRECTORY: makes DIRECTORY/key. Servers that a test starts by hand, and their clients, find it by CAIRN_KEY_FILE.
test_key() {
    export CAIRN_KEY_FILE=$1/key
    (umask 077; head -c 48 /dev/urandom | od -An -v -tx1 | tr -d ' \n' | sed 's/^.\{32\}/cairn1-server-&-/; s/$/\n/' > "$CAIRN_KEY_FILE")
}
