# A case for each alert about a server or a store. test_alerts.py runs it in each kind of deployment.
#
# about:  `server` if each server reports the alert for itself, `store` if it fires once for all nodes, and
#         `cluster` if it does so and no standalone server can have it
# at:     the minute at which it is checked
# fires:  the series of a server that has the problem, without the prefix `bleepstore_` and the target's labels
# silent: a near miss
#
# Values are in promtool's notation, one a minute, and must last two minutes beyond `at`.
BleepStoreStartsAgainAndAgain:
  about: server
  at: 15
  fires:
    process_start_time_seconds: 100x2 200x2 300x2 400x30
  silent:
    process_start_time_seconds: 100x2 200x40
BleepStoreWorkersDie:
  about: server
  at: 20
  fires:
    process_cpu_seconds_total{worker="0"}: 10x3 1x3 0x3 5 4 9x30
  silent:
    process_cpu_seconds_total{worker="0"}: 10x3 1x3 2+1x30
BleepStoreFails:
  about: server
  at: 15
  fires:
    s3_operations_total{operation="GetObject", status="200"}: 0+600x30
    s3_operations_total{operation="GetObject", status="500"}: 0+60x30
  silent:
    s3_operations_total{operation="GetObject", status="200"}: 0+600x30
    s3_operations_total{operation="GetObject", status="503"}: 0+6x30
    s3_operations_total{operation="GetObject", status="404"}: 0+600x30
    s3_operations_total{operation="PutObject", status="503"}: 0+900x30
    limited_requests_total{limit="user"}: 0+900x30
BleepStoreIsSlow:
  about: server
  at: 25
  fires:
    s3_time_to_first_byte_seconds_bucket{operation="GetObject", le="1.0"}: 0+90x40
    s3_time_to_first_byte_seconds_bucket{operation="GetObject", le="2.5"}: 0+100x40
    s3_time_to_first_byte_seconds_bucket{operation="GetObject", le="+Inf"}: 0+100x40
  silent:
    s3_time_to_first_byte_seconds_bucket{operation="GetObject", le="0.1"}: 0+100x40
    s3_time_to_first_byte_seconds_bucket{operation="GetObject", le="+Inf"}: 0+100x40
BleepStoreTurnsClientsAway:
  about: server
  at: 15
  fires:
    s3_rejected_total{reason="slow_down"}: 0+120x30
    limited_requests_total{limit="user"}: 0+10x30
  silent:
    s3_rejected_total{reason="slow_down"}: 0+630x30
    limited_requests_total{limit="address"}: 0+600x30
    s3_rejected_total{reason="bad_request"}: 0+600x30
BleepStoreSignaturesFail:
  about: server
  at: 20
  fires:
    auth_failures_total{reason="wrong_signature"}: 0+120x30
  silent:
    auth_failures_total{reason="unknown_key"}: 0+30x30
    auth_failures_total{reason="expired"}: 0+900x30
BleepStoreEventLoopIsLate:
  about: server
  at: 12
  fires:
    hub_lag_seconds{worker="1"}: 3x30
  silent:
    hub_lag_seconds{worker="1"}: 3x5 0.01x30
BleepStoreDiskFillsUp:
  about: server
  at: 15
  fires:
    disk_free_bytes{disk="storage"}: 10x30
    disk_size_bytes{disk="storage"}: 100x30
  silent:
    disk_free_bytes{disk="storage"}: 20x30
    disk_size_bytes{disk="storage"}: 100x30
BleepStoreDiskIsFull:
  about: server
  at: 15
  fires:
    disk_free_bytes{disk="storage"}: 4x30
    disk_size_bytes{disk="storage"}: 100x30
  silent:
    disk_free_bytes{disk="storage"}: 10x30
    disk_size_bytes{disk="storage"}: 100x30
BleepStoreDiskWillBeFull:
  about: server
  at: 470
  fires:
    disk_free_bytes{disk="storage"}: 1000000-700x480
  silent:
    disk_free_bytes{disk="storage"}: 1000000-50x480
