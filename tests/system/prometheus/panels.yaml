# A case for each panel of the dashboard. test_panels.py runs it with several stores, of one and of three servers.

# What every server reports, without the prefix `bleepstore_`: a gauge's value, or a counter's growth per second.
gauges:
  workers: 4
  process_start_time_seconds: 600
  s3_requests_in_flight: 7
  bucket_bytes{bucket="photos"}: 3000
  bucket_bytes{bucket="films"}: 5000
  bucket_noncurrent_bytes{bucket="films"}: 1500
  bucket_upload_bytes{bucket="films"}: 600
  trash_bytes{bucket="films"}: 400
  objects_total: 11
  multipart_uploads_open: 2
  disk_free_bytes{disk="storage"}: 25
  disk_size_bytes{disk="storage"}: 100
  sqlite_db_bytes: 4096
  sqlite_wal_bytes: 512
  sqlite_writer_queue_depth: 9
  process_resident_memory_bytes{worker="0"}: 1000
  hub_lag_seconds{worker="0"}: 0.5
  background_last_run_timestamp_seconds{task="sweep"}: 1500
  feed_backlog{consumer="queue"}: 13
  feed_oldest_age_seconds{consumer="queue"}: 30
  replication_lag_seconds{bucket="photos",destination="d"}: 40
  replication_lag_bytes{bucket="photos",destination="d"}: 800
  batch_tasks_waiting: 17
  queue_dead_letters: 2
  notification_dead_letters: 3
  tolerated_failures: 1
  erasure_blobs_lost: 2
  erasure_disks{state="up"}: 6
  erasure_blobs_waiting: 19
  erasure_survey_sets_remaining: 23
  erasure_disk_free_bytes{disk="/a"}: 50
  erasure_disk_size_bytes{disk="/a"}: 100
  tier_lag_bytes: 700
  tier_lag_seconds: 20
  tier_hot_bytes: 900
  cluster_spare_voters: 1
  cluster_raft_term: 5
gauges of nodes: # only in a cluster
  cluster_nodes{state="up"}: 3
  cluster_nodes{state="down"}: 1
  cluster_raft_leader{node="a"}: 1
  cluster_raft_leader{node="b"}: 0
  cluster_raft_lag_entries{node="b"}: 8
  cluster_clock_offset_seconds{node="b"}: -2
counters:
  s3_operations_total{operation="GetObject",status="200"}: 9
  s3_operations_total{operation="GetObject",status="500"}: 1
  s3_requests_total{bucket="photos",code="200"}: 9
  s3_requests_total{bucket="photos",code="500"}: 1
  s3_errors_total{s3_code="InternalError"}: 1
  s3_rejected_total{reason="slow_down"}: 2
  bytes_received_total: 100
  bytes_sent_total: 200
  auth_duration_seconds_sum{stage="key"}: 1
  auth_duration_seconds_count{stage="key"}: 4
  sqlite_commit_batch_size_sum: 12
  sqlite_commit_batch_size_count: 4
  sqlite_commit_duration_seconds_count: 4
  sqlite_checkpoint_seconds_sum: 1
  sqlite_checkpoint_seconds_count: 2
  backend_requests_total{backend="b",outcome="ok"}: 5
  backend_retries_total{backend="b",op="get"}: 1
  process_cpu_seconds_total{worker="0"}: 0.5
  background_actions_total{task="heal",action="bytes_written"}: 300
  feed_delivered_total{consumer="queue"}: 6
  feed_failures_total{consumer="queue"}: 2
  feed_dropped_total{consumer="queue"}: 1
  queue_published_total{type="created"}: 6
histograms: # one observation a second, between 0 and 1
  - s3_request_duration_seconds
  - s3_time_to_first_byte_seconds
  - object_size_bytes
  - sqlite_commit_duration_seconds
  - backend_duration_seconds
  - feed_delivery_lag_seconds

