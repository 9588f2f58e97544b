#!/bin/bash
# The latency of one client while another key floods the leader, for each kind of flood, and without one.
#   METAS=3 MS=3000 KINDS="lookups commits" tests/lib/own_network.sh tests/bench/fairness.sh build/release      (root)
# It needs `make check-programs`. The client is a mount with a key of its own. With CLIENT=rpc it sends single requests itself.
# The flood and the followers belong on other hosts. APART=yes gives them the last CPU, and the leader and the client the others.
set -euo pipefail
build=$(realpath "${1:?usage: fairness.sh BUILD-DIRECTORY}")
cairn=$build/tools/cairn hostile=$build/tests/integration/security/hostile
work=$(mktemp -d /var/tmp/cairn-fair.XXXXXX)
export CAIRN_DEV=$work/cluster CAIRN_CLUSTER=$work/cluster CAIRN_DEV_WEB=no
end() {
    jobs -p | xargs -r kill
    umount -q "$work/mnt" || true
    "$cairn" dev down > /dev/null && rm -r "$work"
}
trap end EXIT
"$cairn" dev up --meta "${METAS:-3}" > /dev/null
line=$("$cairn" client add other --only /other --print-key 2> /dev/null)
mkdir "$work/mnt" "$work/tree"
(cd "$work/tree" && seq 4000 | xargs mkdir && seq -f %g/file 4000 | xargs touch)
"$cairn" cp -qr "$work/tree" cairn:/other/

elsewhere=()
if [ "${APART:-no}" = yes ]; then
    elsewhere=(taskset -c $(($(nproc) - 1))) here=0-$(($(nproc) - 2))
    for dir in "$CAIRN_DEV"/m?; do
        role=$(grep -o 'raft.role role=[A-Z]*' "$dir/log" | tail -1)
        taskset -a -p -c "${elsewhere[2]}" "$(cat "$dir/pid")"
        [[ $role != *LEADER ]] || taskset -p -c "$here" "$(cat "$dir/pid")"
    done > /dev/null
    taskset -p -c "$here" $$ > /dev/null
fi

probe_rpc() { "$hostile" "$CAIRN_DEV" probe "${MS:-3000}"; }
probe_mount() { # a new mount has nothing in its cache
    CAIRN_KEY=$line "$cairn" mount "${line%%/*}" "$work/mnt" > /dev/null 2>&1
    python3 - "$work/mnt" "${MS:-3000}" << 'P'
import os, random, sys, time
os.chdir(sys.argv[1])
unseen = random.sample(range(1, 4001), 4000)

def stat():
    os.stat(f'tree/{unseen.pop()}/file')

def save():
    name = os.urandom(8).hex()
    fd = os.open(name + '.new', os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    os.write(fd, os.urandom(4096))
    os.fsync(fd)
    os.close(fd)
    os.rename(name + '.new', name)

for pause in 0, 0.003:
    for job in stat, save:
        times, end = [], time.monotonic() + int(sys.argv[2]) / 1000
        while time.monotonic() < end and len(times) < 2000:
            began = time.monotonic()
            job()
            times.append(int(1e6 * (time.monotonic() - began)))
            time.sleep(pause)
        times.sort()
        print(job.__name__, 'count', len(times), 'p50', times[len(times) // 2], 'p99', times[len(times) * 99 // 100], 'max', times[-1])
P
    umount "$work/mnt"
}
probe() { # NAME
    "probe_${CLIENT:-mount}" | awk -v name="$1" '/p99/ { row = row sprintf(" %6d %6d %7d |", $5, $7, $9) } END { printf "%-11s|%s", name, row }'
}

echo "microseconds: p50, p99 and the maximum. A paced client pauses for 3 ms after each call"
printf '%-11s|%23s|%23s|%23s|%23s| %s\n' flood "lookups " "changes " "lookups, paced " "changes, paced " "the flood's replies a second"
probe none; echo
for kind in ${KINDS:-lookups listings creates attributes commits pings}; do
    KIND=$kind "${elsewhere[@]}" "$hostile" "$CAIRN_DEV" flood > "$work/flood" &
    until [ "$(grep -c replies "$work/flood")" -gt 1 ]; do kill -0 $!; sleep 0.2; done
    probe "$kind"
    awk '/replies/ { last = $1 } END { print " " last }' "$work/flood"
    kill $! && wait $! 2> /dev/null || true
    sleep 3 # what it has sent is still being served
done
probe none; echo