BleepStoreInodesRunOut:
  about: server
  at: 15
  fires:
    inodes_free{disk="storage"}: 4x30
    inodes{disk="storage"}: 100x30
  silent:
    inodes_free{disk="storage"}: '0x30'
    inodes{disk="storage"}: '0x30'
    inodes_free{disk="metadata"}: 10x30
    inodes{disk="metadata"}: 100x30
BleepStoreTrashFillsUp:
  about: store
  at: 30
  fires:
    trash_used_ratio{bucket="photos"}: 0.5x20 0.95x20
  silent:
    trash_used_ratio{bucket="photos"}: 0.95x20 0.89x20
BleepStoreLogGrows:
  about: server
  at: 15
  fires:
    sqlite_wal_bytes: 400000000x30
  silent:
    sqlite_wal_bytes: 400000000x5 80000000x30
BleepStoreWritesQueue:
  about: server
  at: 15
  fires:
    sqlite_writer_queue_depth: 500x30
  silent:
    sqlite_writer_queue_depth: 500 0x30
BleepStoreCommitsAreSlow:
  about: server
  at: 25
  fires:
    sqlite_commit_duration_seconds_bucket{le="0.25"}: 0+10x40
    sqlite_commit_duration_seconds_bucket{le="1.0"}: 0+100x40
    sqlite_commit_duration_seconds_bucket{le="+Inf"}: 0+100x40
  silent:
    sqlite_commit_duration_seconds_bucket{le="0.005"}: 0+100x40
    sqlite_commit_duration_seconds_bucket{le="+Inf"}: 0+100x40
BleepStoreBackEndFails:
  about: server
  at: 15
  fires:
    backend_requests_total{backend="cold", op="get", outcome="ok"}: 0+100x30
    backend_requests_total{backend="cold", op="get", outcome="unavailable"}: 0+10x30
  silent:
    backend_requests_total{backend="cold", op="get", outcome="ok"}: 0+100x30
    backend_requests_total{backend="cold", op="get", outcome="missing"}: 0+90x30
    backend_requests_total{backend="cold", op="get", outcome="unavailable"}: 0+2x30
BleepStoreSweepStands:
  about: store
  at: 190
  fires:
    background_last_run_timestamp_seconds{task="sweep"}: '0x200'
  silent:
    background_last_run_timestamp_seconds{task="sweep"}: 0+60x200
BleepStoreSweepFallsBehind:
  about: store
  at: 200
  fires:
    garbage_backlog_age_seconds: 0+60x210
  silent:
    garbage_backlog_age_seconds: 0+60x150 5x60
BleepStoreBreaksDownloads:
  about: server
  at: 20
  fires:
    broken_responses_total{by="server"}: 0x5 1+1x20
  silent:
    broken_responses_total{by="client"}: 0x5 1+1x20
BleepStoreRefusesTransfers:
  about: server
  at: 20
  fires:
    limited_requests_total{limit="transfer_memory"}: 0x5 1+1x20
  silent:
    limited_requests_total{limit="user"}: 0x5 1+1x20
BleepStoreHasDamagedObjects:
  about: store
  at: 20
  fires:
    damaged_objects: 0x10 1x20
  silent:
    damaged_objects: 1x10 0x20
BleepStoreBackupIsOverdue:
  about: store
  at: 190
  fires:
    backup_age_seconds: 0+60x200
    backup_interval_seconds: 3600x200
  silent:
    backup_age_seconds: 0+60x100 0+60x99
    backup_interval_seconds: 3600x200
BleepStoreBackupFails:
  about: store
  at: 80
  fires:
    backup_failing: 0x10 1x80
  silent:
    backup_failing: 1x30 0x60
BleepStoreRestoreIsUnconfirmed:
  about: store
  at: 20
  fires:
    restore_unconfirmed: 1x30
  silent:
    restore_unconfirmed: 1x10 0x20
BleepStoreDatabaseIsDamaged:
  about: server
  at: 15
  fires:
    database_damaged{database="metadata"}: 0x10 1x20
  silent:
    database_damaged{database="metadata"}: 1x10 0x20
