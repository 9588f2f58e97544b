#!/bin/bash
# P7: without the token only /healthz answers, and the key of `cairn web` reads no file and changes nothing. The API is what the
# commands print, and what its OpenAPI file says. Without a leader no old figure passes for a new one. `cairn dev` starts and stops it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0078-web
export CAIRN_CLUSTER=$D CAIRN_DEV=$D CAIRN_DEV_WEB=yes
few_shards 16 --meta 1 --chunk 3
cluster_up
code() { curl -s --noproxy '*' -m 20 -o "$work/body" -w '%{http_code}' "$@"; }
answers() { local wanted=$1; shift; [ "$(code "$@")" = "$wanted" ]; }
url=$(grep -o 'http://.*' "$work/up.out")
check "dev up prints the address of a page" answers 200 "$url"
check "dev kill ends it" eval '"$cairn" dev kill web && answers 000 "$url"'
check "dev start starts it" eval '"$cairn" dev start web && answers 200 "$url"'
wait_for 20 eval 'code "${url}api/v1/overview" && grep "\"is_current\":true" "$work/body"'
check "it notes a change" wait_for 20 eval '"$cairn" umount "$M"; code "${url}api/v1/overview" && grep "disconnected" "$work/body"'
check "which outlives a restart" eval 'cluster_down && cluster_up && code "${url}api/v1/overview" && grep "was restarted.*disconnected" "$work/body"'
check "the key is changed" "$cairn" key change --yes
check "the old token ends with it" wait_for 20 answers 401 "$url"
url=$("$cairn" dev up | grep -o 'http://.*')
check "the new one opens" answers 200 "$url"

echo secret > "$M/file" && sync "$M/file"
key=$("$cairn" client add monitor --watch --print-key)
watcher=(env -u CAIRN_CLUSTER "CAIRN_KEY=$key" "$cairn")
"${watcher[@]}" web --listen 127.0.0.1:7999 2> "$work/web.log" & web=$!
trap 'kill $web; finish' EXIT
at=http://127.0.0.1:7999
token=$("${watcher[@]}" web --print-url | sed 's/.*cairn:\(.*\)@.*/\1/')
bearer="Authorization: Bearer $token"
check "/healthz needs no token" wait_for 30 answers 200 $at/healthz
refuse "its port is taken" 1 "try another address" "${watcher[@]}" web --listen 127.0.0.1:7999

is_closed() {
    for path in / /page.js /metrics /api/v1/{status,servers,targets,jobs,clients,overview,usage,openapi.json} /nothing /healthz/../metrics /healthz/ //healthz/x; do
        answers 401 --path-as-is "$@" "$at$path" || { echo "$path"; return 1; }
    done
}
check "nothing else answers without it" is_closed
check "nor with its beginning" is_closed -H "Authorization: Bearer ${token%?}"
check "nor with another last digit" is_closed -H "Authorization: Bearer ${token%?}x"
check "nor with an empty password" is_closed -u "$token:"
check "nor with the token of another key" is_closed -u "$(sed 's|http://\(.*\)@.*|\1|' <<< "$url")"
check "Bearer opens" answers 200 -H "$bearer" $at/metrics
check "Basic opens" answers 200 -u "anybody:$token" $at/metrics
check "only GET" answers 501 -H "$bearer" -X DELETE $at/api/v1/jobs
check "an unknown path" answers 404 -H "$bearer" $at/nothing

refuse "its key reads no file" 4 "for monitoring only" "${watcher[@]}" cat cairn:/file
refuse "lists no directory" 4 "for monitoring only" "${watcher[@]}" ls cairn:/
lists() { code "$@" && grep "$wanted" "$work/body"; }
check "so the page has no names" wait_for 20 eval 'wanted=\"refused\" lists -H "$bearer" $at/api/v1/usage'
mkdir "$M/many" && (cd "$M/many" && seq 1500 | xargs touch && truncate -s 7 1400 && sync 1400)
namer=(env -u CAIRN_CLUSTER "CAIRN_KEY=$("$cairn" client add namer --watch --names --print-key)" "$cairn")
"${namer[@]}" web --listen 127.0.0.1:7998 2> "$work/namer.log" & web="$web $!"
names=$("${namer[@]}" web --listen 127.0.0.1:7998 --print-url)api/v1/usage
check "a key with --names has them" wait_for 20 eval 'wanted="\"many\",[^}]*\"files\":1500" lists "$names"'
many=$(stat -c %i "$M/many")
check "and finds the largest of many" wait_for 20 eval 'wanted="\[{\"name\":\"1400\",[^}]*\"bytes\":7," lists "$names?dir=$many"'
refuse "it reads no file either" 4 "for monitoring only" "${namer[@]}" cat cairn:/file
refuse "changes no policy" 4 "for monitoring only" "${watcher[@]}" config set down_out 1m
refuse "and drains nothing" 4 "for monitoring only" "${watcher[@]}" server drain c1 --yes

"$cairn" replicas set 3 "$M/file" --wait > /dev/null 2>&1
"$cairn" server drain c3 --accept-degraded --yes > /dev/null 2>&1 # it stays blocked, so there is a problem to describe
check "a problem is shown" wait_for 30 eval 'code -H "$bearer" $at/api/v1/status && grep JOB_BLOCKED "$work/body"'
check "and so is the drain's" wait_for 30 eval 'code -H "$bearer" $at/api/v1/status && grep "(drain c3): .* cannot proceed" "$work/body"'
check "the API is what the commands print, and what openapi.json says" /usr/bin/python3 "$here/web_api.py" "$at" "$token" "$cairn"

"$cairn" umount "$M" && "$cairn" dev kill m1 > /dev/null
check "without a leader /healthz says 503" wait_for 10 answers 503 $at/healthz
check "so does the API, and why" eval 'answers 503 -H "$bearer" $at/api/v1/targets && grep NO_LEADER "$work/body"'
code -H "$bearer" $at/metrics > /dev/null
check "the metrics say it" test "$(grep -cE '^cairn_up 0|^cairn_problem\{code="META_DOWN",server="m1"|^cairn_metaserver_up\{server="m1"\} 0' "$work/body")" = 3
check "and have no old figure" eval '! grep cairn_disk "$work/body"'
check "the overview is as openapi.json says" /usr/bin/python3 "$here/web_api.py" "$at" "$token"
"$cairn" dev start m1
check "it finds the leader again" wait_for 20 answers 200 $at/healthz
"$cairn" client rm monitor --yes > /dev/null
check "it tells that its key was revoked" wait_for 20 eval 'answers 503 -H "$bearer" $at/api/v1/status && grep NO_STATUS "$work/body"'
check "dev down leaves nothing" eval 'cluster_down && answers 000 "$url"'