# For each query of a panel, what it shows at minute 30. `total` is the sum of its lines, and `lines` their number,
# 1 unless given. "4 servers" means 4 times the number of servers. The other units are stores, clusters and nodes.
panels:
  Servers up: [{total: 1 servers}]
  Workers: [{total: 4 servers}]
  Success rate: [{total: 0.9}]
  Request rate: [{total: 10 servers}]
  Uptime: [{total: 1200}]
  Versions: [{total: 1 servers}]
  Requests by operation: [{total: 10 servers}]
  Request duration: [{total: 0.5}, {total: 0.95}, {total: 0.99}]
  Time to first byte (p99): [{total: 0.99}]
  Traffic: [{total: 100 servers}, {total: 200 servers}]
  Requests in progress: [{total: 7 servers, lines: 1 servers}]
  Signature verification time by stage (mean): [{total: 0.25}]
  Errors by code: [{total: 1 servers}]
  Responses by status: [{total: 10 servers, lines: 2}]
  Rejected and throttled requests: [{total: 2 servers}]
  Requests by bucket (top 10): [{total: 10 servers}]
  Failed requests by bucket: [{total: 1 servers}]
  Sizes of objects written: [{total: 480 servers, lines: 2}]
  Largest buckets (top 10): [{total: 8000 stores, lines: 2}]
  Noncurrent versions by bucket (top 10): [{total: 1500 stores}]
  Incomplete uploads by bucket (top 10): [{total: 600 stores}]
  Trash by bucket (top 10): [{total: 400 stores}]
  Disk usage: [{total: 0.75 servers, lines: 1 servers}]
  Predicted free space in 24 hours: [{total: 25 servers, lines: 1 servers}]
  Stored bytes and objects: [{total: 8000 stores}, {total: 11 stores}]
  Database and write-ahead log size: [{total: 4096 servers, lines: 1 servers}, {total: 512 servers, lines: 1 servers}]
  Incomplete multipart uploads: [{total: 2 stores, lines: 1 stores}]
  Commit duration, including disk flush: [{total: 0.5}, {total: 0.99}]
  Writes per commit (mean): [{total: 3}, {total: 4 servers}]
  Queued writes: [{total: 9 servers, lines: 1 servers}]
  Checkpoint duration (mean): [{total: 0.5}]
  Backend requests by outcome: [{total: 5 servers}]
  Backend request duration (p99): [{total: 0.99}]
  Backend retries: [{total: 1 servers}]
  Memory: [{total: 1000 servers, lines: 1 servers}]
  CPU usage: [{total: 0.5 servers, lines: 1 servers}]
  Event loop lag: [{total: 0.5 servers, lines: 1 servers}]
  Time since background tasks last succeeded: [{total: 300 stores, lines: 1 stores}]
  Backlog by consumer: [{total: 13 stores}]
  Age of the oldest waiting change: [{total: 30}]
  Time from commit to delivery (p99): [{total: 0.99}]
  Deliveries, failures and dropped changes: [{total: 6 servers}, {total: 2 servers}, {total: 1 servers}]
  Replication lag: [{total: 40}]
  Bytes waiting for replication: [{total: 800 stores}]
  Waiting tasks of batch jobs: [{total: 17 stores}]
  Queue events by type: [{total: 6 servers}]
  Dead letters: [{total: 2 stores}, {total: 3 stores}]
  Nodes up: [{total: 3 clusters}]
  Nodes down: [{total: 1 clusters}]
  Spare voters: [{total: 1}]
  Leader: [{total: 1 clusters, lines: 1 clusters}]
  Raft entries not yet applied: [{total: 8 clusters, lines: 1 clusters}]
  Raft term: [{total: 5 stores, lines: 1 stores}]
  Largest clock difference to another node: [{total: 2 nodes, lines: 1 nodes}]
  Failures tolerated: [{total: 1}]
  Lost blobs: [{total: 2 stores}]
  Disks by state: [{total: 6 stores}]
  Work for the healer: [{total: 19 stores}, {total: 23 stores}]
  Healing rate: [{total: 300 servers}]
  Pool disk usage: [{total: 0.5 stores, lines: 1 stores}]
  Bytes waiting for the cold tier: [{total: 700 stores, lines: 1 stores}]
  Age of the oldest unshipped commit: [{total: 20 stores, lines: 1 stores}]
  Size of the hot tier: [{total: 900 stores, lines: 1 stores}]
