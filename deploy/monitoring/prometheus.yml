# Prometheus for Parley: `prometheus --config.file=prometheus.yml --storage.tsdb.retention.time=35d`.
# The pause budget covers 30 days, so the default retention of 15 days is too short.
#
# Each process serves /metrics on its `metrics_listen` address. List these addresses in targets/, with
# the region and cell labels that rules and dashboards group by. Prometheus reloads them automatically.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

# alerting:
#   alertmanagers: [{static_configs: [{targets: ["10.0.9.1:9093"]}]}]

scrape_configs:
  - job_name: parley-control
    file_sd_configs: [{files: [targets/control*.yml]}]
  - job_name: parley-cell
    file_sd_configs: [{files: [targets/cell*.yml]}]
  - job_name: parley-edge
    file_sd_configs: [{files: [targets/edge*.yml]}]
  - job_name: parley-serve
    # One process has all roles. The leader's metrics name other cells and regions than the target's.
    honor_labels: true
    file_sd_configs: [{files: [targets/serve*.yml]}]