BleepStoreHasManyOrphans:
  about: store
  at: 15
  fires:
    orphan_deletion_suspended{backend="main"}: 0x10 1x20
  silent:
    orphan_deletion_suspended{backend="main"}: 1x10 0x20
BleepStoreDeletesAreSuspended:
  about: store
  at: 80
  fires:
    deletes_suspended{backend="main"}: 0x10 1x80
  silent:
    deletes_suspended{backend="main"}: 1x50 0x40
BleepStoreGarbageWasAlive:
  about: server
  at: 15
  fires:
    background_actions_total{task="sweep", action="garbage_spared"}: 0x10 1x20
  silent:
    background_actions_total{task="sweep", action="garbage_spared"}: 1x30
BleepStoreClockDiffers:
  about: server
  at: 20
  fires:
    clock_difference_seconds: -400x30
  silent:
    clock_difference_seconds: 400x10 90x20
BleepStoreHasNoQuorum:
  about: server
  at: 15
  fires:
    cluster_spare_voters: 1x10 -1x20
  silent:
    cluster_spare_voters: 1x10 0x20
BleepStoreNodeIsDown:
  about: cluster
  at: 17
  fires:
    cluster_nodes{state="down"}: 0x10 1x20
  silent:
    cluster_nodes{state="down"}: 0x10 1x3 0x20
BleepStoreRqliteIsUnpatched:
  about: store
  at: 20
  fires:
    cluster_unpatched_rqlited: 1x30
  silent:
    cluster_unpatched_rqlited: 3x3 2x3 1x3 0x20
BleepStoreNodeLags:
  about: store
  at: 17
  fires:
    cluster_raft_lag_entries{node="b"}: 0x10 5000x20
  silent:
    cluster_raft_lag_entries{node="b"}: 0x10 5000x3 40x20
BleepStoreLeaderChangesOften:
  about: store
  at: 35
  fires:
    cluster_raft_term: 2+1x40
  silent:
    cluster_raft_term: 2x10 3x5 4x5 5x20
BleepStoreDiskIsMissing:
  about: store
  at: 17
  fires:
    erasure_disks{state="missing"}: 0x10 1x20
  silent:
    erasure_disks{state="missing"}: 0x10 1x3 0x20
BleepStoreHasNoRedundancy:
  about: store
  at: 45
  fires:
    tolerated_failures: 1x10 0x60
  silent:
    tolerated_failures: 1x10 0x20 1x40
BleepStoreCannotLoseZone:
  about: cluster
  at: 65
  fires:
    cluster_can_lose_zone: '0x70'
  silent:
    cluster_can_lose_zone: 1x10 0x60
BleepStoreHealingStands:
  about: store
  at: 120
  fires:
    erasure_blobs_waiting: 7x130
    background_actions_total{task="heal", action="blobs_healed"}: 5x130
  silent:
    erasure_blobs_waiting: 7x130
    background_actions_total{task="heal", action="blobs_healed"}: 5+1x130
BleepStoreHasLostBlobs:
  about: store
  at: 15
  fires:
    erasure_blobs_lost: 0x10 2x20
  silent:
    erasure_blobs_lost: 2x10 0x20
BleepStoreColdTierIsBehind:
  about: store
  at: 20
  fires:
    tier_lag_seconds: 0+60x30
    tier_lag_bytes: 70x30
    tier_lag_max_bytes: 100x30
  silent:
    tier_lag_seconds: 0+60x12 0x18
    tier_lag_bytes: 70x30
    tier_lag_max_bytes: 100x30
BleepStoreTierHasProblems:
  about: store
  at: 20
  fires:
    tier_problems: 1x30
  silent:
    tier_problems: 0x10 1x20
BleepStoreEventsAreLate:
  about: store
  at: 20
  fires:
    feed_oldest_age_seconds{consumer="queue"}: 0+60x30
  silent:
    feed_oldest_age_seconds{consumer="queue"}: 0+60x12 0x18
BleepStoreEventBacklogFills:
  about: store
  at: 15
  fires:
    feed_backlog{consumer="queue"}: 600x20
    feed_backlog_limit{consumer="queue"}: 1000x20
  silent:
    feed_backlog{consumer="queue"}: 400x20
    feed_backlog_limit{consumer="queue"}: 1000x20
