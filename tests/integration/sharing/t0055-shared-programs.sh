#!/bin/bash
# Git and mail programs of two hosts use one repository and one mailbox at once: nothing is lost or torn.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0055-shared-programs
cluster_up --chunk 2
second=$work/second
mkdir "$second"
trap 'finish_code=$?; umount -l "$second" 2> /dev/null; (exit $finish_code); finish' EXIT
check "a second mount" "$cairn" mount "$D" "$second"
export HOME=$work GIT_CONFIG_NOSYSTEM=1
git config --global user.name tester && git config --global user.email tester@example.org
for program in git maildir queue; do
    check "nothing is lost or torn: $program" timeout 300 python3 "$here/shared_programs.py" "$M" "$second" "$program"
done
