"""The content of the dashboard: its rows, their panels, and the panels' queries."""

from __future__ import annotations

from helm.dashboard import Panel, Query, Row

RED_BELOW_ONE = ((None, "red"), (1.0, "green"))
LATE = ((None, "green"), (3_600.0, "orange"), (86_400.0, "red"))
STORE = "{{namespace}} {{job}} {{instance}}"  # the legend of `_per_store`


def _rate(name: str, by: str = "", where: str = "") -> str:
    """Return a query for a counter's rate per second, summed by the labels in `by`."""
    grouped = f" by ({by})" if by else ""
    return f"sum{grouped} (rate(bleepstore_{name}{{SELECT{where}}}[RATE]))"


def _quantile(quantile: float, name: str, by: str = "") -> str:
    grouped = f"le, {by}" if by else "le"
    return f"histogram_quantile({quantile}, sum by ({grouped}) (rate(bleepstore_{name}_bucket{{SELECT}}[RATE])))"


def _mean(name: str, by: str = "") -> str:
    return f"{_rate(f'{name}_sum', by)} / {_rate(f'{name}_count', by)}"


def _per_store(expr: str, by: str = "", combine: str = "max") -> str:
    """Return one series for each store and each value of the labels in `by`, from a gauge that all its nodes report.

    A store is a job in a namespace, or a standalone server as in rules.yaml. The dashboard must work without the rules.
    """
    standalone = (
        '(bleepstore_build_info{SELECT,namespace=""} unless on (job, instance) bleepstore_cluster_nodes{SELECT})'
    )
    more = f", {by}" if by else ""
    return (
        f"{combine} by (namespace, job{more}) ({expr} unless on (job, instance) {standalone})"
        f" or {combine} by (job, instance{more}) ({expr} and on (job, instance) {standalone})"
    )


def _total(name: str, by: str = "", where: str = "", combine: str = "max") -> str:
    """Return the sum of a gauge over all stores, each counted once."""
    grouped = f" by ({by})" if by else ""
    return f"sum{grouped} ({_per_store(f'bleepstore_{name}{{SELECT{where}}}', by, combine)})"


def _largest(title: str, name: str, text: str = "") -> Panel:
    """Return a panel of the ten buckets with the highest values of a gauge in bytes."""
    total = _total(name, "bucket", ',bucket=~"$bucket"')
    return Panel(f"{title} (top 10)", (Query(f"topk(10, {total})", "{{bucket}}"),), "bytes", "bargauge", text=text)


def _stat(title: str, expr: str, unit: str = "short", **more: object) -> Panel:
    return Panel(title, (Query(expr),), unit, "stat", width=4, height=4, **more)  # type: ignore[arg-type]


FAILED = "(" + _rate("s3_operations_total", where=',status=~"5.."') + " or vector(0))"
# Nodes may name different buckets, so each node's buckets are summed first.
STORED = "sum(" + _per_store("sum without (bucket) (bleepstore_bucket_bytes{SELECT})") + ")"
BUSIEST = "topk(10, " + _rate("s3_requests_total", "bucket", ',bucket=~"$bucket"') + ")"

UP = Row(
    "Overview",
    (
        _stat("Servers up", "count(bleepstore_build_info{SELECT}) or vector(0)", steps=RED_BELOW_ONE),
        _stat("Workers", "sum(bleepstore_workers{SELECT}) or vector(0)", steps=RED_BELOW_ONE),
        _stat(
            "Success rate",
            f"1 - {FAILED} / {_rate('s3_operations_total')}",
            "percentunit",
            text="The percentage of requests that did not fail with a 5xx status.",
            steps=((None, "red"), (0.99, "orange"), (0.999, "green")),
        ),
        _stat("Request rate", _rate("s3_operations_total"), "reqps"),
        _stat("Uptime", "time() - max(bleepstore_process_start_time_seconds{SELECT})", "s"),
        Panel(
            "Versions", (Query("count by (version) (bleepstore_build_info{SELECT})", "{{version}}"),), "short", "stat", 4, 4,
            options={"textMode": "value_and_name"},
        ),
    ),
)  # fmt: skip

