#!/bin/bash
# B6: a path is cut for a moment and repaired. BROKEN_PATH disappears, although nobody uses the relayed connection any more.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0074-idle-path
. "$lib/rig.sh"
rig_up
load "a short cut"
cut u1 c1; cut c1 u1
check "another server relays it" wait_for 30 told "server.relayed address=$(address c1):"
load_end
check "health names it" wait_for 20 eval "tool health | grep BROKEN_PATH"
repair_link u1 c1; repair_link c1 u1
check "the idle connection goes back" wait_for 60 told "server.direct address=$(address c1):"
check "and health is good" wait_for 20 tool health
