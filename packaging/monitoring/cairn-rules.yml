# Alerts for Cairn. Each line of `cairn health` is a series of cairn_problem, and raises one of these.
# Several instances of `cairn web` in one job raise one alert.
groups:
  - name: cairn
    rules:
      - alert: CairnNotWatched
        expr: max by (job) (up{job=~"cairn.*"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.job }}, so no other alert works"
          action: "See: systemctl status cairn-web. Compare the token with: cairn web --print-url"

      - alert: CairnNoLeader
        expr: max by (job) (cairn_up) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No metaserver of {{ $labels.job }} is responding as the leader"
          action: "See: cairn meta ls. Start metaservers until they have a quorum. If they have one, renew the key of cairn web."

      - alert: CairnDataLost
        expr: max by (job, code) (cairn_problem{code=~"LOST|DAMAGED"})
        labels: {severity: critical}
        annotations:
          summary: "Files have lost data ({{ $labels.code }})"
          action: "Start all chunkservers. Then restore or delete what this lists: cairn damage ls"

      - alert: CairnServerDown
        expr: max by (job, code, server) (cairn_problem{code=~"(SERVER|META|DISK)_DOWN"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} is not responding"
          action: "Start it, or mount the disk. Stop no other server until all copies are in sync again."

      # If one server or disk is the cause, health names that instead.
      - alert: CairnLastCopy
        expr: max by (job, severity) (cairn_problem{code="LAST_COPY", severity!="info"})
        for: 1m
        annotations:
          summary: "Data of {{ $labels.job }} has no redundancy left, so one more failure will lose data"
          action: "Start the servers that are down, and stop no other. They are named by: cairn health"

      - alert: CairnError
        expr: >
          max by (job, code, server)
          (cairn_problem{severity="critical", code!~"LOST|DAMAGED|LAST_COPY|NO_LEADER|NO_STATUS"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Error {{ $labels.code }}{{ with $labels.server }} on {{ . }}{{ end }}"
          action: "This says what to do: cairn health"

      # Most warnings clear by themselves, such as degraded data after a restart.
      - alert: CairnWarning
        expr: >
          max by (job, code, server)
          (cairn_problem{severity="warning", code!~"(SERVER|META|DISK)_DOWN|LAST_COPY"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Warning {{ $labels.code }}{{ with $labels.server }} on {{ . }}{{ end }}"
          action: "This says what to do: cairn health"

      - record: job:cairn_disk_used:ratio
        expr: >
          max by (job) (sum by (job, instance) (cairn_disk_used_bytes)
          / sum by (job, instance) (cairn_disk_size_bytes))

      - alert: CairnFillsUp
        expr: >
          job:cairn_disk_used:ratio > 0.7
          and predict_linear(job:cairn_disk_used:ratio[6h], 3 * 86400) > 0.9
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "At this rate the disks of {{ $labels.job }} will be 90 % full within three days"
          action: "Delete files or add a server. To see who writes: cairn top"

      - alert: CairnQuotaIsNearlyFull
        expr: >
          max by (job, path)
          (cairn_quota_used_bytes / (cairn_quota_limit_bytes > 0) >= 0.9
           or cairn_quota_used_files / (cairn_quota_limit_files > 0) >= 0.9)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The quota of {{ $labels.path }} is {{ $value | humanizePercentage }} used"
          action: "Delete files there, or raise the limit. See: cairn quota ls"

      - alert: CairnCallsFail
        expr: max by (job) (rate(cairn_client_errors_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Applications are getting errors from {{ $labels.job }}"
          action: "See: cairn health. The metric cairn_session_errors_total names the mounts."

      - alert: CairnCallsAreSlow
        expr: >
          max by (job)
          (histogram_quantile(0.99, rate(cairn_client_call_duration_seconds_bucket[5m]))) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile latency of {{ $labels.job }} is above one second"
          action: "To see who causes the load: cairn top. Look for busy disks on the page."
