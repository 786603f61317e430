# An example for a cluster on real machines. Replace the targets with your members.
#
# Start each member with `--listen-metrics-urls http://ADDRESS:2381`, on an address that only your
# own network can reach. That port needs no client certificate, and gives no access to the keys.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - laconic.rules.yml
  - laconic.alerts.yml

scrape_configs:
  - job_name: laconic
    static_configs:
      # Add one such entry for each cluster.
      - targets: [m1.example.com:2381, m2.example.com:2381, m3.example.com:2381]
        labels: { cluster: main }
