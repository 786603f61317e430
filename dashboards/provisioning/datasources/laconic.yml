# The Prometheus that scrapes the cluster.
apiVersion: 1
datasources:
  - name: Laconic
    uid: laconic
    type: prometheus
    access: proxy
    url: $LACONIC_PROMETHEUS
    jsonData:
      # How often Prometheus scrapes, so that each window of a rate has several samples. Without the
      # variable Grafana assumes 15s, which suits every shorter interval; 1s fits runs of the simulator.
      timeInterval: $LACONIC_SCRAPE_INTERVAL
      # Otherwise Grafana caches the list of clusters for up to a minute, and a short run ends before
      # it is offered.
      cacheLevel: None
