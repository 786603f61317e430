# Tests of dashboard queries when scrapes and query steps are not aligned.
rule_files: [laconic.rules.yml]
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
  # Commit notices are waste, except in a cluster whose followers serve clients.
  - interval: 1s
    input_series:
      - series: 'laconic_messages_sent_total{job="laconic",cluster="a",cause="commit"}'
        values: '0+1x70'
      - series: 'laconic_messages_sent_total{job="laconic",cluster="b",cause="commit"}'
        values: '0+1x70'
      - series: 'etcd_server_has_leader{job="laconic",cluster="b"}'
        values: '1x70'
    promql_expr_test:
      - expr: 'sum by (cluster) (laconic:waste:ratio_rate1m)'
        eval_time: 65s
        exp_samples: [{ labels: '{cluster="a"}', value: 1 }, { labels: '{cluster="b"}', value: 0 }]
