# Generated from laconic.alerts.yml by `UPDATE_EXPECT=1 cargo test --test program fast_alerts`.
# Alerts for simulator runs, which last half a minute. They fire within seconds. In production load
# laconic.alerts.yml instead, never both. That file also explains the annotations.

groups:
  - name: laconic-alerts
    rules:
      - alert: LaconicNoLeader
        expr: laconic:leaders:count < 1
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: no replica leads'
          runbook_url: docs/reference/alerts.md#laconicnoleader
          __dashboardUid__: laconic-cluster
          __panelId__: '2'
      - alert: LaconicTwoLeaders
        expr: >-
          count_values by (job, cluster) ("term",
          laconic_term and on (job, cluster, replica) laconic_role{role="leader"} == 1) > 1
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: {{ $value }} leaders in term {{ $labels.term }}'
          runbook_url: docs/reference/alerts.md#laconictwoleaders
          __dashboardUid__: laconic-cluster
          __panelId__: '9'
      - alert: LaconicMemberDown
        expr: laconic:members:count - laconic:members_up:count > 0
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: {{ $value }} members are not scraped'
          runbook_url: docs/reference/alerts.md#laconicmemberdown
          __dashboardUid__: laconic-cluster
          __panelId__: '7'
      # A lone member has no spare to lose.
      - alert: LaconicQuorumAtRisk
        expr: >-
          (laconic:members_following:max > 0 and on (job, cluster) laconic:members:count > 1)
          <= floor(laconic:members:count / 2) + 1
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: {{ $value }} members follow the leader; after one more
            failure nothing is committed
          runbook_url: docs/reference/alerts.md#laconicquorumatrisk
          __dashboardUid__: laconic-cluster
          __panelId__: '31'
      - alert: LaconicLeaderFlapping
        expr: >-
          (max by (job, cluster) (increase(laconic_leader_changes_total[1m]))
          - sum by (job, cluster) (increase(laconic_leader_placements_total[1m]))
          or max by (job, cluster) (increase(laconic_leader_changes_total[1m]))) > 3
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: the leader changed {{ $value | printf "%.0f" }} times
            in 1m
          runbook_url: docs/reference/alerts.md#laconicleaderflapping
          __dashboardUid__: laconic-cluster
          __panelId__: '13'
      - alert: LaconicClientLatency
        expr: laconic:client_request_duration_seconds:p99_rate1m > 0.5
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: one request in a hundred takes
            {{ $value | humanizeDuration }} or longer
          runbook_url: docs/reference/alerts.md#laconicclientlatency
          __dashboardUid__: laconic-cluster
          __panelId__: '33'
      - alert: LaconicRequestsFailing
        expr: laconic:client_requests_failed:ratio_rate1m > 0.01
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} of the requests fail
          runbook_url: docs/reference/alerts.md#laconicrequestsfailing
          __dashboardUid__: laconic-cluster
          __panelId__: '32'
      - alert: LaconicLag
        expr: max by (job, cluster, peer, peer_name) (laconic_peer_lag_entries) > 1000
        for: 10s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: follower {{ or $labels.peer_name $labels.peer }} lags
            {{ $value | printf "%.0f" }} entries
          runbook_url: docs/reference/alerts.md#laconiclag
          __dashboardUid__: laconic-cluster
          __panelId__: '27'
      - alert: LaconicWaste
        expr: laconic:waste:ratio_rate1m > 0.25
        for: 10s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} of all messages carry
            nothing new
          runbook_url: docs/reference/alerts.md#laconicwaste
          __dashboardUid__: laconic-budget
          __panelId__: '8'
      - alert: LaconicRetryShare
        expr: laconic:resend:ratio_rate1m > 0.1
        for: 10s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} of all messages are
            sent again
          runbook_url: docs/reference/alerts.md#laconicretryshare
          __dashboardUid__: laconic-budget
          __panelId__: '8'
      - alert: LaconicBudgetBurn
        expr: >-
          laconic:budget_spent:max
          / max by (job, cluster, limit) (laconic_budget_allowed) > 1
        for: 10s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}, limit {{ $labels.limit }}:
            {{ $value | humanizePercentage }} of the budget is used
          runbook_url: docs/reference/alerts.md#laconicbudgetburn
          __dashboardUid__: laconic-budget
          __panelId__: '18'
      - alert: LaconicTelemetryCost
        expr: max by (job, cluster) (laconic:telemetry_time:ratio_rate1m) > 0.1
        for: 10s
        labels: { severity: info }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: recording takes {{ $value | humanizePercentage }} of a
            member's time
          runbook_url: docs/reference/alerts.md#laconictelemetrycost
          __dashboardUid__: laconic-budget
          __panelId__: '23'
      - alert: LaconicSlowDisk
        expr: laconic:sync_duration_seconds:p99_rate1m > 0.1
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: one sync in a hundred of replica
            {{ or $labels.member $labels.replica }} takes {{ $value | humanizeDuration }} or longer
          runbook_url: docs/reference/alerts.md#laconicslowdisk
          __dashboardUid__: laconic-cluster
          __panelId__: '35'
      - alert: LaconicDiskNearlyFull
        expr: laconic_disk_free_bytes / laconic_disk_size_bytes < 0.1
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} of the disk of
            replica {{ or $labels.member $labels.replica }} is free
          runbook_url: docs/reference/alerts.md#laconicdisknearlyfull
          __dashboardUid__: laconic-cluster
          __panelId__: '39'
      - alert: LaconicRepeatedDamage
        expr: round(increase(laconic_damaged_files_total[7d])) > 1
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: the disk of member {{ $labels.member }} has damaged
            {{ $value }} files in a week
          runbook_url: docs/reference/alerts.md#laconicrepeateddamage
          __dashboardUid__: laconic-cluster
          __panelId__: '40'
      - alert: LaconicLostValues
        expr: laconic_lost_values > 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: member {{ $labels.member }} cannot repair {{ $value }}
            values
          runbook_url: docs/reference/alerts.md#laconiclostvalues
          __dashboardUid__: laconic-cluster
          __panelId__: '41'
      # etcd has these series too, and alerts of its own.
      - alert: LaconicQuotaNearlyFull
        expr: >-
          max by (job, cluster) (
          etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes
          and on (job, cluster, instance) laconic_replicas) > 0.8
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} of the quota is used
          runbook_url: docs/reference/alerts.md#laconicquotanearlyfull
          __dashboardUid__: laconic-store
          __panelId__: '6'
      - alert: LaconicAlarm
        expr: max by (job, cluster, alarm) (laconic_alarm) > 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: the alarm {{ $labels.alarm }} is raised'
          runbook_url: docs/reference/alerts.md#laconicalarm
          __dashboardUid__: laconic-store
          __panelId__: '8'
      # These need the cron job of docs/guides/troubleshoot.md.
      - alert: LaconicClientsHurt
        expr: max by (job, cluster) (laconic_doctor_clients_hurt) > 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: clients are hurt'
          runbook_url: docs/reference/alerts.md#laconicclientshurt
          __dashboardUid__: laconic-store
          __panelId__: '24'
      - alert: LaconicUnreachable
        expr: 1 - max by (job, cluster) (laconic_doctor_up) > 0
        for: 5s
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }}: no member answers the doctor'
          runbook_url: docs/reference/alerts.md#laconicunreachable
          __dashboardUid__: laconic-store
          __panelId__: '24'
      - alert: LaconicTrouble
        expr: max by (job, cluster, name, culprit) (laconic_doctor_trouble{level!="note"}) > 0
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: the doctor reports
            {{ $labels.name }}{{ with $labels.culprit }} ({{ . }}){{ end }}
          runbook_url: docs/reference/alerts.md#laconictrouble
          __dashboardUid__: laconic-store
          __panelId__: '25'
      - alert: LaconicStaleVerdict
        expr: >-
          time() - max by (job, cluster, instance) (
          last_over_time(laconic_doctor_timestamp_seconds[1d])) > 300
        for: 5s
        labels: { severity: warning }
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }}: the last verdict from {{ $labels.instance }} is
            {{ $value | humanizeDuration }} old
          runbook_url: docs/reference/alerts.md#laconicstaleverdict
          __dashboardUid__: laconic-store
          __panelId__: '26'