FAST = Row(
    "Throughput and latency",
    (
        Panel(
            "Requests by operation",
            (Query(_rate("s3_operations_total", "operation"), "{{operation}}"),),
            "reqps",
            is_stacked=True,
        ),
        Panel(
            "Request duration",
            tuple(
                Query(_quantile(q, "s3_request_duration_seconds"), label)
                for q, label in ((0.5, "p50"), (0.95, "p95"), (0.99, "p99"))
            ),
            "s",
            text="Time from receiving the request headers to sending the last byte of the response. "
            "For large objects, this depends on the client's speed.",
        ),
        Panel(
            "Time to first byte (p99)",
            (Query(_quantile(0.99, "s3_time_to_first_byte_seconds", "operation"), "{{operation}}"),),
            "s",
            text="Time until the server starts to respond. It does not depend on the size of the response.",
        ),
        Panel(
            "Traffic",
            (Query(_rate("bytes_received_total"), "received"), Query(_rate("bytes_sent_total"), "sent")),
            "Bps",
        ),
        Panel(
            "Requests in progress",
            (Query("sum by (instance) (bleepstore_s3_requests_in_flight{SELECT})", "{{instance}}"),),
        ),
        Panel(
            "Signature verification time by stage (mean)",
            (Query(_mean("auth_duration_seconds", "stage"), "{{stage}}"),),
            "s",
            text="Measured on a sample of newly parsed signatures. Identical repeated requests are not timed.",
        ),
    ),
)

FAILS = Row(
    "Errors",
    (
        Panel("Errors by code", (Query(_rate("s3_errors_total", "s3_code"), "{{s3_code}}"),), "reqps"),
        Panel(
            "Responses by status",
            (Query(_rate("s3_operations_total", "status"), "{{status}}"),),
            "reqps",
            is_stacked=True,
        ),
        Panel(
            "Rejected and throttled requests",
            (Query(_rate("s3_rejected_total", "reason"), "{{reason}}"),),
            "reqps",
            text="Malformed requests, slow clients, workers at their connection limit, and 503 SlowDown responses.",
        ),
    ),
)

USERS = Row(
    "Buckets and objects",
    (
        Panel("Requests by bucket (top 10)", (Query(BUSIEST, "{{bucket}}"),), "reqps"),
        Panel("Failed requests by bucket", (Query(_rate("s3_requests_total", "bucket, code", ',bucket=~"$bucket",code=~"[45].."'), "{{bucket}} {{code}}"),), "reqps"),
        Panel("Sizes of objects written", (Query("sum by (le) (increase(bleepstore_object_size_bytes_bucket{SELECT}[RATE]))", "{{le}}"),), "bytes", "heatmap"),
        _largest("Largest buckets", "bucket_bytes", "The size of all versions, without incomplete uploads."),
        _largest("Noncurrent versions by bucket", "bucket_noncurrent_bytes", "This size is part of the bucket's size."),
        _largest("Incomplete uploads by bucket", "bucket_upload_bytes", "This size is not part of the bucket's size."),
        _largest("Trash by bucket", "trash_bytes", "This size is not part of the bucket's size."),
    ),
)  # fmt: skip

FULL = Row(
    "Capacity",
    (
        Panel(
            "Disk usage",
            (Query("1 - min by (instance, disk) (bleepstore_disk_free_bytes{SELECT} / bleepstore_disk_size_bytes{SELECT})", "{{instance}} {{disk}}"),),
            "percentunit",
            maximum=1.0,
        ),
        Panel(
            "Predicted free space in 24 hours",
            (Query("predict_linear(bleepstore_disk_free_bytes{SELECT}[6h], 86400) and bleepstore_disk_free_bytes{SELECT}", "{{instance}} {{disk}}"),),
            "bytes",
            "bargauge",
            text="Extrapolated from the last six hours.",
            steps=((None, "red"), (0.0, "orange"), (10e9, "green")),
        ),
        Panel(
            "Stored bytes and objects",
            (Query(STORED, "bytes"), Query(_total("objects_total"), "objects")),
            text="The total size of all versions, and the number of current objects.",
        ),
        Panel(
            "Database and write-ahead log size",
            (Query("sum by (instance) (bleepstore_sqlite_db_bytes{SELECT})", "database {{instance}}"), Query("sum by (instance) (bleepstore_sqlite_wal_bytes{SELECT})", "WAL {{instance}}")),
            "bytes",
        ),
        Panel("Incomplete multipart uploads", (Query(_per_store("bleepstore_multipart_uploads_open{SELECT}"), STORE),)),
    ),
)  # fmt: skip

