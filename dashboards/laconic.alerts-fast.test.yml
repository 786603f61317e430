# promtool test rules laconic.alerts-fast.test.yml: the alerts for runs of the simulator fire within seconds.

rule_files:
  - laconic.rules.yml
  - laconic.alerts-fast.yml

evaluation_interval: 1s

tests:
  - name: 'what goes wrong in a run of half a minute'
    interval: 1s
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
      - eval_time: 10s
        alertname: LaconicNoLeader
        exp_alerts:
          - exp_labels: { severity: "critical", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: no replica leads'
              runbook_url: 'docs/reference/alerts.md#laconicnoleader'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '2'
      - eval_time: 10s
        alertname: LaconicMemberDown
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 1 members are not scraped'
              runbook_url: 'docs/reference/alerts.md#laconicmemberdown'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '7'
      - eval_time: 15s
        alertname: LaconicLag
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b", peer: "0001" }
            exp_annotations:
              summary: 'Cluster b: follower 0001 lags 5000 entries'
              runbook_url: 'docs/reference/alerts.md#laconiclag'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '27'
      - eval_time: 40s
        alertname: LaconicWaste
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 50% of all messages carry nothing new'
              runbook_url: 'docs/reference/alerts.md#laconicwaste'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '8'
      - eval_time: 40s
        alertname: LaconicRequestsFailing
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b" }
            exp_annotations:
              summary: 'Cluster b: 50% of the requests fail'
              runbook_url: 'docs/reference/alerts.md#laconicrequestsfailing'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '32'
      - eval_time: 15s
        alertname: LaconicBudgetBurn
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "b", limit: "messages_per_commit" }
            exp_annotations:
              summary: 'Cluster b, limit messages_per_commit: 150% of the budget is used'
              runbook_url: 'docs/reference/alerts.md#laconicbudgetburn'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '18'
      - { alertname: LaconicNoLeader, eval_time: 2s, exp_alerts: [] }
      - { alertname: LaconicMemberDown, eval_time: 2s, exp_alerts: [] }

  - name: 'a run without faults is silent'
    interval: 1s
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
    alert_rule_test:
      - { alertname: LaconicNoLeader, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicTwoLeaders, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicMemberDown, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicQuorumAtRisk, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicLeaderFlapping, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicClientLatency, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicRequestsFailing, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicLag, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicWaste, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicRetryShare, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicBudgetBurn, eval_time: 60s, exp_alerts: [] }
      - { alertname: LaconicTelemetryCost, eval_time: 60s, exp_alerts: [] }

  - name: 'four leaders since the start: the counter is there before the first'
    interval: 1s
    input_series:
      - series: 'laconic_leader_changes_total{job="laconic",cluster="c",replica="0000"}'
        values: 0x1 1x9 2x9 3x9 4x40
    alert_rule_test:
      - eval_time: 40s
        alertname: LaconicLeaderFlapping
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "c" }
            exp_annotations:
              summary: 'Cluster c: the leader changed 4 times in 1m'
              runbook_url: 'docs/reference/alerts.md#laconicleaderflapping'
              __dashboardUid__: 'laconic-cluster'
              __panelId__: '13'

  - name: 'messages that all come between two scrapes: their series are there before, with 0'
    interval: 1s
    input_series:
      - series: 'laconic_messages_sent_total{job="laconic",cluster="d",replica="0000",cause="replicate"}'
        values: 0x19 120x60
      - series: 'laconic_messages_sent_total{job="laconic",cluster="d",replica="0000",cause="resend"}'
        values: 0x19 60x60
    alert_rule_test:
      - eval_time: 40s
        alertname: LaconicWaste
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "d" }
            exp_annotations:
              summary: 'Cluster d: 33.33% of all messages carry nothing new'
              runbook_url: 'docs/reference/alerts.md#laconicwaste'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '8'
      - eval_time: 40s
        alertname: LaconicRetryShare
        exp_alerts:
          - exp_labels: { severity: "warning", job: "laconic", cluster: "d" }
            exp_annotations:
              summary: 'Cluster d: 33.33% of all messages are sent again'
              runbook_url: 'docs/reference/alerts.md#laconicretryshare'
              __dashboardUid__: 'laconic-budget'
              __panelId__: '8'
