# Prometheus alert rules for metastore. deploy/docs/monitoring.md explains how to load them.
#
# A cluster is identified by the labels `job` and `namespace`. A rule on a metric that etcd exports
# too is limited to the targets that have metastore_build_info.
groups:
  - name: metastore-availability
    rules:
      # A target is a metastore node if its job is named so, or if it was one within the last day.
      - alert: MetastoreNodeDown
        expr: |
          (
            up{job=~".*metastore.*"}
            or up and on (job, instance) last_over_time(metastore_build_info[1d])
          ) == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: A node does not respond to scrapes.
          description: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook_url: deploy/docs/troubleshooting.md#a-member-is-down

      - alert: MetastoreClusterDown
        expr: |
          max by (job, namespace) (
            up{job=~".*metastore.*"}
            or up and on (job, instance) last_over_time(metastore_build_info[1d])
          ) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of the cluster responds to scrapes.
          description: "Prometheus cannot scrape any node of job {{ $labels.job }}."
          runbook_url: deploy/docs/troubleshooting.md#a-member-is-down

      - alert: MetastoreNoLeader
        expr: etcd_server_has_leader == 0 and on (job, instance) metastore_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A node has no leader.
          description: "{{ $labels.instance }} cannot serve writes or linearizable reads."
          runbook_url: deploy/docs/troubleshooting.md#members-cannot-connect

      - alert: MetastoreMemberUnreachable
        expr: max by (job, namespace) (metastore_cluster_members_unreachable) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A member is unreachable from other members.
          description: "Unreachable members in job {{ $labels.job }}: {{ $value }}."
          runbook_url: deploy/docs/troubleshooting.md#a-member-is-down

      # A cluster of one or two voters never tolerates a failure, so it is excluded.
      - alert: MetastoreNoFailureTolerance
        expr: |
          max by (job, namespace) (metastore_cluster_failure_tolerance) == 0
          and max by (job, namespace) (metastore_cluster_voters) > 2
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: One more failure would cause a loss of quorum.
          description: "Job {{ $labels.job }} has no healthy voter to spare."
          runbook_url: deploy/docs/troubleshooting.md#a-member-is-down

      # With fewer than three zones, one of them is always needed, so such a cluster is excluded.
      - alert: MetastoreZoneLossNotTolerated
        expr: |
          min by (job, namespace) (metastore_cluster_zones_critical and metastore_cluster_zones > 2) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The loss of one zone would cause a loss of quorum.
          description: "Zones that job {{ $labels.job }} cannot lose: {{ $value }}."
          runbook_url: deploy/docs/zones.md#surviving-the-loss-of-a-zone

      - alert: MetastoreQuorumStalled
        expr: metastore_raft_quorum_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Writes are not being committed.
          description: "{{ $labels.instance }} has a leader, but no quorum is persisting entries."
          runbook_url: deploy/docs/troubleshooting.md#a-disk-is-stalled

      - alert: MetastoreNodeNotServing
        expr: metastore_outage{reason!="no_leader"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node cannot serve current data.
          description: "{{ $labels.instance }} has ended its streams. The reason is {{ $labels.reason }}."
          runbook_url: deploy/docs/troubleshooting.md#the-node-is-not-ready

      # Only the leader reports the lag. The aggregation keeps the alert pending across elections.
      - alert: MetastoreMemberLagging
        expr: max by (job, namespace, member) (metastore_member_lag_entries) > 10000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A member is far behind the leader.
          description: "Member {{ $labels.member }} lacks {{ $value }} committed entries."
          runbook_url: deploy/docs/troubleshooting.md#a-member-is-lagging

      - alert: MetastoreFrequentLeaderChanges
        expr: |
          max by (job, namespace) (
            increase(etcd_server_leader_changes_seen_total[15m]) and on (job, instance) metastore_build_info
          ) > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader changes often.
          description: "Job {{ $labels.job }} had more than 4 leader changes in 15 minutes."
          runbook_url: deploy/docs/troubleshooting.md#the-leader-changes-often

      - alert: MetastoreWorkerRestarted
        expr: increase(metastore_worker_restarts_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A worker process was restarted.
          description: "{{ $labels.worker }} was restarted on {{ $labels.instance }}."
          runbook_url: deploy/docs/troubleshooting.md#workers-restart

  - name: metastore-requests
    rules:
      - alert: MetastoreRequestsFailing
        expr: |
          sum by (job, namespace, instance) (
            rate(metastore_http_requests_total{route!~"health|metrics", code=~"5.."}[5m])
          ) / sum by (job, namespace, instance) (
            rate(metastore_http_requests_total{route!~"health|metrics"}[5m])
          ) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of the requests fail with a server error.
          description: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail."
          runbook_url: deploy/docs/troubleshooting.md#requests-fail

      - alert: MetastoreSlowRequests
        expr: rate(metastore_slow_requests_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Requests regularly exceed --slow-request-threshold.
          description: "{{ $labels.instance }} has {{ $value | humanize }} slow requests per second."
          runbook_url: deploy/docs/troubleshooting.md#requests-are-slow

  - name: metastore-storage
    rules:
      - alert: MetastoreDiskStalled
        expr: metastore_log_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A disk is not completing writes.
          description: "A write to the Raft log of {{ $labels.instance }} does not complete."
          runbook_url: deploy/docs/troubleshooting.md#a-disk-is-stalled

      - alert: MetastoreSlowFsync
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.25
          and on (job, instance) metastore_build_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Syncs of the Raft log are slow.
          description: "The 99th percentile of the fsync latency on {{ $labels.instance }} exceeds 250 ms."
          runbook_url: deploy/docs/troubleshooting.md#requests-are-slow

      - alert: MetastoreOutOfSpace
        expr: metastore_wal_full == 1 or metastore_store_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A node is out of disk space or memory.
          description: "{{ $labels.instance }} rejects writes."
          runbook_url: deploy/docs/troubleshooting.md#out-of-disk-space-or-memory

      - alert: MetastoreQuotaExceeded
        expr: max by (job, namespace) (metastore_alarm_active{alarm="NOSPACE"}) == 1
        labels: {severity: critical}
        annotations:
          summary: The NOSPACE alarm is active.
          description: >-
            Job {{ $labels.job }} rejects puts until the alarm is cleared.
            "metastorectl du" shows which keys use the space.
          runbook_url: deploy/docs/troubleshooting.md#the-quota-is-exceeded

      - alert: MetastoreDiskSpaceLow
        expr: min without (dir) (metastore_disk_free_bytes / metastore_disk_size_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Less than 10% of a disk is free.
          description: "{{ $value | humanizePercentage }} of a disk of {{ $labels.instance }} is free."
          runbook_url: deploy/docs/troubleshooting.md#space-is-running-low

      # The history may fill most of the free space, and gives it back when the keys need it.
      - alert: MetastoreStoreNearlyFull
        expr: |
          metastore_store_bytes / (metastore_store_limit_bytes > 0) > 0.8
          unless (
            metastore_store_bytes / metastore_store_limit_bytes <= 0.9
            and (metastore_store_bytes - metastore_history_bytes) / metastore_store_limit_bytes <= 0.8
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The storage engine is nearly full.
          description: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its storage limit."
          runbook_url: deploy/docs/troubleshooting.md#space-is-running-low

      # Without --quota-backend-bytes, the quota metric is the size at which the engine is full.
      - alert: MetastoreQuotaNearlyUsed
        expr: |
          etcd_mvcc_db_total_size_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.95
          and on (job, instance) metastore_build_info
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The database has nearly reached its maximum size.
          description: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota."
          runbook_url: deploy/docs/troubleshooting.md#space-is-running-low

      - alert: MetastoreHistoryCompactedEarly
        expr: increase(metastore_history_forced_compactions_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The history is shorter than configured.
          description: "{{ $labels.instance }} compacted the history of all members for lack of space."
          runbook_url: deploy/docs/troubleshooting.md#the-history-is-compacted-early

      - alert: MetastoreWriteStalls
        expr: rate(metastore_write_stalls_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Writes keep waiting for compaction.
          description: "Puts on {{ $labels.instance }} wait for disk space to be reclaimed."
          runbook_url: deploy/docs/troubleshooting.md#requests-are-slow

  - name: metastore-integrity
    rules:
      - alert: MetastoreStateDiverged
        expr: max by (job, namespace) (metastore_state_diverged_members) > 0
        labels: {severity: warning}
        annotations:
          summary: A member's state has diverged.
          description: "Members of job {{ $labels.job }} that disagree with the majority: {{ $value }}."
          runbook_url: deploy/docs/troubleshooting.md#the-states-of-the-members-differ

      - alert: MetastoreStateDisputed
        expr: max by (job, namespace) (metastore_state_disputed) == 1
        labels: {severity: critical}
        annotations:
          summary: The members' states differ without a clear majority.
          description: "Job {{ $labels.job }} rejects writes until an operator decides which state is correct."
          runbook_url: deploy/docs/troubleshooting.md#the-states-of-the-members-differ

      - alert: MetastoreBackupFailed
        expr: increase(metastore_backup_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup failed.
          description: "{{ $labels.instance }} could not write or verify a backup."
          runbook_url: deploy/docs/troubleshooting.md#backups-fail

      - alert: MetastoreBackupTooOld
        expr: |
          time() - max by (job, namespace) (metastore_backup_last_success_timestamp_seconds)
            > 2 * min by (job, namespace) (metastore_backup_interval_seconds > 0)
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: There is no recent backup.
          description: "No member of job {{ $labels.job }} has written a backup for two intervals."
          runbook_url: deploy/docs/troubleshooting.md#backups-fail

      # One member's archive is enough for a restore. A member that does not archive reports a lag of 0.
      - alert: MetastoreArchiveLagging
        expr: |
          min by (job, namespace) (
            metastore_backup_archive_lag_seconds and metastore_backup_archive_interval_seconds > 0
          ) > 3 * min by (job, namespace) (metastore_backup_archive_interval_seconds > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The log archive is more than three intervals behind.
          description: "A restore of job {{ $labels.job }} would lose the writes of the last {{ $value | humanizeDuration }}."
          runbook_url: deploy/docs/backup.md#continuous-archiving

  - name: metastore-standby
    rules:
      - alert: MetastoreStandbyLagging
        expr: |
          min by (job, namespace) (metastore_standby_lag_seconds) > 60
            unless max by (job, namespace) (metastore_standby_inconsistent) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The standby lacks recent writes.
          description: "The standby in job {{ $labels.job }} is {{ $value }} seconds behind its source."
          runbook_url: deploy/docs/troubleshooting.md#the-standby-is-behind

      - alert: MetastoreStandbyInconsistent
        expr: max by (job, namespace) (metastore_standby_inconsistent) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The standby cannot be promoted.
          description: "The standby in job {{ $labels.job }} has an incomplete copy of its source."
          runbook_url: deploy/docs/troubleshooting.md#the-standby-is-behind

  - name: metastore-tenants
    rules:
      - alert: MetastoreTenantNearlyFull
        expr: max by (job, namespace) (metastore_tenants_nearly_full) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A tenant uses at least 90% of a quota.
          description: "Such tenants in job {{ $labels.job }}: {{ $value }}. `metastorectl tenant list` names them."
          runbook_url: deploy/docs/troubleshooting.md#a-tenant-is-full-or-delayed

      # A tenant is delayed in bursts, so single samples miss it.
      - alert: MetastoreTenantDelayed
        expr: max by (job, namespace) (max_over_time(metastore_tenants_delayed[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A tenant keeps writing more than its share of the history.
          description: "Its puts are delayed in job {{ $labels.job }}. `metastorectl status` names it."
          runbook_url: deploy/docs/troubleshooting.md#a-tenant-is-full-or-delayed

  - name: metastore-configuration
    rules:
      - alert: MetastoreCertificateExpiring
        expr: (metastore_tls_expiry_timestamp_seconds > 0) - time() < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A certificate or revocation list expires within a week.
          description: "Renew the file that --{{ $labels.option }} names on {{ $labels.instance }}."
          runbook_url: deploy/docs/troubleshooting.md#a-certificate-expires-soon

      - alert: MetastoreTLSReloadFailed
        expr: increase(metastore_tls_reload_failures_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The TLS files were replaced with unusable ones.
          description: "{{ $labels.instance }} still uses its previous certificates."
          runbook_url: deploy/docs/troubleshooting.md#a-reload-fails

      - alert: MetastoreMixedVersions
        expr: count by (job, namespace) (count by (job, namespace, version) (metastore_build_info)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: An upgrade has not been finished.
          description: "The members of job {{ $labels.job }} run {{ $value }} different releases."
          runbook_url: deploy/docs/troubleshooting.md#the-members-run-different-releases