BleepStoreDropsEvents:
  about: server
  at: 30
  fires:
    feed_dropped_total{consumer="queue"}: 0x10 500x80
  silent:
    feed_dropped_total{consumer="queue"}: 500x90
BleepStoreDropsAuditRecords:
  about: server
  at: 30
  fires:
    audit_dropped_total{kind="target"}: 0x10 500x80
  silent:
    audit_dropped_total{kind="target"}: 500x90
BleepStoreQueueIsDown:
  about: server
  at: 15
  fires:
    queue_up: 1x5 0x20
  silent:
    queue_up: 1x12 0x2 1x10
BleepStoreHasDeadLetters:
  about: store
  at: 15
  fires:
    queue_dead_letters: 0x10 2x20
  silent:
    queue_dead_letters: 2x10 0x20
BleepStoreReplicationLags:
  about: store
  at: 25
  fires:
    replication_lag_seconds{bucket="photos", destination="backup"}: 0+60x30
  silent:
    replication_lag_seconds{bucket="photos", destination="backup"}: 0+60x16 0x14
BleepStoreReplicationFails:
  about: server
  at: 30
  fires:
    replication_failed_total{bucket="photos", destination="backup"}: 0x10 3x80
  silent:
    replication_failed_total{bucket="photos", destination="backup"}: 3x90
BleepStoreOriginScanFails:
  about: store
  at: 30
  fires:
    origin_scan_failing{bucket="photos"}: 0x10 1x30
  silent:
    origin_scan_failing{bucket="photos"}: 0x20 1x10 0x10
BleepStoreOriginCopyFails:
  about: store
  at: 30
  fires:
    origin_copy_failing{bucket="photos"}: 0x10 1x30
  silent:
    origin_copy_failing{bucket="photos"}: 0x20 1x10 0x10
BleepStoreOriginObjectsAreUnreadable:
  about: store
  at: 30
  fires:
    origin_unreadable_objects{bucket="photos"}: 0x28 1x10
  silent:
    origin_unreadable_objects{bucket="photos"}: 1x10 0x30
BleepStoreOriginWritesFail:
  about: store
  at: 30
  fires:
    origin_write_failing{bucket="photos"}: 0x10 1x30
  silent:
    origin_write_failing{bucket="photos"}: 0x20 1x10 0x10
BleepStoreOriginHasKeptFiles:
  about: store
  at: 30
  fires:
    origin_kept_files{bucket="photos"}: 0x28 1x10
  silent:
    origin_kept_files{bucket="photos"}: 1x10 0x30
BleepStoreGatewayRootFails:
  about: store
  at: 30
  fires:
    origin_gateway_failing{origin="gateway"}: 0x10 1x30
  silent:
    origin_gateway_failing{origin="gateway"}: 0x20 1x10 0x10
BleepStoreReportFails:
  about: store
  at: 80
  fires:
    reports_failed{kind="inventory"}: 0x10 1x90
  silent:
    reports_failed{kind="inventory"}: 0x10 1x30 0x60
BleepStoreReportIsOverdue:
  about: store
  at: 35
  fires:
    reports_overdue_seconds{kind="inventory"}: 21000+60x40
  silent:
    reports_overdue_seconds{kind="inventory"}: 3600+60x40
BleepStoreBatchJobFails:
  about: server
  at: 30
  fires:
    background_actions_total{task="batch", action="tasks_failed"}: 0x10 3x80
  silent:
    background_actions_total{task="batch", action="tasks_failed"}: 3x90
    background_actions_total{task="batch", action="tasks_succeeded"}: 0+5x90
BleepStoreBatchJobStands:
  about: store
  at: 50
  fires:
    batch_tasks_waiting: 7x60
    background_actions_total{task="batch", action="tasks_succeeded"}: 5x60
  silent:
    batch_tasks_waiting: 7x60
    background_actions_total{task="batch", action="tasks_succeeded"}: 5+1x60
