# The parts of a configuration of Prometheus that Cairn needs. The rules expect one job for each
# cluster, with a name that begins with "cairn". List two instances of `cairn web` for redundancy.
rule_files:
  - cairn-rules.yml

scrape_configs:
  - job_name: cairn
    scrape_interval: 15s
    authorization:
      credentials_file: cairn-token
    static_configs:
      - targets: ["127.0.0.1:7080"]
