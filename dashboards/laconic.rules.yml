# Recording rules, for each cluster of each job. Panels and alerts use them; alerts are in
# laconic.alerts.yml (operations) and laconic.alerts-fast.yml (simulator runs). Rates are over a
# minute, so scrape at least every 15 s.
#
# The job can have any name. Give the targets the label `cluster` if one job has several clusters.
# Each member gives its series the label `replica` itself.

groups:
  - name: laconic-members
    rules:
      # The cluster size that each target last reported. The rule reads its own result, so it
      # remembers a dead member for as long as Prometheus tries to scrape it.
      - record: laconic:target_replicas:last
        expr: >-
          max by (job, cluster, instance, replica, member) (laconic_replicas)
          or on (job, cluster, instance) (last_over_time(laconic:target_replicas:last[1h])
          and on (job, cluster, instance) up == 0)
      # If no member has ever answered, only the job's name can show that its targets are ours.
      # prometheus.yml lists the cluster "local" even if nobody has started it.
      - record: laconic:members:count
        expr: >-
          max by (job, cluster) (laconic_replicas)
          or max by (job, cluster) (laconic:target_replicas:last)
          or count by (job, cluster) (up{job=~".*laconic.*",cluster!="local"})
      - record: laconic:members_up:count
        expr: count by (job, cluster) (laconic_replicas) or 0 * laconic:members:count
      - record: laconic:leaders:count
        expr: sum by (job, cluster) (laconic_role{role="leader"}) or 0 * laconic:members:count
      # The largest number of members that follow one leader, including that leader.
      - record: laconic:members_following:max
        expr: >-
          max by (job, cluster) (sum by (job, cluster, leader) (laconic_leader))
          or 0 * laconic:members:count

  - name: laconic-requests
    rules:
      - record: laconic:client_request_duration_seconds:p99_rate1m
        expr: >-
          histogram_quantile(0.99, sum by (job, cluster, le) (
          rate(laconic_client_request_duration_seconds_bucket{outcome="ok"}[1m])))
      # A prefix's limit that refuses a request works as its operator intends.
      - record: laconic:client_requests_failed:ratio_rate1m
        expr: >-
          (clamp_min(sum by (job, cluster) (rate(laconic_client_requests_total{outcome="fail"}[1m]))
          - sum by (job, cluster) (rate(laconic_limit_refusals_total[1m])), 0)
          or sum by (job, cluster) (rate(laconic_client_requests_total{outcome="fail"}[1m])))
          / (sum by (job, cluster) (
          rate(laconic_client_requests_total{outcome=~"ok|fail"}[1m])) > 0)

  - name: laconic-budget
    rules:
      - record: laconic:messages_sent:rate1m
        expr: sum by (job, cluster, cause) (rate(laconic_messages_sent_total[1m]))
      # `laconic serve` also commits writes that no client asks for, such as expired leases.
      - record: laconic:commits:rate1m
        expr: >-
          sum by (job, cluster) (rate(laconic_committed_writes_total[1m]))
          or sum by (job, cluster) (
          rate(laconic_client_requests_total{operation="put",outcome="ok"}[1m]))
      - record: laconic:messages_per_commit:ratio_rate1m
        expr: sum by (job, cluster) (laconic:messages_sent:rate1m) / (laconic:commits:rate1m > 0)
      - record: laconic:messages_per_commit_floor:ratio_rate1m
        expr: >-
          sum by (job, cluster) (rate(laconic_commit_floor_messages_total[1m]))
          / (laconic:commits:rate1m > 0)
      - record: laconic:above_minimum:ratio_rate1m
        expr: >-
          1 - sum by (job, cluster) (rate(laconic_commit_floor_messages_total[1m]))
          / (sum by (job, cluster) (laconic:messages_sent:rate1m) > 0)
      - record: laconic:messages_per_read:ratio_rate1m
        expr: >-
          sum by (job, cluster) (laconic:messages_sent:rate1m{cause="confirm"})
          / ((sum by (job, cluster) (rate(laconic_consensus_requests_total{operation="read"}[1m]))
          or sum by (job, cluster) (
          rate(laconic_client_requests_total{operation="get",outcome="ok"}[1m]))) > 0)
      # No member of `laconic serve` knows all requests, so its spending is summed up here, as
      # `laconic budget` does it. The course's leader reports its own.
      - record: laconic:budget_spent:max
        expr: >-
          label_replace(sum by (job, cluster) (
          rate(laconic_purpose_messages_total{purpose=~"write|forward|notice|catch_up"}[1m]))
          / (laconic:commits:rate1m > 0), "limit", "messages_per_commit", "", "")
          or label_replace(laconic:messages_per_read:ratio_rate1m
          and on (job, cluster) laconic_purpose_messages_total,
          "limit", "messages_per_read", "", "")
          or label_replace(sum by (job, cluster) (
          rate(laconic_purpose_messages_total{purpose="heartbeat"}[1m])),
          "limit", "idle_messages_per_second", "", "")
          or max by (job, cluster, limit) (laconic_budget_spent{limit="leaderless_seconds"})
          or (max by (job, cluster, limit) (laconic_budget_spent)
          unless on (job, cluster) laconic_purpose_messages_total)
      # Messages that a healthy cluster does not send. `laconic serve` needs commit notices for its
      # followers' clients, and probes to time the followers outside the quorum.
      - record: laconic:waste:ratio_rate1m
        expr: >-
          (sum by (job, cluster) (
          laconic:messages_sent:rate1m{cause=~"resend|catch_up|retry"}
          or (laconic:messages_sent:rate1m{cause=~"commit|probe"}
          unless on (job, cluster) etcd_server_has_leader))
          or 0 * sum by (job, cluster) (laconic:messages_sent:rate1m))
          / (sum by (job, cluster) (laconic:messages_sent:rate1m) > 0)
      - record: laconic:resend:ratio_rate1m
        expr: >-
          (sum by (job, cluster) (laconic:messages_sent:rate1m{cause=~"resend|retry"})
          or 0 * sum by (job, cluster) (laconic:messages_sent:rate1m))
          / (sum by (job, cluster) (laconic:messages_sent:rate1m) > 0)
      # A member's counters restart together, so their sum has a rate too, which is much cheaper.
      - record: laconic:messages_sent_and_received:sum
        expr: >-
          sum by (job, cluster, replica, member) (laconic_messages_sent_total)
          + sum by (job, cluster, replica, member) (laconic_messages_received_total)
      # The share of a member's time. The time per message alone is high whenever messages are few
      # and the machine is busy, although recording then costs next to nothing.
      - record: laconic:telemetry_time:ratio_rate1m
        expr: >-
          max by (job, cluster, replica, member) (laconic_telemetry_message_seconds)
          * rate(laconic:messages_sent_and_received:sum[1m])

  - name: laconic-disks
    rules:
      - record: laconic:sync_duration_seconds:p99_rate1m
        expr: >-
          histogram_quantile(0.99, sum by (job, cluster, replica, member, le) (
          rate(laconic_sync_duration_seconds_bucket[1m])))
