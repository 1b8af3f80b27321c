# Unit tests of the alert rules. Run them with `promtool test rules alerts_test.yaml`.
#
# A series has one sample per minute. Each check lists all alerts that must be firing at that time.
rule_files: [alerts.yaml]
tests:
  - name: one node goes down, and then the other
    interval: 1m
    input_series:
      - series: 'up{job="db", instance="a"}'
        values: 1x9 0x50
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x9 stale
      - series: 'up{job="db", instance="b"}'
        values: 1x19 0x40
      - series: 'metastore_build_info{job="db", instance="b", version="0.2.0"}'
        values: 1x19 stale
      - series: 'up{job="web", instance="c"}'
        values: 0x60
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: *firing
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="MetastoreNodeDown", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="MetastoreNodeDown", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreClusterDown"}', value: 1}

  - name: a cluster that has never been scraped is recognized by its job name
    interval: 1m
    input_series:
      - series: 'up{job="metastore", instance="a"}'
        values: 0x10
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="MetastoreNodeDown", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreClusterDown"}', value: 1}

  - name: a node without a leader raises one alert, and etcd raises none
    interval: 1m
    input_series:
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x60
      - series: 'etcd_server_has_leader{job="db", instance="a"}'
        values: 1x9 0x50
      - series: 'metastore_outage{job="db", instance="a", reason="no_leader"}'
        values: 0x9 1x50
      - series: 'etcd_server_has_leader{job="etcd", instance="e"}'
        values: 0x60
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MetastoreNoLeader", instance="a"}', value: 1}

  - name: one of three members is lost
    interval: 1m
    input_series:
      - series: 'metastore_cluster_voters{job="db", instance="a"}'
        values: 3x60
      - series: 'metastore_cluster_members_unreachable{job="db", instance="a"}'
        values: 0x9 1x50
      - series: 'metastore_cluster_failure_tolerance{job="db", instance="a"}'
        values: 1x9 0x50
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
        exp_samples: []
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="MetastoreMemberUnreachable"}', value: 1}
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="MetastoreMemberUnreachable"}', value: 1}
          - {labels: '{alertname="MetastoreNoFailureTolerance"}', value: 1}

  - name: a single node is not expected to tolerate a failure
    interval: 1m
    input_series:
      - series: 'metastore_cluster_voters{job="db", instance="a"}'
        values: 1x60
      - series: 'metastore_cluster_failure_tolerance{job="db", instance="a"}'
        values: 0x60
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: a cluster in three zones comes to depend on one of them
    interval: 1m
    input_series:
      - series: 'metastore_cluster_zones{job="db", instance="a"}'
        values: 3x60
      - series: 'metastore_cluster_zones_critical{job="db", instance="a"}'
        values: 0x9 1x50
      # A member whose raftd is down knows no zones, and must not hide the alert.
      - series: 'metastore_cluster_zones{job="db", instance="b"}'
        values: 0x60
      - series: 'metastore_cluster_zones_critical{job="db", instance="b"}'
        values: 0x60
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="MetastoreZoneLossNotTolerated"}', value: 1}

  - name: a cluster in two zones is not expected to survive the loss of either
    interval: 1m
    input_series:
      - series: 'metastore_cluster_zones{job="db", instance="a"}'
        values: 2x60
      - series: 'metastore_cluster_zones_critical{job="db", instance="a"}'
        values: 1x60
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: a disk stalls, and the quorum with it
    interval: 1m
    input_series:
      - series: 'metastore_log_stalled{job="db", instance="a"}'
        values: 0x9 1x50
      - series: 'metastore_raft_quorum_stalled{job="db", instance="b"}'
        values: 0x9 1x50
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="MetastoreDiskStalled", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreQuorumStalled", instance="b"}', value: 1}

  - name: a node runs out of disk space
    interval: 1m
    input_series:
      - series: 'metastore_wal_full{job="db", instance="a"}'
        values: 0x9 1x50
      - series: 'metastore_outage{job="db", instance="a", reason="no_space"}'
        values: 0x9 1x50
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="MetastoreOutOfSpace", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreNodeNotServing", instance="a"}', value: 1}

  - name: one node reaches its memory limit, and the quota is exceeded
    interval: 1m
    input_series:
      - series: 'metastore_wal_full{job="db", instance="a"}'
        values: 0x60
      - series: 'metastore_store_full{job="db", instance="a"}'
        values: 0x9 1x50
      - series: 'metastore_alarm_active{job="db", instance="a", alarm="NOSPACE"}'
        values: 0x9 1x50
      - series: 'metastore_alarm_active{job="db", instance="a", alarm="CORRUPT"}'
        values: 1x60
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="MetastoreOutOfSpace", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreQuotaExceeded"}', value: 1}

  - name: a member keeps lagging while the leader changes
    interval: 1m
    input_series:
      - series: 'metastore_member_lag_entries{job="db", instance="a", member="3"}'
        values: 20000x9 stale
      - series: 'metastore_member_lag_entries{job="db", instance="b", member="3"}'
        values: _x10 20000x20
      - series: 'metastore_member_lag_entries{job="db", instance="a", member="2"}'
        values: 500x30
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
        exp_samples: []
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="MetastoreMemberLagging"}', value: 1}

  - name: three elections are tolerated, and constant elections are not
    interval: 1m
    input_series:
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x60
      - series: 'etcd_server_leader_changes_seen_total{job="db", instance="a"}'
        values: 1x9 2 3 4x17 5+1x30
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
        exp_samples: []
      - expr: *firing
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="MetastoreFrequentLeaderChanges"}', value: 1}

  - name: a worker restart is reported for 15 minutes
    interval: 1m
    input_series:
      - series: 'metastore_worker_restarts_total{job="db", instance="a", worker="raftd"}'
        values: 0x9 1x50
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="MetastoreWorkerRestarted", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: server errors count, but client errors and health checks do not
    interval: 1m
    input_series:
      - series: 'metastore_http_requests_total{job="db", instance="a", route="put", code="204"}'
        values: 0+1000x60
      - series: 'metastore_http_requests_total{job="db", instance="a", route="get", code="404"}'
        values: 0+1000x60
      - series: 'metastore_http_requests_total{job="db", instance="a", route="health", code="503"}'
        values: 0+1000x60
      - series: 'metastore_http_requests_total{job="db", instance="a", route="put", code="503"}'
        values: 0x19 100+100x40
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="MetastoreRequestsFailing", instance="a"}', value: 1}

  - name: slow fsyncs cause slow requests
    interval: 1m
    input_series:
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x60
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="db", instance="a", le="0.128"}'
        values: 0+100x19 1900x40
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="db", instance="a", le="0.512"}'
        values: 0+100x60
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="db", instance="a", le="+Inf"}'
        values: 0+100x60
      - series: 'metastore_slow_requests_total{job="db", instance="a"}'
        values: 0+1x19 100+100x40
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="MetastoreSlowFsync", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreSlowRequests", instance="a"}', value: 1}

  - name: the log's disk fills up
    interval: 1m
    input_series:
      - series: 'metastore_disk_size_bytes{job="db", instance="a", dir="data"}'
        values: 100x60
      - series: 'metastore_disk_free_bytes{job="db", instance="a", dir="data"}'
        values: 90x60
      - series: 'metastore_disk_size_bytes{job="db", instance="a", dir="log"}'
        values: 100x60
      - series: 'metastore_disk_free_bytes{job="db", instance="a", dir="log"}'
        values: 11x19 9x40
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="MetastoreDiskSpaceLow", instance="a"}', value: 1}

  - name: the store grows to its limits, and a limit that is not known yet is ignored
    interval: 1m
    input_series:
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x60
      - series: 'metastore_store_bytes{job="db", instance="a"}'
        values: 79x19 81x40
      - series: 'metastore_store_limit_bytes{job="db", instance="a"}'
        values: 100x60
      - series: 'etcd_mvcc_db_total_size_in_bytes{job="db", instance="a"}'
        values: 94x19 96x40
      - series: 'etcd_server_quota_backend_bytes{job="db", instance="a"}'
        values: 100x60
      - series: 'metastore_store_bytes{job="db", instance="b"}'
        values: 50x60
      - series: 'metastore_store_limit_bytes{job="db", instance="b"}'
        values: 0x60
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="MetastoreStoreNearlyFull", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreQuotaNearlyUsed", instance="a"}', value: 1}

  - name: a store is not nearly full of history that it can compact
    interval: 1m
    input_series:
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x60
      - series: 'metastore_store_bytes{job="db", instance="a"}'
        values: 87x19 91x40
      - series: 'metastore_history_bytes{job="db", instance="a"}'
        values: 60x60
      - series: 'metastore_store_limit_bytes{job="db", instance="a"}'
        values: 100x60
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="MetastoreStoreNearlyFull", instance="a"}', value: 1}

  - name: only persistent write stalls are reported
    interval: 1m
    input_series:
      - series: 'metastore_write_stalls_total{job="db", instance="a"}'
        values: 0 1x28 2+1x30
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="MetastoreWriteStalls", instance="a"}', value: 1}

  - name: the history is compacted early once
    interval: 1m
    input_series:
      - series: 'metastore_history_forced_compactions_total{instance="a"}'
        values: 0x9 1x30
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="MetastoreHistoryCompactedEarly", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples: []

  - name: a tenant is delayed briefly and then for long, and another fills up
    interval: 1m
    input_series:
      - series: 'metastore_tenants_delayed{job="db", instance="a"}'
        values: 1 0x19 1x20 0x20
      - series: 'metastore_tenants_nearly_full{job="db", instance="a"}'
        values: 0x49 1x10
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 36m
        exp_samples:
          - {labels: '{alertname="MetastoreTenantDelayed"}', value: 1}
      - expr: *firing
        eval_time: 56m
        exp_samples:
          - {labels: '{alertname="MetastoreTenantNearlyFull"}', value: 1}

  - name: the states diverge, and then no majority remains
    interval: 1m
    input_series:
      - series: 'metastore_state_diverged_members{job="db", instance="a"}'
        values: 0x9 1x9 0x9
      - series: 'metastore_state_disputed{job="db", instance="a"}'
        values: 0x19 1x9
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="MetastoreStateDiverged"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MetastoreStateDisputed"}', value: 1}

  - name: backups stop after the first one
    interval: 1m
    input_series:
      - series: 'metastore_backup_interval_seconds{job="db", instance="a"}'
        values: 600x90
      - series: 'metastore_backup_last_success_timestamp_seconds{job="db", instance="a"}'
        values: 0x9 600x80
      - series: 'metastore_backup_failures_total{job="db", instance="a"}'
        values: 0x19 1x70
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="MetastoreBackupFailed", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 62m
        exp_samples:
          - {labels: '{alertname="MetastoreBackupFailed", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreBackupTooOld"}', value: 1}

  - name: one member's backups are enough, and a cluster without a schedule is ignored
    interval: 1m
    input_series:
      - series: 'metastore_backup_interval_seconds{job="db", instance="a"}'
        values: 600x90
      - series: 'metastore_backup_last_success_timestamp_seconds{job="db", instance="a"}'
        values: 0x90
      - series: 'metastore_backup_interval_seconds{job="db", instance="b"}'
        values: 600x90
      - series: 'metastore_backup_last_success_timestamp_seconds{job="db", instance="b"}'
        values: 0+60x90
      - series: 'metastore_backup_interval_seconds{job="other", instance="c"}'
        values: 0x90
      - series: 'metastore_backup_last_success_timestamp_seconds{job="other", instance="c"}'
        values: 0x90
    promql_expr_test:
      - expr: *firing
        eval_time: 90m
        exp_samples: []

  - name: archiving stops on one member, and later on the only other one that archives
    interval: 1m
    input_series:
      - series: 'metastore_backup_archive_interval_seconds{job="db", instance="a"}'
        values: 10x40
      - series: 'metastore_backup_archive_lag_seconds{job="db", instance="a"}'
        values: 0+60x40
      - series: 'metastore_backup_archive_interval_seconds{job="db", instance="b"}'
        values: 10x40
      - series: 'metastore_backup_archive_lag_seconds{job="db", instance="b"}'
        values: 9x19 60+60x20
      - series: 'metastore_backup_archive_interval_seconds{job="db", instance="off"}'
        values: 0x40
      - series: 'metastore_backup_archive_lag_seconds{job="db", instance="off"}'
        values: 0x40
      - series: 'metastore_backup_archive_interval_seconds{job="hourly", instance="c"}'
        values: 3600x40
      - series: 'metastore_backup_archive_lag_seconds{job="hourly", instance="c"}'
        values: 0+60x40
    promql_expr_test:
      - expr: *firing
        eval_time: 24m
        exp_samples: []
      - expr: *firing
        eval_time: 26m
        exp_samples:
          - {labels: '{alertname="MetastoreArchiveLagging"}', value: 1}

  - name: a mirror dies after an idle period
    interval: 1m
    input_series:
      - series: 'metastore_standby_lag_seconds{job="db", instance="a"}'
        values: 1x20 60+60x20
      - series: 'metastore_standby_inconsistent{job="db", instance="a"}'
        values: 0x41
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MetastoreStandbyLagging"}', value: 1}

  - name: the first copy to a standby does not finish
    interval: 1m
    input_series:
      - series: 'metastore_standby_lag_seconds{job="db", instance="a"}'
        values: 0+60x20
      - series: 'metastore_standby_inconsistent{job="db", instance="a"}'
        values: 1x20
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MetastoreStandbyInconsistent"}', value: 1}

  - name: a certificate nears its expiry, and its replacement is unusable
    interval: 1m
    input_series:
      - series: 'metastore_tls_expiry_timestamp_seconds{job="db", instance="a", option="tls-cert"}'
        values: 605400x60
      - series: 'metastore_tls_expiry_timestamp_seconds{job="db", instance="a", option="tls-client-crl"}'
        values: 0x60
      - series: 'metastore_tls_reload_failures_total{job="db", instance="a"}'
        values: 0x19 1x40
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="MetastoreCertificateExpiring", instance="a"}', value: 1}
          - {labels: '{alertname="MetastoreTLSReloadFailed", instance="a"}', value: 1}

  - name: an upgrade is left unfinished
    interval: 1m
    input_series:
      - series: 'metastore_build_info{job="db", instance="a", version="0.2.0"}'
        values: 1x400
      - series: 'metastore_build_info{job="db", instance="b", version="0.3.0"}'
        values: 1x400
    promql_expr_test:
      - expr: *firing
        eval_time: 5h
        exp_samples: []
      - expr: *firing
        eval_time: 6h5m
        exp_samples:
          - {labels: '{alertname="MetastoreMixedVersions"}', value: 1}
