# Prometheus for runs of the simulator: targets come from the file that
# `laconic sim --real --metrics targets.json` writes. Run it in this folder; the feature keeps the
# MIDs of slow requests (exemplars):
#
#   prometheus --config.file=prometheus.yml --enable-feature=exemplar-storage
#
# In production, use laconic.alerts.yml instead of the fast alerts, a scrape every 5 to 15 s,
# and a target label `cluster` from your own discovery.

global:
  scrape_interval: 1s
  evaluation_interval: 1s

rule_files:
  - laconic.rules.yml
  - laconic.alerts-fast.yml

scrape_configs:
  - job_name: laconic
    file_sd_configs:
      - files: [targets.json]
        refresh_interval: 1s
