"""Defines the metric families that the server records as it runs: their names, help texts, labels and buckets.

The counter files (mmap_values.py) refer to a family by name only, so scrapes take its HELP and TYPE from this module.

Metrics that are read at scrape time, rather than recorded, are defined by their own collectors.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

Kind = Literal["counter", "histogram", "gauge"]

# The default buckets of the Prometheus clients, plus three smaller ones for small reads.
DURATION_BUCKETS_S = (
    0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0,
)  # fmt: skip
SIZE_BUCKETS_BYTES = tuple(float(256 * 4**power) for power in range(10))  # 256 bytes to 64 MiB
# Opening a file takes microseconds. A request to a remote service, with its retries, may take half a minute.
BACKEND_BUCKETS_S = (0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)
AUTH_BUCKETS_S = (0.000001, 0.000002, 0.000005, 0.00001, 0.00002, 0.00005, 0.0001, 0.0002, 0.0005, 0.001, 0.01)
COMMIT_BUCKETS_S = (0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0)
BATCH_BUCKETS = (1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0)
SWEEP_BUCKETS_S = (0.001, 0.01, 0.1, 1.0, 10.0, 60.0, 600.0, 3_600.0)

# The stages of one in this many signature checks are timed. Byte-identical repeats of a request do not count.
AUTH_SAMPLED_OF = 64


class Family(NamedTuple):
    """The definition of one metric family.

    `name` omits PREFIX, and a counter's name ends in `_total`. `buckets` holds a histogram's upper bounds.

    The field `always` lists the series that appear in every scrape, each as a tuple of label values. These series start
    at zero, because Prometheus misses the first increase of a series that starts at 1.
    """

    name: str
    kind: Kind
    help: str
    labels: tuple[str, ...] = ()
    buckets: tuple[float, ...] = ()
    always: tuple[tuple[str, ...], ...] = ()


PREFIX = "bleepstore_"

# -- Requests: each is counted once (requests.py), and a scrape derives these families from that ---------------------

_ENDED = "A request is counted when the server starts to send its response"
_DURATION = "Time from the request head until the last chunk of the response is passed to the operating system"

HTTP_REQUESTS = Family(
    "http_requests_total", "counter", f"Requests to the S3 API and the server's own endpoints. {_ENDED}",
    ("method", "path", "status"),
)  # fmt: skip
HTTP_DURATION = Family("http_request_duration_seconds", "histogram", _DURATION, ("method", "path"), DURATION_BUCKETS_S)
HTTP_REQUEST_SIZE = Family(
    "http_request_size_bytes", "histogram", "Size of request bodies, as received", ("method", "path"),
    SIZE_BUCKETS_BYTES,
)  # fmt: skip
HTTP_RESPONSE_SIZE = Family(
    "http_response_size_bytes", "histogram", "Size of response bodies, as passed to the operating system",
    ("method", "path"), SIZE_BUCKETS_BYTES,
)  # fmt: skip
S3_OPERATIONS = Family(
    "s3_operations_total", "counter", "S3 requests by operation; Unknown if none matched", ("operation", "status")
)
S3_REQUESTS = Family(
    "s3_requests_total", "counter",
    "S3 requests by operation, HTTP status and bucket. Buckets beyond the first observability.bucket_labels_max are "
    "reported as __other__. The bucket label is empty if the request matched no existing bucket",
    ("operation", "code", "bucket"),
)  # fmt: skip
S3_DURATION = Family("s3_request_duration_seconds", "histogram", _DURATION, ("operation",), DURATION_BUCKETS_S)
S3_FIRST_BYTE = Family(
    "s3_time_to_first_byte_seconds", "histogram",
    "Time from the request head until the first chunk of the response is passed to the operating system. "
    "Equals the request duration if the response is not streamed",
    ("operation",), DURATION_BUCKETS_S,
)  # fmt: skip
S3_ERRORS = Family("s3_errors_total", "counter", "S3 error responses by error code", ("s3_code",))
REASONS = (
    "bad_request", "head_timeout", "connection_limit", "descriptors", "too_slow", "failed", "slow_down",
    "client_certificate",
)  # fmt: skip
S3_REJECTED = Family(
    name="s3_rejected_total",
    kind="counter",
    help="Rejected requests by reason: bad_request (invalid request head), head_timeout (late request head), "
    "client_certificate (missing or invalid), "
    "connection_limit (each time a full worker finds waiting connections), descriptors (no free file descriptor), "
    "too_slow (slow client), failed (no whole response could be produced), slow_down (503; also counted in other metrics)",
    labels=("reason",),
    always=tuple((reason,) for reason in REASONS),
)
BYTES_RECEIVED = Family("bytes_received_total", "counter", "Bytes received in S3 request bodies")
BYTES_SENT = Family("bytes_sent_total", "counter", "Bytes sent in S3 response bodies")

# -- Counted separately ----------------------------------------------------------------------------------------------

S3_IN_FLIGHT = Family("s3_requests_in_flight", "gauge", "S3 requests in progress")
AUDIT_DROPPED = Family(
    name="audit_dropped_total",
    kind="counter",
    help="Records of the audit log that did not reach their destination, which is the file or a target",
    labels=("kind",),
    always=(("file",), ("target",)),
)
BROKEN_RESPONSES = Family(
    name="broken_responses_total",
    kind="counter",
    help="Responses that were not sent to their end, by cause: server (it could not read or verify the data) or client (it "
    "left, or read too slowly)",
    labels=("by",),
    always=(("server",), ("client",)),
)
OBJECT_SIZE = Family("object_size_bytes", "histogram", "Sizes of objects that were written", (), SIZE_BUCKETS_BYTES)
AUTH_STAGES = ("parse", "key", "canonical", "compare")
AUTH_DURATION = Family(
    name="auth_duration_seconds", kind="histogram",
    help=f"Duration of each stage of signature verification, sampled for one in {AUTH_SAMPLED_OF} parsed signatures",
    labels=("stage",), buckets=AUTH_BUCKETS_S, always=tuple((stage,) for stage in AUTH_STAGES),
)  # fmt: skip
AUTH_FAILURE_REASONS = ("unknown_key", "wrong_signature", "invalid_token", "expired", "wrong_time")
AUTH_FAILURES = Family(
    name="auth_failures_total", kind="counter", help="Requests that failed authentication, regardless of the response",
    labels=("reason",), always=tuple((reason,) for reason in AUTH_FAILURE_REASONS),
)  # fmt: skip
LIMITS = ("user", "address", "failures", "transfer_memory")
LIMITED_REQUESTS = Family(
    name="limited_requests_total",
    kind="counter",
    help="Requests that got SlowDown from a limit: requests per user, requests per address, failures per address or the "
    "memory for transfers",
    labels=("limit",),
    always=tuple((limit,) for limit in LIMITS),
)
IDENTITY_CHANGES = Family(
    "identity_changes_total", "counter", "Changes to users, groups, roles, policies and access keys, by outcome",
    ("action", "outcome"),
)  # fmt: skip
SQLITE_COMMIT = Family(
    "sqlite_commit_duration_seconds", "histogram", "Duration of each group commit, including its flush to disk", (),
    COMMIT_BUCKETS_S,
)  # fmt: skip
SQLITE_BATCH = Family("sqlite_commit_batch_size", "histogram", "Number of writes per commit", (), BATCH_BUCKETS)
SQLITE_BUSY = Family(
    "sqlite_busy_total", "counter", "Times SQLite was busy when the writer began a transaction or a checkpoint"
)
SQLITE_CHECKPOINT = Family(
    "sqlite_checkpoint_seconds", "histogram",
    "Duration of checkpoint steps: those concurrent with writers, and the final step under the write lock", (),
    DURATION_BUCKETS_S,
)  # fmt: skip
SQLITE_QUEUE = Family(
    "sqlite_writer_queue_depth", "gauge", "Writes waiting in the workers' queues, sampled 4 times a second"
)
BACKEND_REQUESTS = Family(
    "backend_requests_total", "counter", "Finished requests to storage backends; each attempt counts separately",
    ("backend", "op", "outcome"),
)  # fmt: skip
BACKEND_DURATION = Family(
    "backend_duration_seconds",
    "histogram",
    "Duration of requests to storage backends; each attempt counts separately",
    ("backend", "op"),
    BACKEND_BUCKETS_S,
)
BACKEND_RETRIES = Family(
    "backend_retries_total", "counter", "Requests to storage backends that failed and were retried", ("backend", "op")
)
BACKGROUND_RUNS = Family(
    name="background_runs_total", kind="counter", help="Finished runs of background tasks, by outcome (ok or failed)",
    labels=("task", "outcome"),
    always=(("sweep", "ok"), ("sweep", "failed"), ("lifecycle", "ok"), ("lifecycle", "failed")),
)  # fmt: skip
BACKGROUND_ACTIONS = Family(
    "background_actions_total",
    "counter",
    "Actions of background tasks, such as deletions",
    ("task", "action"),
    always=(("sweep", "garbage_spared"),),
)
BACKGROUND_LAST = Family(
    "background_last_run_timestamp_seconds",
    "gauge",
    "End of a background task's last successful run, in seconds since the epoch",
    ("task",),
)
BACKGROUND_DURATION = Family(
    "background_duration_seconds",
    "histogram",
    "Duration of a background task's runs, including pauses",
    ("task",),
    SWEEP_BUCKETS_S,
)
FEED_DELIVERED = Family("feed_delivered_total", "counter", "Changes that a consumer has handled", ("consumer",))
FEED_FAILURES = Family("feed_failures_total", "counter", "Failed attempts of a consumer", ("consumer",))
FEED_DROPPED = Family("feed_dropped_total", "counter", "Changes dropped from a consumer's backlog", ("consumer",))
FEED_LAG = Family(
    "feed_delivery_lag_seconds", "histogram", "Time from the commit of a batch's oldest change until its delivery",
    ("consumer",), (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 10.0, 60.0, 600.0, 3_600.0),
)  # fmt: skip
QUEUE_PUBLISHED = Family("queue_published_total", "counter", "Events that the queue's broker confirmed", ("type",))
QUEUE_PUBLISH_DURATION = Family(
    "queue_publish_duration_seconds", "histogram", "Time until the broker confirmed a batch", (), BACKEND_BUCKETS_S
)
QUEUE_ERRORS = Family(
    "queue_errors_total", "counter", "Failed attempts to publish: refused or unreachable", ("reason",)
)
QUEUE_SYNC_WAIT = Family(
    "queue_sync_wait_seconds", "histogram", "Time that responses were held for the broker's confirmation",
    ("outcome",), BACKEND_BUCKETS_S,
)  # fmt: skip
HUB_LAG = Family(
    "hub_lag_seconds",
    "gauge",
    "Largest delay of a worker's event loop in the last 15 to 30 seconds",
    ("worker",),
)
_FILTER = ("bucket", "filter")  # `filter` is the id of one of the bucket's metrics configurations
FILTER_REQUESTS = Family(
    "filter_requests_total", "counter", "Requests that a metrics configuration selects", (*_FILTER, "type", "status")
)
FILTER_RECEIVED = Family("filter_received_bytes_total", "counter", "Request body bytes, by filter", _FILTER)
FILTER_SENT = Family("filter_sent_bytes_total", "counter", "Response body bytes, by filter", _FILTER)
FILTER_FIRST_BYTE = Family(
    "filter_first_byte_seconds", "histogram", "Time until the response starts, by filter", _FILTER, DURATION_BUCKETS_S
)
FILTER_DURATION = Family("filter_duration_seconds", "histogram", _DURATION, _FILTER, DURATION_BUCKETS_S)
BUILD_INFO = Family("build_info", "gauge", "Always 1", ("version",))

FAMILIES = (
    HTTP_REQUESTS, HTTP_DURATION, HTTP_REQUEST_SIZE, HTTP_RESPONSE_SIZE,
    S3_OPERATIONS, S3_REQUESTS, S3_DURATION, S3_FIRST_BYTE, S3_IN_FLIGHT, S3_ERRORS, S3_REJECTED,
    BROKEN_RESPONSES, AUDIT_DROPPED,
    BYTES_RECEIVED, BYTES_SENT, OBJECT_SIZE, AUTH_DURATION, AUTH_FAILURES, LIMITED_REQUESTS, IDENTITY_CHANGES,
    SQLITE_COMMIT, SQLITE_BATCH, SQLITE_BUSY, SQLITE_CHECKPOINT, SQLITE_QUEUE,
    BACKEND_REQUESTS, BACKEND_DURATION, BACKEND_RETRIES,
    BACKGROUND_RUNS, BACKGROUND_ACTIONS, BACKGROUND_LAST, BACKGROUND_DURATION,
    FEED_DELIVERED, FEED_FAILURES, FEED_DROPPED, FEED_LAG,
    QUEUE_PUBLISHED, QUEUE_PUBLISH_DURATION, QUEUE_ERRORS, QUEUE_SYNC_WAIT,
    FILTER_REQUESTS, FILTER_RECEIVED, FILTER_SENT, FILTER_FIRST_BYTE, FILTER_DURATION,
    HUB_LAG, BUILD_INFO,
)  # fmt: skip
BY_NAME = {family.name: family for family in FAMILIES}
