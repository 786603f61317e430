# Prometheus and Grafana for clusters on this machine, at http://127.0.0.1:3000.
#
# Members listen on the host's loopback address, which a container on a bridge network cannot reach.
# So both containers use the host's network, and listen only on loopback themselves.
# docs/guides/grafana.md says what Docker Desktop and rootless Docker need for that.
name: laconic

x-common: &common
  network_mode: host
  # With a strict umask, the images' own users could not read the clone. Root keeps only the
  # capability that overrides file modes, and the clone is mounted read-only.
  user: root
  cap_drop: [ALL]
  cap_add: [DAC_OVERRIDE]
  # SELinux would deny the mounts. The alternative, `:z`, would relabel all files of the clone.
  security_opt: [label=disable]

services:
  prometheus:
    <<: *common
    image: docker.io/prom/prometheus:v3.5.0
    command:
      - --config.file=/laconic/dashboards/prometheus.yml
      - --web.listen-address=127.0.0.1:9090
      - --storage.tsdb.path=/prometheus
      - --enable-feature=exemplar-storage
    volumes:
      # The whole repository, because the simulator writes targets.json into its root.
      - ..:/laconic:ro

  grafana:
    <<: *common
    image: docker.io/grafana/grafana:13.2.3
    environment:
      GF_SERVER_HTTP_ADDR: 127.0.0.1
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /laconic/dashboards/grafana/cluster.json
      # Grafana would replace the image's Prometheus plugin with the newest one at each start.
      GF_PLUGINS_PREINSTALL_AUTO_UPDATE: "false"
      GF_PATHS_PROVISIONING: /laconic/dashboards/provisioning
      LACONIC_DASHBOARDS: /laconic/dashboards
      LACONIC_PROMETHEUS: http://127.0.0.1:9090
      LACONIC_SCRAPE_INTERVAL: 1s
    volumes:
      - .:/laconic/dashboards:ro
