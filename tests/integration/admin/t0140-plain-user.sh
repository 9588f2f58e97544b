#!/bin/bash
# A user without root can write to the cluster that `cairn dev up` has made for that user.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0140-plain-user
# The user may not be able to reach the build, nor this machine's /dev/fuse.
mkdir "$work/bin" && cp "$cairn" "$build"/*/cairn-{mount,metaserver,chunkserver} "$work/bin"
mknod -m 666 "$work/fuse" c 10 229
chown nobody "$work" "$M"
cat > "$work/try" << E
set -ex
cd "$work"
export PATH=$work/bin:/usr/bin:/bin CAIRN_DEV=$D CAIRN_CLUSTER=$D
trap 'cairn dev down' EXIT
cairn dev up --mount "$M" --meta 1 --chunk 2
cp /etc/passwd "$M/\$1-mount"
cairn cp /etc/passwd "cairn:/\$1-tool"
cmp "$M/first-mount" "$M/\$1-tool"
E
as_user() {
    unshare --mount sh -c 'mount --bind "$0/fuse" /dev/fuse &&
        exec setpriv --reuid nobody --regid nogroup --clear-groups sh "$0/try" "$1"' "$work" "$1"
}
check "through the mount, and with cairn cp" as_user first
check "also after a second start" as_user second
setpriv --reuid nobody ln -sf "$work/victim" "$D/c1/log"
refuse "root follows no link of that user" 1 'cannot write .*/c1/log' "$cairn" dev start c1 --dir "$D"
check "and writes nothing there" test ! -e "$work/victim"
