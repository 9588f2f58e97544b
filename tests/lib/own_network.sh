#!/bin/sh
# own_network.sh COMMAND...: runs it where all ports are free, and where Ctrl-C works though a script runs it in the background.
# Its mounts are its own, too: another test that copies the machine's mounts would keep them from ending.
# Who may not make a network gets the machine's: tests that need the right say themselves that they are skipped.
unshare --net true 2> /dev/null || exec "$@"
exec env --default-signal=INT,QUIT unshare --net --mount --propagation slave sh -c 'ip link set lo up && exec "$@"' sh "$@"