WRITER = Row(
    "Metadata writer",
    (
        Panel(
            "Commit duration, including disk flush",
            tuple(Query(_quantile(q, "sqlite_commit_duration_seconds"), label) for q, label in ((0.5, "p50"), (0.99, "p99"))),
            "s",
        ),
        Panel(
            "Writes per commit (mean)",
            (Query(_mean("sqlite_commit_batch_size"), "writes per commit"), Query(_rate("sqlite_commit_duration_seconds_count"), "commits per second")),
            text="The number of writes per commit rises when commits are the bottleneck.",
        ),
        Panel("Queued writes", (Query("sum by (instance) (bleepstore_sqlite_writer_queue_depth{SELECT})", "{{instance}}"),)),
        Panel("Checkpoint duration (mean)", (Query(_mean("sqlite_checkpoint_seconds"), "per step"),), "s"),
    ),
)  # fmt: skip

BACKENDS = Row(
    "Storage backends",
    (
        Panel("Backend requests by outcome", (Query(_rate("backend_requests_total", "backend, outcome"), "{{backend}} {{outcome}}"),), "reqps"),
        Panel("Backend request duration (p99)", (Query(_quantile(0.99, "backend_duration_seconds", "backend, op"), "{{backend}} {{op}}"),), "s"),
        Panel("Backend retries", (Query(_rate("backend_retries_total", "backend, op"), "{{backend}} {{op}}"),), "reqps"),
    ),
)  # fmt: skip

WORKERS = Row(
    "Workers",
    (
        Panel("Memory", (Query("bleepstore_process_resident_memory_bytes{SELECT}", "{{instance}} {{worker}}"),), "bytes", text="Resident memory. Memory that workers share is counted in each of them."),
        Panel("CPU usage", (Query("rate(bleepstore_process_cpu_seconds_total{SELECT}[RATE])", "{{instance}} {{worker}}"),), "percentunit"),
        Panel("Event loop lag", (Query("bleepstore_hub_lag_seconds{SELECT}", "{{instance}} {{worker}}"),), "s"),
        Panel("Time since background tasks last succeeded", (Query("time() - (" + _per_store("bleepstore_background_last_run_timestamp_seconds{SELECT}", "task") + ")", STORE + " {{task}}"),), "s", "bargauge", steps=LATE),
    ),
)  # fmt: skip

GREEN_FROM_ONE = ((None, "red"), (0.0, "orange"), (1.0, "green"))
RED_FROM_ONE = ((None, "green"), (1.0, "red"))

CLUSTER = Row(
    "Cluster",
    (
        _stat("Nodes up", _total("cluster_nodes", where=',state="up"', combine="min")),
        _stat("Nodes down", _total("cluster_nodes", where=',state="down"'), steps=RED_FROM_ONE),
        _stat("Spare voters", "min(bleepstore_cluster_spare_voters{SELECT})", text="The number of nodes that can fail without the loss of the quorum. Negative: there is no quorum.", steps=GREEN_FROM_ONE),
        Panel("Leader", (Query("max by (namespace, job, node) (bleepstore_cluster_raft_leader{SELECT}) == 1", "{{namespace}} {{job}} {{node}}"),), "short", "stat", 12, 4, options={"textMode": "name"}),
        Panel("Raft entries not yet applied", (Query("max by (namespace, job, node) (bleepstore_cluster_raft_lag_entries{SELECT})", "{{namespace}} {{job}} {{node}}"),)),
        Panel("Raft term", (Query(_per_store("bleepstore_cluster_raft_term{SELECT}"), STORE),), text="The term rises with each election."),
        Panel("Largest clock difference to another node", (Query("max by (instance) (abs(bleepstore_cluster_clock_offset_seconds{SELECT}))", "{{instance}}"),), "s"),
    ),
)  # fmt: skip

