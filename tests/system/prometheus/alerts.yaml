# Two tests for each alert in helm/bleepstore/files/rules.yaml: one that fires it, and a near miss that does not.
# Run them with `promtool test rules`. Each step is a minute. The labels of alerts are compared, but not their texts.
rule_files: [../../../helm/bleepstore/files/rules.yaml]
evaluation_interval: 1m
tests:
  - name: BleepStoreDown fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_build_info{job="bleepstore", instance="s3:9000", version="1"}', values: '1x10 _x20'}
      - {series: 'up{job="bleepstore", instance="s3:9000"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDown", alertstate="firing"})', eval_time: 14m, exp_samples: [{labels: '{alertname="BleepStoreDown", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDown is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_build_info{job="bleepstore", instance="s3:9000", version="1"}', values: '1x30'}
      - {series: 'up{job="bleepstore", instance="s3:9000"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDown", alertstate="firing"})', eval_time: 14m, exp_samples: []}
  - name: BleepStoreStartsAgainAndAgain fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_process_start_time_seconds{job="bleepstore", instance="s3:9000"}', values: '100x2 200x2 300x2 400x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreStartsAgainAndAgain", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreStartsAgainAndAgain", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreStartsAgainAndAgain is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_process_start_time_seconds{job="bleepstore", instance="s3:9000"}', values: '100x2 200x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreStartsAgainAndAgain", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreWorkersDie fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_process_cpu_seconds_total{job="bleepstore", instance="s3:9000", worker="0"}', values: '10x3 1x3 0x3 5 4 9x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreWorkersDie", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreWorkersDie", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreWorkersDie is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_process_cpu_seconds_total{job="bleepstore", instance="s3:9000", worker="0"}', values: '10x3 1x3 2+1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreWorkersDie", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_s3_operations_total{job="bleepstore", instance="s3:9000", operation="GetObject", status="200"}', values: '0+600x30'}
      - {series: 'bleepstore_s3_operations_total{job="bleepstore", instance="s3:9000", operation="GetObject", status="500"}', values: '0+60x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreFails", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreFails", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_s3_operations_total{job="bleepstore", instance="s3:9000", operation="GetObject", status="200"}', values: '0+600x30'}
      - {series: 'bleepstore_s3_operations_total{job="bleepstore", instance="s3:9000", operation="GetObject", status="503"}', values: '0+6x30'}
      - {series: 'bleepstore_s3_operations_total{job="bleepstore", instance="s3:9000", operation="GetObject", status="404"}', values: '0+600x30'}
      - {series: 'bleepstore_s3_operations_total{job="bleepstore", instance="s3:9000", operation="PutObject", status="503"}', values: '0+900x30'}
      - {series: 'bleepstore_limited_requests_total{job="bleepstore", instance="s3:9000", limit="user"}', values: '0+900x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreFails", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreIsSlow fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_s3_time_to_first_byte_seconds_bucket{job="bleepstore", instance="s3:9000", operation="GetObject", le="1.0"}', values: '0+90x40'}
      - {series: 'bleepstore_s3_time_to_first_byte_seconds_bucket{job="bleepstore", instance="s3:9000", operation="GetObject", le="2.5"}', values: '0+100x40'}
      - {series: 'bleepstore_s3_time_to_first_byte_seconds_bucket{job="bleepstore", instance="s3:9000", operation="GetObject", le="+Inf"}', values: '0+100x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreIsSlow", alertstate="firing"})', eval_time: 25m, exp_samples: [{labels: '{alertname="BleepStoreIsSlow", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreIsSlow is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_s3_time_to_first_byte_seconds_bucket{job="bleepstore", instance="s3:9000", operation="GetObject", le="0.1"}', values: '0+100x40'}
      - {series: 'bleepstore_s3_time_to_first_byte_seconds_bucket{job="bleepstore", instance="s3:9000", operation="GetObject", le="+Inf"}', values: '0+100x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreIsSlow", alertstate="firing"})', eval_time: 25m, exp_samples: []}
  - name: BleepStoreTurnsClientsAway fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_s3_rejected_total{job="bleepstore", instance="s3:9000", reason="slow_down"}', values: '0+120x30'}
      - {series: 'bleepstore_limited_requests_total{job="bleepstore", instance="s3:9000", limit="user"}', values: '0+10x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreTurnsClientsAway", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreTurnsClientsAway", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreTurnsClientsAway is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_s3_rejected_total{job="bleepstore", instance="s3:9000", reason="slow_down"}', values: '0+630x30'}
      - {series: 'bleepstore_limited_requests_total{job="bleepstore", instance="s3:9000", limit="address"}', values: '0+600x30'}
      - {series: 'bleepstore_s3_rejected_total{job="bleepstore", instance="s3:9000", reason="bad_request"}', values: '0+600x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreTurnsClientsAway", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreSignaturesFail fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_auth_failures_total{job="bleepstore", instance="s3:9000", reason="wrong_signature"}', values: '0+120x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreSignaturesFail", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreSignaturesFail", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreSignaturesFail is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_auth_failures_total{job="bleepstore", instance="s3:9000", reason="unknown_key"}', values: '0+30x30'}
      - {series: 'bleepstore_auth_failures_total{job="bleepstore", instance="s3:9000", reason="expired"}', values: '0+900x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreSignaturesFail", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreEventLoopIsLate fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_hub_lag_seconds{job="bleepstore", instance="s3:9000", worker="1"}', values: '3x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreEventLoopIsLate", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{alertname="BleepStoreEventLoopIsLate", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreEventLoopIsLate is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_hub_lag_seconds{job="bleepstore", instance="s3:9000", worker="1"}', values: '3x5 0.01x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreEventLoopIsLate", alertstate="firing"})', eval_time: 12m, exp_samples: []}
  - name: BleepStoreDiskFillsUp fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_disk_free_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '10x30'}
      - {series: 'bleepstore_disk_size_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskFillsUp", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreDiskFillsUp", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDiskFillsUp is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_disk_free_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '20x30'}
      - {series: 'bleepstore_disk_size_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskFillsUp", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreDiskIsFull fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_disk_free_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '4x30'}
      - {series: 'bleepstore_disk_size_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskIsFull", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreDiskIsFull", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDiskIsFull is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_disk_free_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '10x30'}
      - {series: 'bleepstore_disk_size_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskIsFull", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreDiskWillBeFull fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_disk_free_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '1000000-700x480'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskWillBeFull", alertstate="firing"})', eval_time: 470m, exp_samples: [{labels: '{alertname="BleepStoreDiskWillBeFull", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDiskWillBeFull is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_disk_free_bytes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '1000000-50x480'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskWillBeFull", alertstate="firing"})', eval_time: 470m, exp_samples: []}
  - name: BleepStoreInodesRunOut fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_inodes_free{job="bleepstore", instance="s3:9000", disk="storage"}', values: '4x30'}
      - {series: 'bleepstore_inodes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreInodesRunOut", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreInodesRunOut", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreInodesRunOut is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_inodes_free{job="bleepstore", instance="s3:9000", disk="storage"}', values: '0x30'}
      - {series: 'bleepstore_inodes{job="bleepstore", instance="s3:9000", disk="storage"}', values: '0x30'}
      - {series: 'bleepstore_inodes_free{job="bleepstore", instance="s3:9000", disk="metadata"}', values: '10x30'}
      - {series: 'bleepstore_inodes{job="bleepstore", instance="s3:9000", disk="metadata"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreInodesRunOut", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreLogGrows fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_sqlite_wal_bytes{job="bleepstore", instance="s3:9000"}', values: '400000000x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreLogGrows", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreLogGrows", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreLogGrows is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_sqlite_wal_bytes{job="bleepstore", instance="s3:9000"}', values: '400000000x5 80000000x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreLogGrows", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreWritesQueue fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_sqlite_writer_queue_depth{job="bleepstore", instance="s3:9000"}', values: '500x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreWritesQueue", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreWritesQueue", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreWritesQueue is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_sqlite_writer_queue_depth{job="bleepstore", instance="s3:9000"}', values: '500 0x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreWritesQueue", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreCommitsAreSlow fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_sqlite_commit_duration_seconds_bucket{job="bleepstore", instance="s3:9000", le="0.25"}', values: '0+10x40'}
      - {series: 'bleepstore_sqlite_commit_duration_seconds_bucket{job="bleepstore", instance="s3:9000", le="1.0"}', values: '0+100x40'}
      - {series: 'bleepstore_sqlite_commit_duration_seconds_bucket{job="bleepstore", instance="s3:9000", le="+Inf"}', values: '0+100x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreCommitsAreSlow", alertstate="firing"})', eval_time: 25m, exp_samples: [{labels: '{alertname="BleepStoreCommitsAreSlow", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreCommitsAreSlow is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_sqlite_commit_duration_seconds_bucket{job="bleepstore", instance="s3:9000", le="0.005"}', values: '0+100x40'}
      - {series: 'bleepstore_sqlite_commit_duration_seconds_bucket{job="bleepstore", instance="s3:9000", le="+Inf"}', values: '0+100x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreCommitsAreSlow", alertstate="firing"})', eval_time: 25m, exp_samples: []}
  - name: BleepStoreBackEndFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_backend_requests_total{job="bleepstore", instance="s3:9000", backend="cold", op="get", outcome="ok"}', values: '0+100x30'}
      - {series: 'bleepstore_backend_requests_total{job="bleepstore", instance="s3:9000", backend="cold", op="get", outcome="unavailable"}', values: '0+10x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBackEndFails", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreBackEndFails", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreBackEndFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_backend_requests_total{job="bleepstore", instance="s3:9000", backend="cold", op="get", outcome="ok"}', values: '0+100x30'}
      - {series: 'bleepstore_backend_requests_total{job="bleepstore", instance="s3:9000", backend="cold", op="get", outcome="missing"}', values: '0+90x30'}
      - {series: 'bleepstore_backend_requests_total{job="bleepstore", instance="s3:9000", backend="cold", op="get", outcome="unavailable"}', values: '0+2x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBackEndFails", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreSweepStands fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_background_last_run_timestamp_seconds{job="bleepstore", instance="s3:9000", task="sweep"}', values: '0x200'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreSweepStands", alertstate="firing"})', eval_time: 190m, exp_samples: [{labels: '{alertname="BleepStoreSweepStands", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreSweepStands is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_background_last_run_timestamp_seconds{job="bleepstore", instance="s3:9000", task="sweep"}', values: '0+60x200'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreSweepStands", alertstate="firing"})', eval_time: 190m, exp_samples: []}
  - name: BleepStoreSweepFallsBehind fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_garbage_backlog_age_seconds{job="bleepstore", instance="s3:9000"}', values: '0+60x210'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreSweepFallsBehind", alertstate="firing"})', eval_time: 200m, exp_samples: [{labels: '{alertname="BleepStoreSweepFallsBehind", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreSweepFallsBehind is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_garbage_backlog_age_seconds{job="bleepstore", instance="s3:9000"}', values: '0+60x150 5x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreSweepFallsBehind", alertstate="firing"})', eval_time: 200m, exp_samples: []}
  - name: BleepStoreBreaksDownloads fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_broken_responses_total{job="bleepstore", instance="s3:9000", by="server"}', values: '0x5 1+1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBreaksDownloads", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreBreaksDownloads", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreBreaksDownloads is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_broken_responses_total{job="bleepstore", instance="s3:9000", by="client"}', values: '0x5 1+1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBreaksDownloads", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreRefusesTransfers fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_limited_requests_total{job="bleepstore", instance="s3:9000", limit="transfer_memory"}', values: '0x5 1+1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreRefusesTransfers", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreRefusesTransfers", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreRefusesTransfers is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_limited_requests_total{job="bleepstore", instance="s3:9000", limit="user"}', values: '0x5 1+1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreRefusesTransfers", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreHasDamagedObjects fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_damaged_objects{job="bleepstore", instance="s3:9000"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasDamagedObjects", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreHasDamagedObjects", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHasDamagedObjects is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_damaged_objects{job="bleepstore", instance="s3:9000"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasDamagedObjects", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreBackupIsOverdue fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_backup_age_seconds{job="bleepstore", instance="s3:9000"}', values: '0+60x200'}
      - {series: 'bleepstore_backup_interval_seconds{job="bleepstore", instance="s3:9000"}', values: '3600x200'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBackupIsOverdue", alertstate="firing"})', eval_time: 190m, exp_samples: [{labels: '{alertname="BleepStoreBackupIsOverdue", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreBackupIsOverdue is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_backup_age_seconds{job="bleepstore", instance="s3:9000"}', values: '0+60x100 0+60x99'}
      - {series: 'bleepstore_backup_interval_seconds{job="bleepstore", instance="s3:9000"}', values: '3600x200'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBackupIsOverdue", alertstate="firing"})', eval_time: 190m, exp_samples: []}
  - name: BleepStoreBackupFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_backup_failing{job="bleepstore", instance="s3:9000"}', values: '0x10 1x80'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBackupFails", alertstate="firing"})', eval_time: 80m, exp_samples: [{labels: '{alertname="BleepStoreBackupFails", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreBackupFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_backup_failing{job="bleepstore", instance="s3:9000"}', values: '1x30 0x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBackupFails", alertstate="firing"})', eval_time: 80m, exp_samples: []}
  - name: BleepStoreRestoreIsUnconfirmed fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_restore_unconfirmed{job="bleepstore", instance="s3:9000"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreRestoreIsUnconfirmed", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreRestoreIsUnconfirmed", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreRestoreIsUnconfirmed is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_restore_unconfirmed{job="bleepstore", instance="s3:9000"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreRestoreIsUnconfirmed", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreDatabaseIsDamaged fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_database_damaged{job="bleepstore", instance="s3:9000", database="metadata"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDatabaseIsDamaged", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreDatabaseIsDamaged", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDatabaseIsDamaged is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_database_damaged{job="bleepstore", instance="s3:9000", database="metadata"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDatabaseIsDamaged", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreHasManyOrphans fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_orphan_deletion_suspended{job="bleepstore", instance="s3:9000", backend="main"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasManyOrphans", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreHasManyOrphans", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHasManyOrphans is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_orphan_deletion_suspended{job="bleepstore", instance="s3:9000", backend="main"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasManyOrphans", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreDeletesAreSuspended fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_deletes_suspended{job="bleepstore", instance="s3:9000", backend="main"}', values: '0x10 1x80'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDeletesAreSuspended", alertstate="firing"})', eval_time: 80m, exp_samples: [{labels: '{alertname="BleepStoreDeletesAreSuspended", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDeletesAreSuspended is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_deletes_suspended{job="bleepstore", instance="s3:9000", backend="main"}', values: '1x50 0x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDeletesAreSuspended", alertstate="firing"})', eval_time: 80m, exp_samples: []}
  - name: BleepStoreGarbageWasAlive fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="sweep", action="garbage_spared"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreGarbageWasAlive", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreGarbageWasAlive", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreGarbageWasAlive is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="sweep", action="garbage_spared"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreGarbageWasAlive", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreClockDiffers fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_clock_difference_seconds{job="bleepstore", instance="s3:9000"}', values: '-400x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreClockDiffers", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreClockDiffers", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreClockDiffers is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_clock_difference_seconds{job="bleepstore", instance="s3:9000"}', values: '400x10 90x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreClockDiffers", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreHasNoQuorum fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_spare_voters{job="bleepstore", instance="s3:9000"}', values: '1x10 -1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasNoQuorum", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreHasNoQuorum", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHasNoQuorum is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_spare_voters{job="bleepstore", instance="s3:9000"}', values: '1x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasNoQuorum", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreNodeIsDown fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_nodes{job="bleepstore", instance="s3:9000", state="down"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreNodeIsDown", alertstate="firing"})', eval_time: 17m, exp_samples: [{labels: '{alertname="BleepStoreNodeIsDown", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreNodeIsDown is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_nodes{job="bleepstore", instance="s3:9000", state="down"}', values: '0x10 1x3 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreNodeIsDown", alertstate="firing"})', eval_time: 17m, exp_samples: []}
  - name: BleepStoreRqliteIsUnpatched fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_unpatched_rqlited{job="bleepstore", instance="s3:9000"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreRqliteIsUnpatched", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreRqliteIsUnpatched", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreRqliteIsUnpatched is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_unpatched_rqlited{job="bleepstore", instance="s3:9000"}', values: '3x3 2x3 1x3 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreRqliteIsUnpatched", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreNodeLags fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_raft_lag_entries{job="bleepstore", instance="s3:9000", node="b"}', values: '0x10 5000x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreNodeLags", alertstate="firing"})', eval_time: 17m, exp_samples: [{labels: '{alertname="BleepStoreNodeLags", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreNodeLags is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_raft_lag_entries{job="bleepstore", instance="s3:9000", node="b"}', values: '0x10 5000x3 40x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreNodeLags", alertstate="firing"})', eval_time: 17m, exp_samples: []}
  - name: BleepStoreLeaderChangesOften fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_raft_term{job="bleepstore", instance="s3:9000"}', values: '2+1x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreLeaderChangesOften", alertstate="firing"})', eval_time: 35m, exp_samples: [{labels: '{alertname="BleepStoreLeaderChangesOften", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreLeaderChangesOften is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_raft_term{job="bleepstore", instance="s3:9000"}', values: '2x10 3x5 4x5 5x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreLeaderChangesOften", alertstate="firing"})', eval_time: 35m, exp_samples: []}
  - name: BleepStoreDiskIsMissing fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_erasure_disks{job="bleepstore", instance="s3:9000", state="missing"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskIsMissing", alertstate="firing"})', eval_time: 17m, exp_samples: [{labels: '{alertname="BleepStoreDiskIsMissing", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDiskIsMissing is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_erasure_disks{job="bleepstore", instance="s3:9000", state="missing"}', values: '0x10 1x3 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDiskIsMissing", alertstate="firing"})', eval_time: 17m, exp_samples: []}
  - name: BleepStoreHasNoRedundancy fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_tolerated_failures{job="bleepstore", instance="s3:9000"}', values: '1x10 0x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasNoRedundancy", alertstate="firing"})', eval_time: 45m, exp_samples: [{labels: '{alertname="BleepStoreHasNoRedundancy", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHasNoRedundancy is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_tolerated_failures{job="bleepstore", instance="s3:9000"}', values: '1x10 0x20 1x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasNoRedundancy", alertstate="firing"})', eval_time: 45m, exp_samples: []}
  - name: BleepStoreCannotLoseZone fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_can_lose_zone{job="bleepstore", instance="a:9000", pod="a"}', values: '0x70'}
      - {series: 'bleepstore_cluster_can_lose_zone{job="bleepstore", instance="b:9000", pod="b"}', values: '0x70'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreCannotLoseZone", alertstate="firing"})', eval_time: 65m, exp_samples: [{labels: '{alertname="BleepStoreCannotLoseZone", severity="warning"}', value: 1}]}
  - name: BleepStoreCannotLoseZone is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_cluster_can_lose_zone{job="bleepstore", instance="a:9000", pod="a"}', values: '1x10 0x60'}
      - {series: 'bleepstore_cluster_can_lose_zone{job="bleepstore", instance="b:9000", pod="b"}', values: '1x10 0x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreCannotLoseZone", alertstate="firing"})', eval_time: 65m, exp_samples: []}
  - name: BleepStoreHealingStands fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_erasure_blobs_waiting{job="bleepstore", instance="s3:9000"}', values: '7x130'}
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="heal", action="blobs_healed"}', values: '5x130'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHealingStands", alertstate="firing"})', eval_time: 120m, exp_samples: [{labels: '{alertname="BleepStoreHealingStands", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHealingStands is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_erasure_blobs_waiting{job="bleepstore", instance="s3:9000"}', values: '7x130'}
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="heal", action="blobs_healed"}', values: '5+1x130'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHealingStands", alertstate="firing"})', eval_time: 120m, exp_samples: []}
  - name: BleepStoreHasLostBlobs fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_erasure_blobs_lost{job="bleepstore", instance="s3:9000"}', values: '0x10 2x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasLostBlobs", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreHasLostBlobs", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHasLostBlobs is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_erasure_blobs_lost{job="bleepstore", instance="s3:9000"}', values: '2x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasLostBlobs", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreColdTierIsBehind fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_tier_lag_seconds{job="bleepstore", instance="s3:9000"}', values: '0+60x30'}
      - {series: 'bleepstore_tier_lag_bytes{job="bleepstore", instance="s3:9000"}', values: '70x30'}
      - {series: 'bleepstore_tier_lag_max_bytes{job="bleepstore", instance="s3:9000"}', values: '100x30'}
      - {series: 'bleepstore_cluster_nodes{job="bleepstore", instance="a:9000", pod="a", state="up"}', values: '3x30'}
      - {series: 'bleepstore_cluster_nodes{job="bleepstore", instance="b:9000", pod="b", state="up"}', values: '3x30'}
      - {series: 'bleepstore_tier_lag_seconds{job="bleepstore", instance="a:9000", pod="a"}', values: '1x30'}
      - {series: 'bleepstore_tier_lag_seconds{job="bleepstore", instance="b:9000", pod="b"}', values: '1x30'}
      - {series: 'bleepstore_tier_lag_bytes{job="bleepstore", instance="a:9000", pod="a"}', values: '90x30'}
      - {series: 'bleepstore_tier_lag_bytes{job="bleepstore", instance="b:9000", pod="b"}', values: '90x30'}
      - {series: 'bleepstore_tier_lag_max_bytes{job="bleepstore", instance="a:9000", pod="a"}', values: '100x30'}
      - {series: 'bleepstore_tier_lag_max_bytes{job="bleepstore", instance="b:9000", pod="b"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreColdTierIsBehind", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreColdTierIsBehind", severity="warning", instance="s3:9000"}', value: 1}, {labels: '{alertname="BleepStoreColdTierIsBehind", severity="warning"}', value: 1}]}
  - name: BleepStoreColdTierIsBehind is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_tier_lag_seconds{job="bleepstore", instance="s3:9000"}', values: '0+60x12 0x18'}
      - {series: 'bleepstore_tier_lag_bytes{job="bleepstore", instance="s3:9000"}', values: '70x30'}
      - {series: 'bleepstore_tier_lag_max_bytes{job="bleepstore", instance="s3:9000"}', values: '100x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreColdTierIsBehind", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreTierHasProblems fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_tier_problems{job="bleepstore", instance="s3:9000"}', values: '1x30'}
      - {series: 'bleepstore_cluster_nodes{job="bleepstore", instance="a:9000", pod="a", state="up"}', values: '3x30'}
      - {series: 'bleepstore_cluster_nodes{job="bleepstore", instance="b:9000", pod="b", state="up"}', values: '3x30'}
      - {series: 'bleepstore_tier_problems{job="bleepstore", instance="a:9000", pod="a"}', values: '1x30'}
      - {series: 'bleepstore_tier_problems{job="bleepstore", instance="b:9000", pod="b"}', values: '1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreTierHasProblems", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreTierHasProblems", severity="critical", instance="s3:9000"}', value: 1}, {labels: '{alertname="BleepStoreTierHasProblems", severity="critical"}', value: 1}]}
  - name: BleepStoreTierHasProblems is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_tier_problems{job="bleepstore", instance="s3:9000"}', values: '0x10 1x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreTierHasProblems", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreEventsAreLate fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_feed_oldest_age_seconds{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '0+60x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreEventsAreLate", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="BleepStoreEventsAreLate", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreEventsAreLate is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_feed_oldest_age_seconds{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '0+60x12 0x18'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreEventsAreLate", alertstate="firing"})', eval_time: 20m, exp_samples: []}
  - name: BleepStoreEventBacklogFills fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_feed_backlog{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '600x20'}
      - {series: 'bleepstore_feed_backlog_limit{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '1000x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreEventBacklogFills", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreEventBacklogFills", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreEventBacklogFills is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_feed_backlog{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '400x20'}
      - {series: 'bleepstore_feed_backlog_limit{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '1000x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreEventBacklogFills", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreDropsEvents fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_feed_dropped_total{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '0x10 500x80'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDropsEvents", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="BleepStoreDropsEvents", severity="critical", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreDropsEvents is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_feed_dropped_total{job="bleepstore", instance="s3:9000", consumer="queue"}', values: '500x90'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreDropsEvents", alertstate="firing"})', eval_time: 30m, exp_samples: []}
  - name: BleepStoreQueueIsDown fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_queue_up{job="bleepstore", instance="s3:9000"}', values: '1x5 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreQueueIsDown", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreQueueIsDown", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreQueueIsDown is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_queue_up{job="bleepstore", instance="s3:9000"}', values: '1x12 0x2 1x10'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreQueueIsDown", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreHasDeadLetters fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_queue_dead_letters{job="bleepstore", instance="s3:9000"}', values: '0x10 2x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasDeadLetters", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="BleepStoreHasDeadLetters", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreHasDeadLetters is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_queue_dead_letters{job="bleepstore", instance="s3:9000"}', values: '2x10 0x20'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreHasDeadLetters", alertstate="firing"})', eval_time: 15m, exp_samples: []}
  - name: BleepStoreReplicationLags fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_replication_lag_seconds{job="bleepstore", instance="s3:9000", bucket="photos", destination="backup"}', values: '0+60x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReplicationLags", alertstate="firing"})', eval_time: 25m, exp_samples: [{labels: '{alertname="BleepStoreReplicationLags", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreReplicationLags is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_replication_lag_seconds{job="bleepstore", instance="s3:9000", bucket="photos", destination="backup"}', values: '0+60x16 0x14'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReplicationLags", alertstate="firing"})', eval_time: 25m, exp_samples: []}
  - name: BleepStoreReplicationFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_replication_failed_total{job="bleepstore", instance="s3:9000", bucket="photos", destination="backup"}', values: '0x10 3x80'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReplicationFails", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="BleepStoreReplicationFails", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreReplicationFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_replication_failed_total{job="bleepstore", instance="s3:9000", bucket="photos", destination="backup"}', values: '3x90'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReplicationFails", alertstate="firing"})', eval_time: 30m, exp_samples: []}
  - name: BleepStoreOriginScanFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_origin_scan_failing{job="bleepstore", instance="s3:9000", bucket="photos"}', values: '0x10 1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, bucket) (ALERTS{alertname="BleepStoreOriginScanFails", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="BleepStoreOriginScanFails", severity="warning", bucket="photos"}', value: 1}]}
  - name: BleepStoreOriginScanFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_origin_scan_failing{job="bleepstore", instance="s3:9000", bucket="photos"}', values: '0x20 1x10 0x10'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, bucket) (ALERTS{alertname="BleepStoreOriginScanFails", alertstate="firing"})', eval_time: 30m, exp_samples: []}
  - name: BleepStoreOriginCopyFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_origin_copy_failing{job="bleepstore", instance="s3:9000", bucket="photos"}', values: '0x10 1x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, bucket) (ALERTS{alertname="BleepStoreOriginCopyFails", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="BleepStoreOriginCopyFails", severity="warning", bucket="photos"}', value: 1}]}
  - name: BleepStoreOriginCopyFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_origin_copy_failing{job="bleepstore", instance="s3:9000", bucket="photos"}', values: '0x20 1x10 0x10'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, bucket) (ALERTS{alertname="BleepStoreOriginCopyFails", alertstate="firing"})', eval_time: 30m, exp_samples: []}
  - name: BleepStoreOriginObjectsAreUnreadable fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_origin_unreadable_objects{job="bleepstore", instance="s3:9000", bucket="photos"}', values: '0x28 1x10'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, bucket) (ALERTS{alertname="BleepStoreOriginObjectsAreUnreadable", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="BleepStoreOriginObjectsAreUnreadable", severity="critical", bucket="photos"}', value: 1}]}
  - name: BleepStoreOriginObjectsAreUnreadable is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_origin_unreadable_objects{job="bleepstore", instance="s3:9000", bucket="photos"}', values: '1x10 0x30'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, bucket) (ALERTS{alertname="BleepStoreOriginObjectsAreUnreadable", alertstate="firing"})', eval_time: 30m, exp_samples: []}
  - name: BleepStoreReportFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_reports_failed{job="bleepstore", instance="s3:9000", kind="inventory"}', values: '0x10 1x90'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReportFails", alertstate="firing"})', eval_time: 80m, exp_samples: [{labels: '{alertname="BleepStoreReportFails", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreReportFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_reports_failed{job="bleepstore", instance="s3:9000", kind="inventory"}', values: '0x10 1x30 0x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReportFails", alertstate="firing"})', eval_time: 80m, exp_samples: []}
  - name: BleepStoreReportIsOverdue fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_reports_overdue_seconds{job="bleepstore", instance="s3:9000", kind="inventory"}', values: '21000+60x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReportIsOverdue", alertstate="firing"})', eval_time: 35m, exp_samples: [{labels: '{alertname="BleepStoreReportIsOverdue", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreReportIsOverdue is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_reports_overdue_seconds{job="bleepstore", instance="s3:9000", kind="inventory"}', values: '3600+60x40'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreReportIsOverdue", alertstate="firing"})', eval_time: 35m, exp_samples: []}
  - name: BleepStoreBatchJobFails fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="batch", action="tasks_failed"}', values: '0x10 3x80'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBatchJobFails", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="BleepStoreBatchJobFails", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreBatchJobFails is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="batch", action="tasks_failed"}', values: '3x90'}
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="batch", action="tasks_succeeded"}', values: '0+5x90'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBatchJobFails", alertstate="firing"})', eval_time: 30m, exp_samples: []}
  - name: BleepStoreBatchJobStands fires
    interval: 1m
    input_series:
      - {series: 'bleepstore_batch_tasks_waiting{job="bleepstore", instance="s3:9000"}', values: '7x60'}
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="batch", action="tasks_succeeded"}', values: '5x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBatchJobStands", alertstate="firing"})', eval_time: 50m, exp_samples: [{labels: '{alertname="BleepStoreBatchJobStands", severity="warning", instance="s3:9000"}', value: 1}]}
  - name: BleepStoreBatchJobStands is silent
    interval: 1m
    input_series:
      - {series: 'bleepstore_batch_tasks_waiting{job="bleepstore", instance="s3:9000"}', values: '7x60'}
      - {series: 'bleepstore_background_actions_total{job="bleepstore", instance="s3:9000", task="batch", action="tasks_succeeded"}', values: '5+1x60'}
    promql_expr_test:
      - {expr: 'sum by (alertname, severity, instance) (ALERTS{alertname="BleepStoreBatchJobStands", alertstate="firing"})', eval_time: 50m, exp_samples: []}
