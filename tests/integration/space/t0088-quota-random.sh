#!/bin/bash
# Q4: random operations from three mounts, with hard links, renames, new limits, and kills of mounts and leaders. No quota is exceeded,
# no EDQUOT follows a success, and the sums equal a recount. OPERATIONS=, SEED=.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0088-quota-random
export CAIRN_CLUSTER=$D
echo "# SEED=${SEED:=$RANDOM}"
others=("$work/second" "$work/third")
mkdir "${others[@]}"
trap 'code=$?; for mount in "${others[@]}"; do "$cairn" umount --force "$mount" > /dev/null 2>&1; done; (exit $code); finish' EXIT

cluster_up --meta 3 --chunk 1
for mount in "${others[@]}"; do check "another mount" "$cairn" mount "$D" "$mount"; done
check "limits hold, and nothing acknowledged is refused" \
    python3 "$here/quota_random.py" "$cairn" "$D" "${OPERATIONS:-4000}" "$SEED" "$M" "${others[@]}"
grep '^# ' "$work/step.out"
check "du equals a walk" python3 "$lib/quota.py" sums "$cairn" "$M" "$M"
check "the sums equal a recount" "$cairn" fsck
for mount in "${others[@]}"; do check "a mount ends" "$cairn" umount "$mount"; done
check "cluster stops" cluster_down
