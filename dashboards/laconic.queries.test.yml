# Tests of dashboard queries when scrapes and query steps are not aligned.
rule_files: []
evaluation_interval: 1s
tests:
  # The annotation "Elections" with steps of 3 s: one change of leader is marked once.
  - interval: 1s
    input_series:
      - series: 'laconic_leader_changes_total{job="laconic",cluster="a",replica="0000"}'
        values: '1x9 2x20'
    promql_expr_test:
      - expr: 'sum(laconic_leader_changes_total - laconic_leader_changes_total offset 3s > 0) > 0'
        eval_time: 9500ms
        exp_samples: []
      - expr: 'sum(laconic_leader_changes_total - laconic_leader_changes_total offset 3s > 0) > 0'
        eval_time: 12500ms
        exp_samples: [{ labels: '{}', value: 1 }]
      - expr: 'sum(laconic_leader_changes_total - laconic_leader_changes_total offset 3s > 0) > 0'
        eval_time: 15500ms
        exp_samples: []
  # The shortest window of a rate, at the slowest scrape that prometheus.yml advises. Grafana's
  # $__rate_interval is four times the scrape interval set in the data source.
  - interval: 15s
    input_series:
      - series: 'laconic_messages_sent_total{job="laconic",cluster="a",replica="0000"}'
        values: '0+30x60'
    promql_expr_test:
      - expr: 'sum(rate(laconic_messages_sent_total[60s])) > bool 1'
        eval_time: 127s
        exp_samples: [{ labels: '{}', value: 1 }]
