#!/bin/bash
# A real Prometheus scrapes `cairn web` with the files of packaging/monitoring. Its tools accept metrics and rules. The figures of a known
# job are true, odd names stay inside their labels, a killed server raises its alert, and each query of the dashboard has data.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0080-prometheus
export CAIRN_CLUSTER=$D CAIRN_DEV=$D CAIRN_DEV_WEB=yes
files=$top/packaging/monitoring
few_shards 16 --meta 1
cluster_up
"$cairn" config set down_out 10m > /dev/null
url=$(grep -o 'http://.*' "$work/up.out")
odd=$work/$'<script>"}\\ 1\nx\xff'
mkdir "$odd" "$work/prometheus" && "$cairn" mount "$D" "$odd" -o 'name=<script>"a"} 1' 2> /dev/null

check "promtool check rules" promtool check rules --lint-fatal "$files/cairn-rules.yml"
check "promtool test rules" promtool test rules "$here/cairn-rules-test.yml"

# Only the times are shorter.
sed 's/for: .*/for: 2s/' "$files/cairn-rules.yml" > "$work/prometheus/cairn-rules.yml"
sed "s/15s/1s/; s|127.0.0.1:7080|$(sed 's|.*@\(.*\)/|\1|' <<< "$url")|; 1i global: {evaluation_interval: 1s}" "$files/prometheus.yml" > "$work/prometheus/prometheus.yml"
sed 's/.*cairn:\(.*\)@.*/\1/' <<< "$url" > "$work/prometheus/cairn-token"
prometheus --config.file "$work/prometheus/prometheus.yml" --storage.tsdb.path "$work/prometheus/data" --web.listen-address 127.0.0.1:9090 \
    2> "$work/prometheus/log" & prometheus=$!
trap 'kill $prometheus; wait $prometheus; "$cairn" umount --force "$odd" 2> /dev/null; finish' EXIT

python3 "$here/scraped.py" "$cairn" "$odd" "$files/cairn-dashboard.json" || not_ok "what Prometheus has"
check "promtool check metrics" eval 'curl -sf --noproxy "*" "${url}metrics" > "$work/metrics" && promtool check metrics < "$work/metrics"'
echo x > "$M/removed" && rm "$M/removed"
check "the trash is counted" wait_for 10 eval 'curl -sf --noproxy "*" "${url}metrics" | grep -E "^cairn_trash_bytes [1-9]"'
