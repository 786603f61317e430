# promtool test rules laconic.alerts.test.yml: each alert fires in one case and is silent in another. No
# cluster affects the alerts of another.

rule_files:
  - laconic.rules.yml
  - laconic.alerts.yml

evaluation_interval: 15s

tests:
  - name: 'a cluster without faults is silent'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="a",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="a",replica="0001"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="a",replica="0002"}'
        values: 3x80
      - series: 'laconic_role{job="laconic",cluster="a",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="a",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="a",replica="0000",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="a",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="a",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="a",replica="0001",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="a",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="a",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="a",replica="0002",leader="0000"}'
        values: 1x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="a",replica="0000",cause="replicate"}'
        values: 0+100x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="a",replica="0000",cause="resend"}'
        values: 0+2x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="a",replica="0000",operation="put",outcome="ok"}'
        values: 0+30x80
      - series: 'laconic_commit_floor_messages_total{job="laconic",cluster="a",replica="0000"}'
        values: 0+60x80
      - series: 'laconic_client_request_duration_seconds_bucket{job="laconic",cluster="a",replica="0000",operation="put",outcome="ok",le="0.001"}'
        values: 0+100x80
      - series: 'laconic_client_request_duration_seconds_bucket{job="laconic",cluster="a",replica="0000",operation="put",outcome="ok",le="1.0"}'
        values: 0+100x80
      - series: 'laconic_client_request_duration_seconds_bucket{job="laconic",cluster="a",replica="0000",operation="put",outcome="ok",le="+Inf"}'
        values: 0+100x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="a",replica="0000",operation="put",outcome="fail"}'
        values: 0+0x80
      - series: 'laconic_leader_changes_total{job="laconic",cluster="a",replica="0001"}'
        values: 0 1x79
      - series: 'laconic_peer_lag_entries{job="laconic",cluster="a",replica="0000",peer="0001"}'
        values: 3x80
      - series: 'laconic_budget_spent{job="laconic",cluster="a",replica="0000",limit="messages_per_commit"}'
        values: 3x80
      - series: 'laconic_budget_allowed{job="laconic",cluster="a",replica="0000",limit="messages_per_commit"}'
        values: 4x80
      - series: 'laconic_telemetry_message_seconds{job="laconic",cluster="a",replica="0000"}'
        values: 2e-07x80
    promql_expr_test:
      - expr: round(laconic:messages_per_commit:ratio_rate1m, 0.001)
        eval_time: 19m
        exp_samples:
          - labels: '{job="laconic",cluster="a"}'
            value: 3.4
      - expr: laconic:messages_per_commit_floor:ratio_rate1m
        eval_time: 19m
        exp_samples:
          - labels: 'laconic:messages_per_commit_floor:ratio_rate1m{job="laconic",cluster="a"}'
            value: 2
    alert_rule_test:
      - { alertname: LaconicNoLeader, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicTwoLeaders, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicMemberDown, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicQuorumAtRisk, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicLeaderFlapping, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicClientLatency, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicRequestsFailing, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicLag, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicWaste, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicRetryShare, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicBudgetBurn, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicTelemetryCost, eval_time: 19m, exp_alerts: [] }

  - name: 'nearly everything that can go wrong goes wrong, and is told after its time'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="b",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="b",replica="0001"}'
        values: 3x80
      - series: 'laconic_role{job="laconic",cluster="b",replica="0000",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="b",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="b",replica="0000",leader="0000"}'
        values: 0x80
      - series: 'laconic_role{job="laconic",cluster="b",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="b",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="b",replica="0001",leader="0000"}'
        values: 0x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="b",replica="0000",cause="replicate"}'
        values: 0+50x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="b",replica="0000",cause="resend"}'
        values: 0+50x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="b",replica="0000",operation="put",outcome="ok"}'
        values: 0+10x80
      - series: 'laconic_commit_floor_messages_total{job="laconic",cluster="b",replica="0000"}'
        values: 0+20x80
      - series: 'laconic_client_request_duration_seconds_bucket{job="laconic",cluster="b",replica="0000",operation="put",outcome="ok",le="0.001"}'
        values: 0+50x80
      - series: 'laconic_client_request_duration_seconds_bucket{job="laconic",cluster="b",replica="0000",operation="put",outcome="ok",le="1.0"}'
        values: 0+100x80
      - series: 'laconic_client_request_duration_seconds_bucket{job="laconic",cluster="b",replica="0000",operation="put",outcome="ok",le="+Inf"}'
        values: 0+100x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="b",replica="0000",operation="put",outcome="fail"}'
        values: 0+10x80
      - series: 'laconic_leader_changes_total{job="laconic",cluster="b",replica="0001"}'
        values: 0+1x80
      - series: 'laconic_peer_lag_entries{job="laconic",cluster="b",replica="0000",peer="0001"}'
        values: 5000x80
      - series: 'laconic_budget_spent{job="laconic",cluster="b",replica="0000",limit="messages_per_commit"}'
        values: 6x80
      - series: 'laconic_budget_allowed{job="laconic",cluster="b",replica="0000",limit="messages_per_commit"}'
        values: 4x80
      - series: 'laconic_telemetry_message_seconds{job="laconic",cluster="b",replica="0000"}'
        values: 0.03x80
      - series: 'laconic_messages_received_total{job="laconic",cluster="b",replica="0000"}'
        values: 0+50x80
    alert_rule_test:
      - eval_time: 19m
        alertname: LaconicNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: no replica leads'
              runbook_url: 'docs/reference/alerts.md#laconicnoleader'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '2'
      - eval_time: 19m
        alertname: LaconicMemberDown
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 1 members are not scraped'
              runbook_url: 'docs/reference/alerts.md#laconicmemberdown'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '7'
      - eval_time: 19m
        alertname: LaconicLeaderFlapping
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: the leader changed 60 times in 15m'
              runbook_url: 'docs/reference/alerts.md#laconicleaderflapping'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '13'
      - eval_time: 19m
        alertname: LaconicClientLatency
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: one request in a hundred takes 980ms or longer'
              runbook_url: 'docs/reference/alerts.md#laconicclientlatency'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '33'
      - eval_time: 19m
        alertname: LaconicRequestsFailing
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 50% of the requests fail'
              runbook_url: 'docs/reference/alerts.md#laconicrequestsfailing'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '32'
      - eval_time: 19m
        alertname: LaconicLag
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b", peer: "0001" }
            exp_annotations:
              summary: 'Cluster b: follower 0001 lags 5000 entries'
              runbook_url: 'docs/reference/alerts.md#laconiclag'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '27'
      - eval_time: 19m
        alertname: LaconicWaste
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 50% of all messages carry nothing new'
              runbook_url: 'docs/reference/alerts.md#laconicwaste'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '8'
      - eval_time: 19m
        alertname: LaconicRetryShare
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 50% of all messages are sent again'
              runbook_url: 'docs/reference/alerts.md#laconicretryshare'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '8'
      - eval_time: 19m
        alertname: LaconicBudgetBurn
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b", limit: "messages_per_commit" }
            exp_annotations:
              summary: 'Cluster b, limit messages_per_commit: 150% of the budget is used'
              runbook_url: 'docs/reference/alerts.md#laconicbudgetburn'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '18'
      - eval_time: 19m
        alertname: LaconicTelemetryCost
        exp_alerts:
          - exp_labels: { severity: "info", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: "Cluster b: recording takes 30% of a member's time"
              runbook_url: 'docs/reference/alerts.md#laconictelemetrycost'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '23'
      - { alertname: LaconicTwoLeaders, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicQuorumAtRisk, eval_time: 19m, exp_alerts: [] }
      - { alertname: LaconicNoLeader, eval_time: 30s, exp_alerts: [] }
      - { alertname: LaconicMemberDown, eval_time: 4m, exp_alerts: [] }
      - { alertname: LaconicLag, eval_time: 4m, exp_alerts: [] }

  - name: 'three of five follow, the leader among them: after one more failure nothing is committed'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0000"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0001"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0002"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0003"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0004"}'
        values: 5x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0000",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0001",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0002",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0003",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0003"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0003",leader="0000"}'
        values: 0x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0004",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0004"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0004",leader="0000"}'
        values: 0x80
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicQuorumAtRisk
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "c" }
            exp_annotations:
              summary: 'Cluster c: 3 members follow the leader; after one more failure nothing is committed'
              runbook_url: 'docs/reference/alerts.md#laconicquorumatrisk'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '31'
      - { alertname: LaconicQuorumAtRisk, eval_time: 4m, exp_alerts: [] }
      - { alertname: LaconicNoLeader, eval_time: 10m, exp_alerts: [] }
      - { alertname: LaconicMemberDown, eval_time: 10m, exp_alerts: [] }
      - { alertname: LaconicTwoLeaders, eval_time: 10m, exp_alerts: [] }

  - name: 'four of five follow: one may fail'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0000"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0001"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0002"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0003"}'
        values: 5x80
      - series: 'laconic_replicas{job="laconic",cluster="c",replica="0004"}'
        values: 5x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0000",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0001",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0002",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0003",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0003"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0003",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="c",replica="0004",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="c",replica="0004"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="c",replica="0004",leader="0000"}'
        values: 0x80
    alert_rule_test:
      - { alertname: LaconicQuorumAtRisk, eval_time: 10m, exp_alerts: [] }

  - name: 'two leaders of one term, beside a cluster whose two are of different terms'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="d",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="d",replica="0001"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="d",replica="0002"}'
        values: 3x80
      - series: 'laconic_role{job="laconic",cluster="d",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="d",replica="0000"}'
        values: 7x80
      - series: 'laconic_role{job="laconic",cluster="d",replica="0001",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="d",replica="0001"}'
        values: 7x80
      - series: 'laconic_role{job="laconic",cluster="d",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="d",replica="0002"}'
        values: 7x80
      - series: 'laconic_role{job="laconic",cluster="e",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="e",replica="0000"}'
        values: 7x80
      - series: 'laconic_role{job="laconic",cluster="e",replica="0001",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="e",replica="0001"}'
        values: 8x80
      - series: 'laconic_role{job="laconic",cluster="e",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="e",replica="0002"}'
        values: 8x80
    alert_rule_test:
      - eval_time: 1m
        alertname: LaconicTwoLeaders
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "d", term: "7" }
            exp_annotations:
              summary: 'Cluster d: 2 leaders in term 7'
              runbook_url: 'docs/reference/alerts.md#laconictwoleaders'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '9'

  - name: 'a cluster of which nothing is left but its targets'
    interval: 15s
    input_series:
      - series: 'up{job="laconic",cluster="f",instance="0000"}'
        values: 0x80
      - series: 'up{job="laconic",cluster="f",instance="0001"}'
        values: 0x80
      - series: 'up{job="laconic",cluster="f",instance="0002"}'
        values: 0x80
      - series: 'up{job="node",cluster="f",instance="x"}'
        values: 1x80
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "f" }
            exp_annotations:
              summary: 'Cluster f: no replica leads'
              runbook_url: 'docs/reference/alerts.md#laconicnoleader'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '2'
      - eval_time: 10m
        alertname: LaconicMemberDown
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "f" }
            exp_annotations:
              summary: 'Cluster f: 3 members are not scraped'
              runbook_url: 'docs/reference/alerts.md#laconicmemberdown'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '7'

  - name: 'two clusters in one Prometheus: the one without a leader is told of, and no figure is a mean of both'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="one",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="one",replica="0001"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="one",replica="0002"}'
        values: 3x80
      - series: 'laconic_role{job="laconic",cluster="one",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic",cluster="one",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="one",replica="0000",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="one",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="one",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="one",replica="0001",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="one",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="one",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="one",replica="0002",leader="0000"}'
        values: 1x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="one",replica="0000",cause="replicate"}'
        values: 0+40x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="one",replica="0000",cause="resend"}'
        values: 0+0x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="one",replica="0000",operation="put",outcome="ok"}'
        values: 0+10x80
      - series: 'laconic_commit_floor_messages_total{job="laconic",cluster="one",replica="0000"}'
        values: 0+20x80
      - series: 'laconic_replicas{job="laconic",cluster="two",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="two",replica="0001"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic",cluster="two",replica="0002"}'
        values: 3x80
      - series: 'laconic_role{job="laconic",cluster="two",replica="0000",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="two",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="two",replica="0000",leader="0000"}'
        values: 0x80
      - series: 'laconic_role{job="laconic",cluster="two",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="two",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="two",replica="0001",leader="0000"}'
        values: 0x80
      - series: 'laconic_role{job="laconic",cluster="two",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic",cluster="two",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic",cluster="two",replica="0002",leader="0000"}'
        values: 0x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="two",replica="0000",cause="replicate"}'
        values: 0+4000x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="two",replica="0000",cause="resend"}'
        values: 0+0x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="two",replica="0000",operation="put",outcome="ok"}'
        values: 0+10x80
      - series: 'laconic_commit_floor_messages_total{job="laconic",cluster="two",replica="0000"}'
        values: 0+20x80
    promql_expr_test:
      - expr: round(laconic:messages_per_commit:ratio_rate1m, 0.001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="laconic",cluster="one"}'
            value: 4
          - labels: '{job="laconic",cluster="two"}'
            value: 400
      - expr: laconic:messages_per_commit_floor:ratio_rate1m
        eval_time: 10m
        exp_samples:
          - labels: 'laconic:messages_per_commit_floor:ratio_rate1m{job="laconic",cluster="one"}'
            value: 2
          - labels: 'laconic:messages_per_commit_floor:ratio_rate1m{job="laconic",cluster="two"}'
            value: 2
      - expr: laconic:leaders:count
        eval_time: 10m
        exp_samples:
          - labels: 'laconic:leaders:count{job="laconic",cluster="one"}'
            value: 1
          - labels: 'laconic:leaders:count{job="laconic",cluster="two"}'
            value: 0
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "two" }
            exp_annotations:
              summary: 'Cluster two: no replica leads'
              runbook_url: 'docs/reference/alerts.md#laconicnoleader'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '2'

  - name: 'two jobs whose targets have no label cluster'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic-one",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic-one",replica="0001"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic-one",replica="0002"}'
        values: 3x80
      - series: 'laconic_role{job="laconic-one",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_term{job="laconic-one",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic-one",replica="0000",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic-one",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic-one",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic-one",replica="0001",leader="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic-one",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic-one",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic-one",replica="0002",leader="0000"}'
        values: 1x80
      - series: 'laconic_messages_sent_total{job="laconic-one",replica="0000",cause="replicate"}'
        values: 0+40x80
      - series: 'laconic_messages_sent_total{job="laconic-one",replica="0000",cause="resend"}'
        values: 0+0x80
      - series: 'laconic_client_requests_total{job="laconic-one",replica="0000",operation="put",outcome="ok"}'
        values: 0+10x80
      - series: 'laconic_commit_floor_messages_total{job="laconic-one",replica="0000"}'
        values: 0+20x80
      - series: 'laconic_replicas{job="laconic-two",replica="0000"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic-two",replica="0001"}'
        values: 3x80
      - series: 'laconic_replicas{job="laconic-two",replica="0002"}'
        values: 3x80
      - series: 'laconic_role{job="laconic-two",replica="0000",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic-two",replica="0000"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic-two",replica="0000",leader="0000"}'
        values: 0x80
      - series: 'laconic_role{job="laconic-two",replica="0001",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic-two",replica="0001"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic-two",replica="0001",leader="0000"}'
        values: 0x80
      - series: 'laconic_role{job="laconic-two",replica="0002",role="leader"}'
        values: 0x80
      - series: 'laconic_term{job="laconic-two",replica="0002"}'
        values: 3x80
      - series: 'laconic_leader{job="laconic-two",replica="0002",leader="0000"}'
        values: 0x80
      - series: 'laconic_messages_sent_total{job="laconic-two",replica="0000",cause="replicate"}'
        values: 0+4000x80
      - series: 'laconic_messages_sent_total{job="laconic-two",replica="0000",cause="resend"}'
        values: 0+0x80
      - series: 'laconic_client_requests_total{job="laconic-two",replica="0000",operation="put",outcome="ok"}'
        values: 0+10x80
      - series: 'laconic_commit_floor_messages_total{job="laconic-two",replica="0000"}'
        values: 0+20x80
    promql_expr_test:
      - expr: round(laconic:messages_per_commit:ratio_rate1m, 0.001)
        eval_time: 10m
        exp_samples:
          - labels: '{job="laconic-one"}'
            value: 4
          - labels: '{job="laconic-two"}'
            value: 400
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic-two" }
            exp_annotations:
              summary: 'Cluster : no replica leads'
              runbook_url: 'docs/reference/alerts.md#laconicnoleader'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '2'

  - name: 'four leaders since the start: the counter is there before the first'
    interval: 15s
    input_series:
      - series: 'laconic_leader_changes_total{job="laconic",cluster="g",replica="0000"}'
        values: 0 1x9 2x9 3x9 4x40
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicLeaderFlapping
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "g" }
            exp_annotations:
              summary: 'Cluster g: the leader changed 4 times in 15m'
              runbook_url: 'docs/reference/alerts.md#laconicleaderflapping'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '13'

  - name: 'a move of the lead for speed is no flapping'
    interval: 15s
    input_series:
      - series: 'laconic_leader_changes_total{job="laconic",cluster="g",replica="0000"}'
        values: 1x69 2x9 3x9 4x9 5x40
      - series: 'laconic_leader_placements_total{job="laconic",cluster="g",replica="0001"}'
        values: 0x79 1x19 2x40
    alert_rule_test:
      - eval_time: 27m
        alertname: LaconicLeaderFlapping
        exp_alerts: []

  - name: 'of three disks one is slow, and only that is told'
    interval: 15s
    input_series:
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0000",le="0.001"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0000",le="0.5"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0000",le="+Inf"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0001",le="0.001"}'
        values: 0+90x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0001",le="0.5"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0001",le="+Inf"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0002",le="0.001"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0002",le="0.5"}'
        values: 0+100x80
      - series: 'laconic_sync_duration_seconds_bucket{job="laconic",cluster="h",replica="0002",le="+Inf"}'
        values: 0+100x80
    alert_rule_test:
      - eval_time: 19m
        alertname: LaconicSlowDisk
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "h", replica: "0001" }
            exp_annotations:
              summary: 'Cluster h: one sync in a hundred of replica 0001 takes 450.1ms or longer'
              runbook_url: 'docs/reference/alerts.md#laconicslowdisk'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '35'
      - { alertname: LaconicSlowDisk, eval_time: 4m, exp_alerts: [] }

  - name: 'of three disks one is nearly full, and only that is told'
    interval: 15s
    input_series:
      - series: 'laconic_disk_free_bytes{job="laconic",cluster="i",replica="0000"}'
        values: 200x80
      - series: 'laconic_disk_free_bytes{job="laconic",cluster="i",replica="0001"}'
        values: 200x20 80x60
      - series: 'laconic_disk_free_bytes{job="laconic",cluster="i",replica="0002"}'
        values: 100x80
      - series: 'laconic_disk_size_bytes{job="laconic",cluster="i",replica="0000"}'
        values: 1000x80
      - series: 'laconic_disk_size_bytes{job="laconic",cluster="i",replica="0001"}'
        values: 1000x80
      - series: 'laconic_disk_size_bytes{job="laconic",cluster="i",replica="0002"}'
        values: 1000x80
    alert_rule_test:
      - eval_time: 15m
        alertname: LaconicDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "i", replica: "0001" }
            exp_annotations:
              summary: 'Cluster i: 8% of the disk of replica 0001 is free'
              runbook_url: 'docs/reference/alerts.md#laconicdisknearlyfull'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '39'
      - { alertname: LaconicDiskNearlyFull, eval_time: 4m, exp_alerts: [] }

  - name: 'one disk damages a file, and another damages two and loses values'
    interval: 15s
    input_series:
      - series: 'laconic_damaged_files_total{job="laconic",cluster="j",member="a"}'
        values: 0x20 1x60
      - series: 'laconic_damaged_files_total{job="laconic",cluster="j",member="b"}'
        values: 0x20 1x10 2x50
      - series: 'laconic_lost_values{job="laconic",cluster="j",member="a"}'
        values: 0x20 1x4 0x56
      - series: 'laconic_lost_values{job="laconic",cluster="j",member="b"}'
        values: 0x30 3x50
    alert_rule_test:
      - eval_time: 15m
        alertname: LaconicRepeatedDamage
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "j", member: "b" }
            exp_annotations:
              summary: 'Cluster j: the disk of member b has damaged 2 files in a week'
              runbook_url: 'docs/reference/alerts.md#laconicrepeateddamage'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '40'
      - { alertname: LaconicRepeatedDamage, eval_time: 7m, exp_alerts: [] }
      - eval_time: 15m
        alertname: LaconicLostValues
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "j", member: "b" }
            exp_annotations:
              summary: 'Cluster j: member b cannot repair 3 values'
              runbook_url: 'docs/reference/alerts.md#laconiclostvalues'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '41'
      - { alertname: LaconicLostValues, eval_time: 7m, exp_alerts: [] }

  - name: 'the quota fills up, and then its alarm is raised'
    interval: 15s
    input_series:
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="laconic",cluster="k",instance="a"}'
        values: 500x20 900x60
      - series: 'laconic_replicas{job="laconic",cluster="k",instance="a"}'
        values: 1x80
      - series: 'etcd_server_quota_backend_bytes{job="laconic",cluster="k",instance="a"}'
        values: 1000x80
      - series: 'laconic_alarm{job="laconic",cluster="k",instance="a",alarm="NOSPACE"}'
        values: 0x50 1x30
      - series: 'laconic_alarm{job="laconic",cluster="k",instance="a",alarm="CORRUPT"}'
        values: 0x80
    alert_rule_test:
      - eval_time: 15m
        alertname: LaconicQuotaNearlyFull
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "k" }
            exp_annotations:
              summary: 'Cluster k: 90% of the quota is used'
              runbook_url: 'docs/reference/alerts.md#laconicquotanearlyfull'
              __dashboardUid__: 'laconic-store'
              __panelId__: '6'
      - { alertname: LaconicQuotaNearlyFull, eval_time: 7m, exp_alerts: [] }
      - eval_time: 15m
        alertname: LaconicAlarm
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "k", alarm: "NOSPACE" }
            exp_annotations:
              summary: 'Cluster k: the alarm NOSPACE is raised'
              runbook_url: 'docs/reference/alerts.md#laconicalarm'
              __dashboardUid__: 'laconic-store'
              __panelId__: '8'
      - { alertname: LaconicAlarm, eval_time: 12m, exp_alerts: [] }

  - name: 'clients are hurt in one verdict, and later for minutes'
    interval: 1m
    input_series:
      - series: 'laconic_doctor_clients_hurt{job="laconic",cluster="l"}'
        values: 0 1 0 0 1x5 0x5
      - series: 'laconic_doctor_clients_hurt{job="laconic",cluster="m"}'
        values: 0x15
    alert_rule_test:
      - eval_time: 8m
        alertname: LaconicClientsHurt
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "l" }
            exp_annotations:
              summary: 'Cluster l: clients are hurt'
              runbook_url: 'docs/reference/alerts.md#laconicclientshurt'
              __dashboardUid__: 'laconic-store'
              __panelId__: '24'
      - { alertname: LaconicClientsHurt, eval_time: 1m59s, exp_alerts: [] }
      - { alertname: LaconicClientsHurt, eval_time: 11m, exp_alerts: [] }

  - name: 'one doctor reaches no member, and then the other does not either'
    interval: 1m
    input_series:
      - series: 'laconic_doctor_up{job="laconic",cluster="l",instance="a"}'
        values: 0x15
      - series: 'laconic_doctor_up{job="laconic",cluster="l",instance="b"}'
        values: 1x5 0x9
      - series: 'laconic_doctor_up{job="laconic",cluster="m",instance="c"}'
        values: 1x15
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicUnreachable
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "l" }
            exp_annotations:
              summary: 'Cluster l: no member answers the doctor'
              runbook_url: 'docs/reference/alerts.md#laconicunreachable'
              __dashboardUid__: 'laconic-store'
              __panelId__: '24'
      - { alertname: LaconicUnreachable, eval_time: 5m, exp_alerts: [] }

  - name: 'troubles that go on, also at a new level, beside a note and one that is over'
    interval: 1m
    input_series:
      - series: 'laconic_doctor_trouble{job="laconic",cluster="l",name="slow_leader_disk",culprit="m1",level="warning"}'
        values: 1x3 stale
      - series: 'laconic_doctor_trouble{job="laconic",cluster="l",name="slow_leader_disk",culprit="m1",level="hurt"}'
        values: _ _ _ _ 1x5 0x5
      - series: 'laconic_doctor_trouble{job="laconic",cluster="l",name="dead_endpoint",culprit="",level="warning"}'
        values: 1x9 0x5
      - series: 'laconic_doctor_trouble{job="laconic",cluster="l",name="hot_key",culprit="shop",level="note"}'
        values: 1x15
      - series: 'laconic_doctor_trouble{job="laconic",cluster="l",name="crash",culprit="m2",level="hurt"}'
        values: 0x15
    alert_rule_test:
      - eval_time: 7m
        alertname: LaconicTrouble
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "l", name: "slow_leader_disk", culprit: "m1" }
            exp_annotations:
              summary: 'Cluster l: the doctor reports slow_leader_disk (m1)'
              runbook_url: 'docs/reference/alerts.md#laconictrouble'
              __dashboardUid__: 'laconic-store'
              __panelId__: '25'
          - exp_labels: { severity: "warning", job: "laconic", cluster: "l", name: "dead_endpoint" }
            exp_annotations:
              summary: 'Cluster l: the doctor reports dead_endpoint'
              runbook_url: 'docs/reference/alerts.md#laconictrouble'
              __dashboardUid__: 'laconic-store'
              __panelId__: '25'
      - { alertname: LaconicTrouble, eval_time: 4m, exp_alerts: [] }
      - { alertname: LaconicTrouble, eval_time: 12m, exp_alerts: [] }

  - name: 'one verdict gets old, one disappears, and one is renewed'
    interval: 1m
    input_series:
      - series: 'laconic_doctor_timestamp_seconds{job="laconic",cluster="l",instance="a"}'
        values: 0+60x5 300x10
      - series: 'laconic_doctor_timestamp_seconds{job="laconic",cluster="l",instance="b"}'
        values: 0+60x5 stale
      - series: 'laconic_doctor_timestamp_seconds{job="laconic",cluster="l",instance="c"}'
        values: 0+60x16
    alert_rule_test:
      - eval_time: 15m
        alertname: LaconicStaleVerdict
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "l", instance: "a" }
            exp_annotations:
              summary: 'Cluster l: the last verdict from a is 10m 0s old'
              runbook_url: 'docs/reference/alerts.md#laconicstaleverdict'
              __dashboardUid__: 'laconic-store'
              __panelId__: '26'
          - exp_labels: { severity: "warning", job: "laconic", cluster: "l", instance: "b" }
            exp_annotations:
              summary: 'Cluster l: the last verdict from b is 10m 0s old'
              runbook_url: 'docs/reference/alerts.md#laconicstaleverdict'
              __dashboardUid__: 'laconic-store'
              __panelId__: '26'
      - { alertname: LaconicStaleVerdict, eval_time: 9m, exp_alerts: [] }

  - name: 'a healthy lone member is silent'
    interval: 15s
    input_series:
      - series: 'laconic_replicas{job="laconic",cluster="n",instance="a",replica="0000"}'
        values: 1x80
      - series: 'laconic_role{job="laconic",cluster="n",instance="a",replica="0000",role="leader"}'
        values: 1x80
      - series: 'laconic_leader{job="laconic",cluster="n",instance="a",replica="0000",leader="0000"}'
        values: 1x80
    promql_expr_test:
      - { expr: ALERTS, eval_time: 19m, exp_samples: [] }

  - name: 'slow recording of few messages, as on a busy machine, is silent'
    interval: 15s
    input_series:
      - series: 'laconic_telemetry_message_seconds{job="laconic",cluster="n",instance="a",replica="0000"}'
        values: 0.0002x80
      - series: 'laconic_messages_sent_total{job="laconic",cluster="n",instance="a",replica="0000"}'
        values: 0+900x80
      - series: 'laconic_messages_received_total{job="laconic",cluster="n",instance="a",replica="0000"}'
        values: 0+900x80
    alert_rule_test:
      - { alertname: LaconicTelemetryCost, eval_time: 19m, exp_alerts: [] }

  - name: 'the ports of a local cluster that nobody has started are silent'
    interval: 15s
    input_series:
      - series: 'up{job="laconic",cluster="local",instance="a"}'
        values: 0x80
    promql_expr_test:
      - { expr: ALERTS, eval_time: 19m, exp_samples: [] }

  - name: 'under the job of etcd, the quota fills and then the member dies for over an hour, beside a real etcd'
    interval: 15s
    input_series:
      - series: 'up{job="etcd",cluster="o",instance="a"}'
        values: 1x40 0x330
      - series: 'laconic_replicas{job="etcd",cluster="o",instance="a",replica="0000"}'
        values: 1x40 stale
      - series: 'laconic_role{job="etcd",cluster="o",instance="a",replica="0000",role="leader"}'
        values: 1x40 stale
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="o",instance="a"}'
        values: 900x40 stale
      - series: 'etcd_server_quota_backend_bytes{job="etcd",cluster="o",instance="a"}'
        values: 1000x40 stale
      - series: 'up{job="etcd",cluster="real-etcd",instance="b"}'
        values: 1x40 0x330
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd",cluster="real-etcd",instance="b"}'
        values: 900x40 stale
      - series: 'etcd_server_quota_backend_bytes{job="etcd",cluster="real-etcd",instance="b"}'
        values: 1000x40 stale
    alert_rule_test:
      - eval_time: 9m
        alertname: LaconicQuotaNearlyFull
        exp_alerts:
          - exp_labels: { severity: "warning", job: "etcd", cluster: "o" }
            exp_annotations:
              summary: 'Cluster o: 90% of the quota is used'
              runbook_url: 'docs/reference/alerts.md#laconicquotanearlyfull'
              __dashboardUid__: 'laconic-store'
              __panelId__: '6'
      - { alertname: LaconicNoLeader, eval_time: 9m, exp_alerts: [] }
      - eval_time: 90m
        alertname: LaconicNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "etcd", cluster: "o" }
            exp_annotations:
              summary: 'Cluster o: no replica leads'
              runbook_url: 'docs/reference/alerts.md#laconicnoleader'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '2'
      - eval_time: 90m
        alertname: LaconicMemberDown
        exp_alerts:
          - exp_labels: { severity: "warning", job: "etcd", cluster: "o" }
            exp_annotations:
              summary: 'Cluster o: 1 members are not scraped'
              runbook_url: 'docs/reference/alerts.md#laconicmemberdown'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '7'

  - name: 'a target is forgotten once it answers as etcd again'
    interval: 15s
    input_series:
      - series: 'up{job="etcd",cluster="o",instance="a"}'
        values: 1x80
      - series: 'laconic_replicas{job="etcd",cluster="o",instance="a",replica="0000"}'
        values: 1x20 stale
      - series: 'laconic_role{job="etcd",cluster="o",instance="a",replica="0000",role="leader"}'
        values: 1x20 stale
    promql_expr_test:
      - { expr: ALERTS, eval_time: 19m, exp_samples: [] }

  - name: 'refusals by a limit are no failures, and do not hide other failures'
    interval: 15s
    input_series:
      - series: 'laconic_client_requests_total{job="laconic",cluster="limited",outcome="ok"}'
        values: 0+30x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="limited",outcome="fail"}'
        values: 0+30x80
      - series: 'laconic_limit_refusals_total{job="laconic",cluster="limited"}'
        values: 0+30x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="failing",outcome="ok"}'
        values: 0+30x80
      - series: 'laconic_client_requests_total{job="laconic",cluster="failing",outcome="fail"}'
        values: 0+30x80
      - series: 'laconic_limit_refusals_total{job="laconic",cluster="failing"}'
        values: 0+15x80
    alert_rule_test:
      - eval_time: 10m
        alertname: LaconicRequestsFailing
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "failing" }
            exp_annotations:
              summary: 'Cluster failing: 25% of the requests fail'
              runbook_url: 'docs/reference/alerts.md#laconicrequestsfailing'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '32'