HEALING = Row(
    "Redundancy and healing",
    (
        _stat("Failures tolerated", "min(bleepstore_tolerated_failures{SELECT})", text="The number of disks, or of nodes in a cluster, that can be lost while every object stays readable.", steps=GREEN_FROM_ONE),
        _stat("Lost blobs", _total("erasure_blobs_lost"), steps=RED_FROM_ONE),
        Panel("Disks by state", (Query(_total("erasure_disks", "state"), "{{state}}"),), "short", "stat", 16, 4, options={"textMode": "value_and_name"}),
        Panel(
            "Work for the healer",
            (Query(_total("erasure_blobs_waiting"), "degraded blobs"), Query(_total("erasure_survey_sets_remaining"), "sets to survey")),
        ),
        Panel("Healing rate", (Query(_rate("background_actions_total", where=',action="bytes_written"') + " or vector(0)", "written"),), "Bps"),
        Panel(
            "Pool disk usage",
            (Query(_per_store("1 - bleepstore_erasure_disk_free_bytes{SELECT} / bleepstore_erasure_disk_size_bytes{SELECT}", "node, disk"), STORE + " {{node}} {{disk}}"),),
            "percentunit",
            maximum=1.0,
        ),
    ),
)  # fmt: skip

EVENTS = Row(
    "Events, replication and jobs",
    (
        Panel("Backlog by consumer", (Query(_total("feed_backlog", "consumer"), "{{consumer}}"),), text="Changes that wait for the queue, a notification target or a replication destination."),
        Panel("Age of the oldest waiting change", (Query("max by (consumer) (bleepstore_feed_oldest_age_seconds{SELECT})", "{{consumer}}"),), "s"),
        Panel("Time from commit to delivery (p99)", (Query(_quantile(0.99, "feed_delivery_lag_seconds", "consumer"), "{{consumer}}"),), "s"),
        Panel(
            "Deliveries, failures and dropped changes",
            tuple(Query(_rate(f"feed_{what}_total", "consumer"), "{{consumer}} " + what) for what in ("delivered", "failures", "dropped")),
            "ops",
        ),
        Panel("Replication lag", (Query("max by (bucket, destination) (bleepstore_replication_lag_seconds{SELECT})", "{{bucket}} {{destination}}"),), "s"),
        Panel("Bytes waiting for replication", (Query(_total("replication_lag_bytes", "bucket, destination"), "{{bucket}} {{destination}}"),), "bytes"),
        Panel("Waiting tasks of batch jobs", (Query(_total("batch_tasks_waiting"), "tasks"),)),
        Panel("Queue events by type", (Query(_rate("queue_published_total", "type"), "{{type}}"),), "ops", is_stacked=True),
        Panel("Dead letters", (Query(_total("queue_dead_letters"), "queue"), Query(_total("notification_dead_letters"), "notifications"))),
    ),
)  # fmt: skip

TIERS = Row(
    "The tiered backend",
    (
        Panel("Bytes waiting for the cold tier", (Query(_per_store("bleepstore_tier_lag_bytes{SELECT}"), STORE),), "bytes"),
        Panel("Age of the oldest unshipped commit", (Query(_per_store("bleepstore_tier_lag_seconds{SELECT}"), STORE),), "s"),
        Panel("Size of the hot tier", (Query(_per_store("bleepstore_tier_hot_bytes{SELECT}"), STORE),), "bytes"),
    ),
)  # fmt: skip

ROWS = (UP, FAST, FAILS, USERS, FULL, WRITER, BACKENDS, WORKERS, EVENTS, CLUSTER, HEALING, TIERS)
