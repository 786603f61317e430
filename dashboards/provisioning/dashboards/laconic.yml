# All dashboards of this directory; LACONIC_DASHBOARDS is the path of the directory `dashboards`.
apiVersion: 1
providers:
  - name: Laconic
    folder: Laconic
    type: file
    allowUiUpdates: true
    options:
      path: ${LACONIC_DASHBOARDS}/grafana
