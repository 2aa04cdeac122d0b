# Prometheus alerts for BleepStore, and the recording rules that they share. This is an ordinary Prometheus rule file.
# docs/operate/alerts.md explains what to do about each alert, and docs/operate/monitoring.md which labels they expect.
#
# * An alert about a server keeps its target's labels. If it looks back in time, `and on (…) up` ends it with its target.
# * An alert about a store drops `instance` and `pod`, unless the server is standalone. So it fires once for all nodes, and
#   continues while pods are replaced.
# * The Helm chart adds its release's labels to every selector (templates/_monitoring.tpl).
groups:
  - name: bleepstore-targets
    rules:
      # `up` of the targets that are BleepStore servers. A pod is recognised by its name, because its address changes.
      - record: bleepstore:up
        expr: |-
          up{job="bleepstore"}
          or up and on (job, namespace, pod) last_over_time(bleepstore_build_info{pod!=""}[1d])
          or up and on (job, namespace, instance) last_over_time(bleepstore_build_info{pod=""}[1d])
      # The servers that are a store by themselves. All others share a store with those of the same job and namespace.
      - record: bleepstore:standalone
        expr: bleepstore:up{namespace=""} unless on (job, instance) last_over_time(bleepstore_cluster_nodes[1d])
      - alert: BleepStoreDown
        expr: bleepstore:up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ $labels.instance }} is not responding
          description: Prometheus has been unable to scrape {{ $labels.instance }} for two minutes.
          runbook: docs/operate/alerts.md#bleepstoredown
      # A failing target that stays for three minutes is left to BleepStoreDown.
      - alert: BleepStoreHasNoServer
        expr: |-
          group by (job, namespace) (last_over_time(bleepstore:up[1d]))
          unless on (job, namespace) (bleepstore:up == 1 or bleepstore:up and bleepstore:up offset 3m)
          or absent(bleepstore:up) unless on () last_over_time(bleepstore:up[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus finds no server of {{ or $labels.job "BleepStore" }}
          description: For five minutes, there has been no server to scrape. A pod that is Pending, or was never created, is not a target.
          runbook: docs/operate/alerts.md#bleepstorehasnoserver
      # The Helm chart replaces bleepstore:servers_wanted with the number of replicas. Elsewhere, record it yourself.
      - alert: BleepStoreLacksServers
        expr: count by (job, namespace) (bleepstore:up) < bleepstore:servers_wanted
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Prometheus finds only {{ $value }} of the servers of {{ $labels.job }}
          description: For 15 minutes, there have been fewer servers than the store should have.
          runbook: docs/operate/alerts.md#bleepstorelacksservers

  - name: bleepstore-rates
    rules:
      - record: bleepstore:s3_operations:rate5m
        expr: sum without (status) (rate(bleepstore_s3_operations_total[5m]))
      - record: bleepstore:s3_errors:ratio_rate5m
        expr: |-
          (
            sum without (operation, status) (rate(bleepstore_s3_operations_total{status=~"5.."}[5m]))
            - (sum without (limit) (rate(bleepstore_limited_requests_total[5m])) or 0 * sum without (operation) (bleepstore:s3_operations:rate5m))
            or 0 * sum without (operation) (bleepstore:s3_operations:rate5m)
          )
          / sum without (operation) (bleepstore:s3_operations:rate5m)
      - record: bleepstore:s3_time_to_first_byte_seconds:p99_5m
        expr: |-
          histogram_quantile(0.99, sum without (operation) (rate(bleepstore_s3_time_to_first_byte_seconds_bucket[5m])))

  - name: bleepstore-service
    rules:
      - alert: BleepStoreStartsAgainAndAgain
        expr: |-
          (
            changes(bleepstore_process_start_time_seconds[30m]) and on (job, namespace, pod, instance) up
            or count without (instance) (last_over_time(bleepstore_process_start_time_seconds{pod!=""}[30m])) - 1
            and on (job, namespace, pod) up
          ) > 2
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.pod }} keeps restarting
          description: The server has restarted {{ $value }} times in the last 30 minutes.
          runbook: docs/operate/alerts.md#bleepstorestartsagainandagain
      - alert: BleepStoreWorkersDie
        expr: |-
          (
            sum without (worker) (resets(bleepstore_process_cpu_seconds_total[30m]))
            and on (job, namespace, pod, instance) up
            unless changes(bleepstore_process_start_time_seconds[30m]) != 0
          ) > 2
        labels: {severity: warning}
        annotations:
          summary: Workers of BleepStore at {{ $labels.instance }} keep exiting
          description: "{{ $value }} workers were replaced in the last 30 minutes. Their requests in progress failed, but acknowledged writes are safe."
          runbook: docs/operate/alerts.md#bleepstoreworkersdie
      - alert: BleepStoreFails
        expr: |-
          (
            bleepstore:s3_errors:ratio_rate5m
            and on (job, namespace, pod, instance) up
          ) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ $labels.instance }} is failing {{ $value | humanizePercentage }} of requests
          description: More than 5% of requests have failed with a 5xx status for five minutes.
          runbook: docs/operate/alerts.md#bleepstorefails
      - alert: BleepStoreIsSlow
        expr: |-
          (
            bleepstore:s3_time_to_first_byte_seconds:p99_5m
            and on (job, namespace, pod, instance) up
          ) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} takes {{ $value | humanizeDuration }} to start responding
          description: The 99th percentile of the time to first byte has been above one second for ten minutes.
          runbook: docs/operate/alerts.md#bleepstoreisslow
      - alert: BleepStoreTurnsClientsAway
        expr: |-
          (
            sum without (reason) (rate(bleepstore_s3_rejected_total{reason=~"slow_down|connection_limit|descriptors"}[5m]))
            - sum without (limit) (rate(bleepstore_limited_requests_total[5m]))
            and on (job, namespace, pod, instance) up
          ) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} has more clients than it can serve
          description: Clients receive SlowDown or have to wait for a connection {{ $value | humanize }} times per second.
          runbook: docs/operate/alerts.md#bleepstoreturnsclientsaway
      - alert: BleepStoreSignaturesFail
        expr: |-
          (
            sum without (reason) (rate(bleepstore_auth_failures_total{reason=~"wrong_signature|unknown_key|wrong_time"}[5m]))
            and on (job, namespace, pod, instance) up
          ) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Many requests to BleepStore at {{ $labels.instance }} are failing authentication
          description: For ten minutes, requests have been rejected for a wrong signature, an unknown access key or a wrong timestamp. The current rate is {{ $value | humanize }} per second.
          runbook: docs/operate/alerts.md#bleepstoresignaturesfail
      - alert: BleepStoreEventLoopIsLate
        expr: max without (worker) (bleepstore_hub_lag_seconds) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A worker of BleepStore at {{ $labels.instance }} is stalling for {{ $value | humanizeDuration }}
          description: A worker's event loop has repeatedly been blocked for more than a second over the last five minutes. Each stall delays all of that worker's clients.
          runbook: docs/operate/alerts.md#bleepstoreeventloopislate

  - name: bleepstore-space
    rules:
      - alert: BleepStoreDiskFillsUp
        expr: bleepstore_disk_free_bytes / bleepstore_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.disk }} disk of BleepStore at {{ $labels.instance }} has only {{ $value | humanizePercentage }} free space
          description: Uploads are rejected when free space falls below storage.reserve_bytes. The default is 5% of the disk or 1 GiB, whichever is smaller.
          runbook: docs/operate/alerts.md#bleepstorediskfillsup
      - alert: BleepStoreDiskIsFull
        expr: bleepstore_disk_free_bytes / bleepstore_disk_size_bytes < 0.06
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.disk }} disk of BleepStore at {{ $labels.instance }} is full
          description: Only {{ $value | humanizePercentage }} of the disk is free. Uploads are being rejected, or may be soon. Reads and deletes continue to work.
          runbook: docs/operate/alerts.md#bleepstorediskisfull
      - alert: BleepStoreDiskWillBeFull
        expr: |-
          (
            predict_linear(bleepstore_disk_free_bytes[6h], 86400)
            and on (job, namespace, pod, instance) up
          ) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.disk }} disk of BleepStore at {{ $labels.instance }} will be full within a day
          description: If usage keeps growing at the rate of the last six hours, the disk will be full within 24 hours.
          runbook: docs/operate/alerts.md#bleepstorediskwillbefull
      - alert: BleepStoreInodesRunOut
        expr: bleepstore_inodes_free / (bleepstore_inodes > 0) < 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.disk }} disk of BleepStore at {{ $labels.instance }} is running out of inodes
          description: Only {{ $value | humanizePercentage }} of the disk's inodes are free. Each object larger than storage.inline_max_bytes needs an inode.
          runbook: docs/operate/alerts.md#bleepstoreinodesrunout
      - alert: BleepStoreTrashFillsUp
        expr: |-
          (
            max without (instance, pod) (bleepstore_trash_used_ratio unless on (job, instance) bleepstore:standalone)
            or bleepstore_trash_used_ratio and on (job, instance) bleepstore:standalone
          ) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The trash of {{ $labels.bucket }} at {{ or $labels.instance $labels.job }} is nearly full
          description: It holds {{ $value | humanizePercentage }} of its limit. Above the limit, the bucket refuses uploads.
          runbook: docs/operate/alerts.md#bleepstoretrashfillsup
      - alert: BleepStoreLogGrows
        expr: bleepstore_sqlite_wal_bytes > 300 * 1024 * 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The SQLite write-ahead log of BleepStore at {{ $labels.instance }} has grown to {{ $value | humanize1024 }}B
          description: Something is preventing checkpoints from emptying the log. When it reaches 512 MiB, writes are rejected with SlowDown.
          runbook: docs/operate/alerts.md#bleepstoreloggrows

  - name: bleepstore-engines
    rules:
      - alert: BleepStoreWritesQueue
        expr: |-
          (
            avg_over_time(bleepstore_sqlite_writer_queue_depth[5m])
            and on (job, namespace, pod, instance) up
          ) > 200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Metadata writes are queueing up in BleepStore at {{ $labels.instance }}
          description: On average, {{ $value | humanize }} writes were queued over the last five minutes. Writes arrive faster than the metadata store commits them.
          runbook: docs/operate/alerts.md#bleepstorewritesqueue
      - alert: BleepStoreCommitsAreSlow
        expr: |-
          (
            histogram_quantile(0.99, rate(bleepstore_sqlite_commit_duration_seconds_bucket[5m]))
            and on (job, namespace, pod, instance) up
          ) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Metadata commits of BleepStore at {{ $labels.instance }} are taking {{ $value | humanizeDuration }}
          description: The 99th percentile of the commit duration is high. Each commit flushes the disk that holds metadata.sqlite.path, and every write waits for a commit.
          runbook: docs/operate/alerts.md#bleepstorecommitsareslow
      - alert: BleepStoreBackEndFails
        expr: |-
          (
            sum without (op, outcome) (rate(bleepstore_backend_requests_total{outcome!~"ok|missing"}[5m]))
            / sum without (op, outcome) (rate(bleepstore_backend_requests_total[5m]))
            and on (job, namespace, pod, instance) up
          ) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The storage backend {{ $labels.backend }} of BleepStore at {{ $labels.instance }} is failing
          description: "{{ $value | humanizePercentage }} of requests to the backend are failing, and failures have persisted for five minutes. The server retries them, and returns an error to the client if the retries fail."
          runbook: docs/operate/alerts.md#bleepstorebackendfails
      - alert: BleepStoreSweepStands
        expr: |-
          time() - max without (task) (
            max without (instance, pod) (bleepstore_background_last_run_timestamp_seconds{task="sweep"} unless on (job, instance) bleepstore:standalone)
            or bleepstore_background_last_run_timestamp_seconds{task="sweep"} and on (job, instance) bleepstore:standalone
          ) > 7200
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The sweep (garbage collection) of BleepStore at {{ or $labels.instance $labels.job }} has stopped
          description: The last successful sweep was {{ $value | humanizeDuration }} ago. Deleted data stays on disk until the sweep runs again.
          runbook: docs/operate/alerts.md#bleepstoresweepstands
      - alert: BleepStoreSweepFallsBehind
        expr: |-
          (
            max without (instance, pod) (bleepstore_garbage_backlog_age_seconds unless on (job, instance) bleepstore:standalone)
            or bleepstore_garbage_backlog_age_seconds and on (job, instance) bleepstore:standalone
          ) > 10800
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The sweep (garbage collection) of BleepStore at {{ or $labels.instance $labels.job }} is falling behind
          description: Some deleted data should have been removed {{ $value | humanizeDuration }} ago, and still takes up space.
          runbook: docs/operate/alerts.md#bleepstoresweepfallsbehind
      - alert: BleepStoreBreaksDownloads
        expr: |-
          (
            increase(bleepstore_broken_responses_total{by="server"}[15m])
            and on (job, namespace, pod, instance) up
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} has cut downloads short
          description: In the last 15 minutes, the server could not read or verify the rest of a response that it had begun.
          runbook: docs/operate/alerts.md#bleepstorebreaksdownloads
      - alert: BleepStoreRefusesTransfers
        expr: |-
          (
            rate(bleepstore_limited_requests_total{limit="transfer_memory"}[5m])
            and on (job, namespace, pod, instance) up
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} has no memory left for transfers
          description: For ten minutes, new uploads and downloads have been getting SlowDown.
          runbook: docs/operate/alerts.md#bleepstorerefusestransfers
      - alert: BleepStoreHasDamagedObjects
        expr: |-
          (
            max without (instance, pod) (bleepstore_damaged_objects unless on (job, instance) bleepstore:standalone)
            or bleepstore_damaged_objects and on (job, instance) bleepstore:standalone
          ) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} has found damaged objects
          description: The data of {{ $value }} objects or parts is missing or does not match its checksum, so downloads of them fail.
          runbook: docs/operate/alerts.md#bleepstorehasdamagedobjects
      - record: bleepstore:backup_age:overdue_seconds
        expr: bleepstore_backup_age_seconds - 2 * bleepstore_backup_interval_seconds
      - alert: BleepStoreBackupIsOverdue
        expr: |-
          (
            max without (instance, pod) (bleepstore:backup_age:overdue_seconds unless on (job, instance) bleepstore:standalone)
            or bleepstore:backup_age:overdue_seconds and on (job, instance) bleepstore:standalone
          ) > 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} has no recent backup
          description: No scheduled backup has succeeded for two intervals and {{ $value | humanizeDuration }}.
          runbook: docs/operate/alerts.md#bleepstorebackupisoverdue
      - alert: BleepStoreBackupFails
        expr: |-
          (
            max without (instance, pod) (bleepstore_backup_failing unless on (job, instance) bleepstore:standalone)
            or bleepstore_backup_failing and on (job, instance) bleepstore:standalone
          ) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot make its scheduled backup
          description: Every attempt has failed for an hour. The console and the log event backup.failed give the reason.
          runbook: docs/operate/alerts.md#bleepstorebackupfails
      - alert: BleepStoreRestoreIsUnconfirmed
        expr: |-
          (
            max without (instance, pod) (bleepstore_restore_unconfirmed unless on (job, instance) bleepstore:standalone)
            or bleepstore_restore_unconfirmed and on (job, instance) bleepstore:standalone
          ) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} was restored, and waits for your confirmation
          description: Replication, events and scheduled backups wait. If this store replaces the original, run bleepstore confirm-restore.
          runbook: docs/operate/alerts.md#bleepstorerestoreisunconfirmed
      - alert: BleepStoreDatabaseIsDamaged
        expr: bleepstore_database_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ $labels.instance }} has found a damaged page in a SQLite database
          description: The requests that need the page fail, and so do backups. A restart does not help.
          runbook: docs/operate/alerts.md#bleepstoredatabaseisdamaged
      - alert: BleepStoreHasManyOrphans
        expr: |-
          (
            max without (instance, pod) (bleepstore_orphan_deletion_suspended unless on (job, instance) bleepstore:standalone)
            or bleepstore_orphan_deletion_suspended and on (job, instance) bleepstore:standalone
          ) == 1
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} has found many orphaned blobs on the backend {{ $labels.backend }}
          description: More blobs belong to no object than interrupted writes can explain, so metadata may have been lost. No orphans are deleted until you decide what to do.
          runbook: docs/operate/alerts.md#bleepstorehasmanyorphans
      - alert: BleepStoreDeletesAreSuspended
        expr: |-
          (
            max without (instance, pod) (bleepstore_deletes_suspended unless on (job, instance) bleepstore:standalone)
            or bleepstore_deletes_suspended and on (job, instance) bleepstore:standalone
          ) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} deletes no blobs on the backend {{ $labels.backend }}
          description: The metadata was recovered or rolled back, so it may lack objects. Deleted data stays on disk until you decide what to do with their blobs.
          runbook: docs/operate/alerts.md#bleepstoredeletesaresuspended
      - alert: BleepStoreGarbageWasAlive
        expr: |-
          (
            increase(bleepstore_background_actions_total{task="sweep", action="garbage_spared"}[1d])
            and on (job, namespace, pod, instance) up
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} had recorded live object data as garbage
          description: The sweep kept the data, because objects still need it. The metadata was inconsistent, so check the store with bleepstore fsck.
          runbook: docs/operate/alerts.md#bleepstoregarbagewasalive
      - alert: BleepStoreClockDiffers
        expr: abs(bleepstore_clock_difference_seconds) > 300
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The clock of BleepStore at {{ $labels.instance }} differs from the store's date
          description: The machine's clock and the time that the store uses for expiry differ by {{ $value | humanizeDuration }}. Lifecycle rules may run late, and object locks may last longer.
          runbook: docs/operate/alerts.md#bleepstoreclockdiffers

  - name: bleepstore-cluster
    rules:
      - alert: BleepStoreHasNoQuorum
        expr: bleepstore_cluster_spare_voters < 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ $labels.instance }} cannot reach a majority of its cluster
          description: This node cannot read or write metadata, so its requests fail. If other nodes do not report this, the network is partitioned.
          runbook: docs/operate/alerts.md#bleepstorehasnoquorum
      - alert: BleepStoreNodeIsDown
        expr: |-
          (
            max without (instance, pod) (bleepstore_cluster_nodes{state="down"} unless on (job, instance) bleepstore:standalone)
            or bleepstore_cluster_nodes{state="down"} and on (job, instance) bleepstore:standalone
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} reports that a node of its cluster is down
          description: "{{ $value }} of the cluster's nodes have not been serving for five minutes. The cluster may not survive another failure."
          runbook: docs/operate/alerts.md#bleepstorenodeisdown
      - alert: BleepStoreRqliteIsUnpatched
        expr: |-
          (
            max without (instance, pod) (bleepstore_cluster_unpatched_rqlited unless on (job, instance) bleepstore:standalone)
            or bleepstore_cluster_unpatched_rqlited and on (job, instance) bleepstore:standalone
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The store at {{ or $labels.instance $labels.job }} has a voter whose rqlited lacks BleepStore's patches
          description: A power cut can lose acknowledged writes. `bleepstore disk status` names the voters. Use this release's image or platform wheel, or run `sh rqlite/build.sh /usr/local/bin` in BleepStore's source directory. Then restart one node at a time.
          runbook: docs/operate/alerts.md#bleepstorerqliteisunpatched
      - alert: BleepStoreNodeLags
        expr: |-
          (
            max without (instance, pod) (bleepstore_cluster_raft_lag_entries unless on (job, instance) bleepstore:standalone)
            or bleepstore_cluster_raft_lag_entries and on (job, instance) bleepstore:standalone
          ) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The metadata of the BleepStore node {{ $labels.node }} is behind
          description: The node has {{ $value }} entries of the Raft log left to apply, and has been behind for five minutes.
          runbook: docs/operate/alerts.md#bleepstorenodelags
      - alert: BleepStoreLeaderChangesOften
        expr: |-
          (
            max without (instance, pod) (
              delta(bleepstore_cluster_raft_term[30m]) and on (job, namespace, pod, instance) up
              unless on (job, instance) bleepstore:standalone
            )
            or delta(bleepstore_cluster_raft_term[30m]) and on (job, instance) bleepstore:standalone
          ) > 10
        labels: {severity: warning}
        annotations:
          summary: The cluster of BleepStore at {{ or $labels.instance $labels.job }} holds elections often
          description: There were {{ $value | humanize }} elections in half an hour. Requests wait for a few seconds during each.
          runbook: docs/operate/alerts.md#bleepstoreleaderchangesoften
      - alert: BleepStoreDiskIsMissing
        expr: |-
          (
            max without (instance, pod) (bleepstore_erasure_disks{state="missing"} unless on (job, instance) bleepstore:standalone)
            or bleepstore_erasure_disks{state="missing"} and on (job, instance) bleepstore:standalone
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot use a disk of its pool
          description: "{{ $value }} of the pool's disks have been missing for five minutes. The blobs that belong on them have less redundancy."
          runbook: docs/operate/alerts.md#bleepstorediskismissing
      - alert: BleepStoreHasNoRedundancy
        expr: |-
          (
            min without (instance, pod) (bleepstore_tolerated_failures unless on (job, instance) bleepstore:standalone)
            or bleepstore_tolerated_failures and on (job, instance) bleepstore:standalone
          ) < 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} would not survive the loss of another disk or node
          description: For half an hour, the blobs or the metadata have had no redundancy to rely on. One more failure may make objects unreadable.
          runbook: docs/operate/alerts.md#bleepstorehasnoredundancy
      - alert: BleepStoreCannotLoseZone
        expr: min without (instance, pod) (bleepstore_cluster_can_lose_zone) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The BleepStore cluster {{ $labels.job }} may not survive the loss of a zone
          description: For an hour, reads or writes have depended on a single zone. `bleepstore cluster status` gives the reasons.
          runbook: docs/operate/alerts.md#bleepstorecannotlosezone
      - alert: BleepStoreHealingStands
        expr: |-
          (
            max without (instance, pod) (bleepstore_erasure_blobs_waiting unless on (job, instance) bleepstore:standalone)
            unless on (job, namespace) increase(bleepstore_background_actions_total{action="blobs_healed"}[30m]) > 0
            or bleepstore_erasure_blobs_waiting and on (job, instance) bleepstore:standalone
            unless on (job, instance) increase(bleepstore_background_actions_total{action="blobs_healed"}[30m]) > 0
          ) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} is not healing its degraded blobs
          description: "{{ $value }} blobs are waiting to be healed, and no node has healed any for over an hour."
          runbook: docs/operate/alerts.md#bleepstorehealingstands
      - alert: BleepStoreHasLostBlobs
        expr: |-
          (
            max without (instance, pod) (bleepstore_erasure_blobs_lost unless on (job, instance) bleepstore:standalone)
            or bleepstore_erasure_blobs_lost and on (job, instance) bleepstore:standalone
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} has blobs that cannot be rebuilt
          description: "{{ $value }} blobs have too few intact fragments. Reads of their objects fail."
          runbook: docs/operate/alerts.md#bleepstorehaslostblobs

  - name: bleepstore-tier
    rules:
      - record: bleepstore:tier_lag:thresholds_exceeded
        expr: (bleepstore_tier_lag_seconds > bool 600) + (bleepstore_tier_lag_bytes / bleepstore_tier_lag_max_bytes > bool 0.8)
      - alert: BleepStoreColdTierIsBehind
        expr: |-
          (
            max without (instance, pod) (bleepstore:tier_lag:thresholds_exceeded unless on (job, instance) bleepstore:standalone)
            or bleepstore:tier_lag:thresholds_exceeded and on (job, instance) bleepstore:standalone
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cold tier of BleepStore at {{ or $labels.instance $labels.job }} is far behind
          description: "Writes have waited for over ten minutes, or the lag is near its limit. Only the hot tier has them."
          runbook: docs/operate/alerts.md#bleepstorecoldtierisbehind
      - alert: BleepStoreTierHasProblems
        expr: |-
          (
            max without (instance, pod) (bleepstore_tier_problems unless on (job, instance) bleepstore:standalone)
            or bleepstore_tier_problems and on (job, instance) bleepstore:standalone
          ) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The tiered backend of BleepStore at {{ or $labels.instance $labels.job }} needs attention
          description: "`bleepstore tier status` reports {{ $value }} problems."
          runbook: docs/operate/alerts.md#bleepstoretierhasproblems

  - name: bleepstore-events
    rules:
      - alert: BleepStoreEventsAreLate
        expr: |-
          (
            max without (instance, pod) (bleepstore_feed_oldest_age_seconds unless on (job, instance) bleepstore:standalone)
            or bleepstore_feed_oldest_age_seconds and on (job, instance) bleepstore:standalone
          ) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} is not delivering the events of {{ $labels.consumer }}
          description: The oldest waiting event is {{ $value | humanizeDuration }} old. Nothing is lost until the backlog reaches its limit.
          runbook: docs/operate/alerts.md#bleepstoreeventsarelate
      - alert: BleepStoreEventBacklogFills
        expr: |-
          (
            max without (instance, pod) (bleepstore_feed_backlog / bleepstore_feed_backlog_limit unless on (job, instance) bleepstore:standalone)
            or bleepstore_feed_backlog / bleepstore_feed_backlog_limit and on (job, instance) bleepstore:standalone
          ) > 0.5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} will soon drop events of {{ $labels.consumer }}
          description: The backlog has reached {{ $value | humanizePercentage }} of its limit. Beyond the limit, the oldest events are dropped.
          runbook: docs/operate/alerts.md#bleepstoreeventbacklogfills
      - alert: BleepStoreDropsEvents
        expr: |-
          (
            increase(bleepstore_feed_dropped_total[1h])
            and on (job, namespace, pod, instance) up
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ $labels.instance }} has dropped events of {{ $labels.consumer }}
          description: "{{ $value | humanize }} changes were dropped from the backlog in the last hour. Their events will not be delivered."
          runbook: docs/operate/alerts.md#bleepstoredropsevents
      - alert: BleepStoreDropsAuditRecords
        expr: |-
          (
            increase(bleepstore_audit_dropped_total[1h])
            and on (job, namespace, pod, instance) up
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} has lost audit records for a {{ $labels.kind }}
          description: "{{ $value | humanize }} records could not be written or delivered in the last hour."
          runbook: docs/operate/alerts.md#bleepstoredropsauditrecords
      - alert: BleepStoreQueueIsDown
        expr: bleepstore_queue_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} cannot publish to the broker of its queue
          description: Events have been waiting for five minutes. If queue.consistency is sync, writes are committed but answered with 504.
          runbook: docs/operate/alerts.md#bleepstorequeueisdown
      - record: bleepstore:dead_letters
        expr: bleepstore_queue_dead_letters + bleepstore_notification_dead_letters or bleepstore_queue_dead_letters or bleepstore_notification_dead_letters
      - alert: BleepStoreHasDeadLetters
        expr: |-
          (
            max without (instance, pod) (bleepstore:dead_letters unless on (job, instance) bleepstore:standalone)
            or bleepstore:dead_letters and on (job, instance) bleepstore:standalone
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: A broker or webhook has refused events of BleepStore at {{ or $labels.instance $labels.job }}
          description: "{{ $value }} events wait to be sent again or discarded. At 1,000, the next refused event stops that target's deliveries."
          runbook: docs/operate/alerts.md#bleepstorehasdeadletters
      - alert: BleepStoreReplicationLags
        expr: |-
          (
            max without (instance, pod) (bleepstore_replication_lag_seconds unless on (job, instance) bleepstore:standalone)
            or bleepstore_replication_lag_seconds and on (job, instance) bleepstore:standalone
          ) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} is behind with the replication of {{ $labels.bucket }}
          description: The oldest change that the destination lacks is {{ $value | humanizeDuration }} old.
          runbook: docs/operate/alerts.md#bleepstorereplicationlags
      - alert: BleepStoreReplicationFails
        expr: |-
          (
            increase(bleepstore_replication_failed_total[1h])
            and on (job, namespace, pod, instance) up
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ $labels.instance }} could not replicate some changes of {{ $labels.bucket }}
          description: "{{ $value | humanize }} changes failed in the last hour. Failed versions are retried with growing pauses."
          runbook: docs/operate/alerts.md#bleepstorereplicationfails
      - alert: BleepStoreOriginScanFails
        expr: |-
          (
            max without (instance, pod) (bleepstore_origin_scan_failing unless on (job, instance) bleepstore:standalone)
            or bleepstore_origin_scan_failing and on (job, instance) bleepstore:standalone
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot scan the origin of {{ $labels.bucket }}
          description: Scans have failed or been suspended for 15 minutes, so the bucket may be out of date.
          runbook: docs/operate/alerts.md#bleepstoreoriginscanfails
      - alert: BleepStoreOriginCopyFails
        expr: |-
          (
            max without (instance, pod) (bleepstore_origin_copy_failing unless on (job, instance) bleepstore:standalone)
            or bleepstore_origin_copy_failing and on (job, instance) bleepstore:standalone
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot copy from the origin of {{ $labels.bucket }}
          description: Background copying has failed for 15 minutes.
          runbook: docs/operate/alerts.md#bleepstoreorigincopyfails
      - alert: BleepStoreOriginObjectsAreUnreadable
        expr: |-
          (
            max without (instance, pod) (bleepstore_origin_unreadable_objects unless on (job, instance) bleepstore:standalone)
            or bleepstore_origin_unreadable_objects and on (job, instance) bleepstore:standalone
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot read objects in the origin of {{ $labels.bucket }}
          description: At least {{ $value }} objects that have no copy here are changed, missing or unreadable there.
          runbook: docs/operate/alerts.md#bleepstoreoriginobjectsareunreadable
      - alert: BleepStoreOriginWritesFail
        expr: |-
          (
            max without (instance, pod) (bleepstore_origin_write_failing unless on (job, instance) bleepstore:standalone)
            or bleepstore_origin_write_failing and on (job, instance) bleepstore:standalone
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot write to the origin of {{ $labels.bucket }}
          description: The bucket has refused writes for 15 minutes.
          runbook: docs/operate/alerts.md#bleepstoreoriginwritesfail
      - alert: BleepStoreOriginHasKeptFiles
        expr: |-
          (
            max without (instance, pod) (bleepstore_origin_kept_files unless on (job, instance) bleepstore:standalone)
            or bleepstore_origin_kept_files and on (job, instance) bleepstore:standalone
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} has set files aside in the origin of {{ $labels.bucket }}
          description: Writes have displaced at least {{ $value }} files that other programs had just changed.
          runbook: docs/operate/alerts.md#bleepstoreoriginhaskeptfiles
      - alert: BleepStoreGatewayRootFails
        expr: |-
          (
            max without (instance, pod) (bleepstore_origin_gateway_failing unless on (job, instance) bleepstore:standalone)
            or bleepstore_origin_gateway_failing and on (job, instance) bleepstore:standalone
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot use the root of the gateway {{ $labels.origin }}
          description: For 15 minutes, no folder has been found, and no bucket could be created or deleted.
          runbook: docs/operate/alerts.md#bleepstoregatewayrootfails
      - alert: BleepStoreReportFails
        expr: |-
          (
            max without (instance, pod) (bleepstore_reports_failed unless on (job, instance) bleepstore:standalone)
            or bleepstore_reports_failed and on (job, instance) bleepstore:standalone
          ) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} cannot write an {{ $labels.kind }} report
          description: For an hour, the last run of {{ $value }} reports has been a failure.
          runbook: docs/operate/alerts.md#bleepstorereportfails
      - alert: BleepStoreReportIsOverdue
        expr: |-
          (
            max without (instance, pod) (bleepstore_reports_overdue_seconds unless on (job, instance) bleepstore:standalone)
            or bleepstore_reports_overdue_seconds and on (job, instance) bleepstore:standalone
          ) > 6 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: An {{ $labels.kind }} report of BleepStore at {{ or $labels.instance $labels.job }} is overdue
          description: The report has been due for {{ $value | humanizeDuration }}.
          runbook: docs/operate/alerts.md#bleepstorereportisoverdue
      - alert: BleepStoreBatchJobFails
        expr: |-
          (
            increase(bleepstore_background_actions_total{task="batch", action=~"jobs_failed|tasks_failed"}[1h])
            and on (job, namespace, pod, instance) up
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: Batch jobs of BleepStore at {{ $labels.instance }} have failures
          description: "{{ $value | humanize }} jobs or tasks failed in the last hour."
          runbook: docs/operate/alerts.md#bleepstorebatchjobfails
      - alert: BleepStoreBatchJobStands
        expr: |-
          (
            max without (instance, pod) (bleepstore_batch_tasks_waiting unless on (job, instance) bleepstore:standalone)
            unless on (job, namespace) increase(bleepstore_background_actions_total{task="batch", action=~"tasks_succeeded|tasks_failed"}[10m]) > 0
            or bleepstore_batch_tasks_waiting and on (job, instance) bleepstore:standalone
            unless on (job, instance) increase(bleepstore_background_actions_total{task="batch", action=~"tasks_succeeded|tasks_failed"}[10m]) > 0
          ) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: BleepStore at {{ or $labels.instance $labels.job }} is not running its batch jobs
          description: "{{ $value }} tasks are waiting, and no node has finished any for over half an hour."
          runbook: docs/operate/alerts.md#bleepstorebatchjobstands
