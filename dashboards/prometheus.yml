# Prometheus for clusters on this machine. It scrapes every second, and its alerts fire within
# seconds. For real machines, start from prometheus-machines.yml. README.md has the commands.

global:
  scrape_interval: 1s
  evaluation_interval: 1s

rule_files:
  - laconic.rules.yml
  - laconic.alerts-fast.yml

scrape_configs:
  - job_name: laconic
    # The client ports of `laconic cluster`, wherever its directory is.
    static_configs:
      - targets: [127.0.0.1:2379, 127.0.0.1:2381, 127.0.0.1:2383]
        labels: { cluster: local }
    # What `laconic sim --real --metrics targets.json` writes, in the repository's root or here.
    file_sd_configs:
      - files: [../targets*.json, targets*.json]
        refresh_interval: 1s
