#!/bin/bash
# The script of `cairn config script` gives a new cluster all settings of the old one. Users choose names, and none of them runs as code.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0154-settings-script
PATH=$(dirname "$cairn"):$PATH
export CAIRN_CLUSTER=$D
odd="it's \$(touch $work/ran)"$'\n'"; x"
odd=${odd//\//_}
cd "$work" || exit
cluster_up --meta 1 --chunk 2
set_all() {
    cairn config set scrub_every 14d && cairn mkdir -p cairn:/scratch/a/safe "cairn:/home/$odd" &&
        cairn replicas set 1 cairn:/scratch -r --wait --yes && cairn replicas set 2 cairn:/scratch/a/safe && cairn trash off cairn:/scratch &&
        cairn quota set "cairn:/home/$odd" --size 5G --files 10k && cairn snapshot schedule cairn:/home --daily 7 --monthly 6 &&
        cairn client add nas --only /nas --space 1G --as 1501:100 && mv "$M/nas" "$M/scratch/a/moved" && sync "$M/scratch/a" &&
        cairn client add ci --read-only --squash-root && cairn client add eye --watch --names
}
check "all kinds of settings" set_all
check "are saved" eval 'cairn config script > old.sh'
cluster_down
rm -r "$D"/[cm][0-9]/data
cluster_up
check "a new cluster has none of them" eval '! cairn config script | grep -E "scratch|home|client add"'
check "the script sets them" eval 'sh old.sh before && sh old.sh after'
check "it may run again" sh old.sh
check "the new cluster has the same script" eval 'diff <(sort old.sh) <(cairn config script | sort)'
check "the policy" test "$(cairn config get scrub_every)" = 14d
check "replicas, also between two settings" eval 'cairn replicas get cairn:/scratch/a | grep -E "/scratch/a +1 "'
check "the trash" grep "trash off 'cairn:/scratch'" old.sh
check "the quota" eval 'cairn quota ls | grep -F "5.0 GiB"'
check "the schedule" eval 'cairn snapshot ls | grep "^/home .* 7 daily, 0 weekly, 6 monthly"'
check "the export, where it was last" eval 'cairn client ls | grep -E "^nas .* as 1501:100 +/scratch/a/moved "'
check "a key that may see names" eval 'cairn client ls | grep -E "^eye .*status, names"'
check "an export is removed, and another client gets its path" eval 'cairn client add left --only /flat && rmdir "$M/flat" && sync "$M" && cairn client add came --only /flat'
check "the former client gets no files" eval "cairn config script | grep -x \"    run client add 'left' --watch\""
check "no name has run as code" eval 'test -d "$M/home/$odd" && ! ls | grep ran'
