"""BleepStore's metrics under MinIO's version 2 names, for dashboards and alerts written for MinIO.

Only metrics with the same meaning are included, so there are none for MinIO's healing or its scanner. In
MinIO's format, a distribution is a gauge with an `le` label, and the `api` label is the request's operation.

Source: "Metrics version 2", MinIO documentation.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from prometheus_client import Metric
    from prometheus_client.registry import Collector

Labels = Mapping[str, str]

# MinIO's operation names. An operation that is not listed uses its S3 name in lower case.
_APIS: Final = {
    "CompleteMultipartUpload": "completemultipartupload",
    "CreateBucket": "putbucket",
    "CreateMultipartUpload": "newmultipartupload",
    "DeleteObjects": "deletemultipleobjects",
    "ListObjects": "listobjectsv1",
    "ListParts": "listobjectparts",
    "UploadPart": "putobjectpart",
    "UploadPartCopy": "copyobjectpart",
}
_ONLY_SET: Final = {"pool": "0", "set": "0"}  # our sets share their disks, so the whole pool counts as one


class MinioCollector:
    """Builds one of MinIO's metrics pages (cluster, node or bucket) from the output of BleepStore's collectors.

    `server` is the value of the `server` label.
    """

    def __init__(self, page: str, collectors: Sequence[Collector], server: str) -> None:
        self._pages: dict[str, Sequence[Callable[[_Samples], Iterator[Metric]]]] = {
            "cluster": (_cluster, _requests, _software),
            "node": (_node, _requests, _software),
            "bucket": (_buckets,),
        }
        self._page = page
        self._collectors = collectors
        self._server = server

    def collect(self) -> Iterator[Metric]:
        ours = _Samples(metric for collector in self._collectors for metric in collector.collect())
        for make in self._pages[self._page]:
            for metric in make(ours):
                for index, sample in enumerate(metric.samples):
                    metric.samples[index] = sample._replace(labels={**sample.labels, "server": self._server})
                yield metric


class _Samples:
    """BleepStore's own samples, indexed by name without the `bleepstore_` prefix."""

    def __init__(self, metrics: Iterable[Metric]) -> None:
        self._samples: dict[str, list[tuple[Labels, float]]] = defaultdict(list)
        for metric in metrics:
            for sample in metric.samples:
                self._samples[sample.name.removeprefix("bleepstore_")].append((sample.labels, sample.value))

    def all(self, name: str) -> list[tuple[Labels, float]]:
        return self._samples.get(name, [])

    def total(self, name: str, **labels: str) -> float | None:
        """Return the sum of the samples that have these labels, or None if there are none."""
        found = [value for each, value in self.all(name) if labels.items() <= each.items()]
        return sum(found) if found else None


# -- Pages -------------------------------------------------------------------------------------------------------


def _cluster(ours: _Samples) -> Iterator[Metric]:
    usable_share = (ours.total("erasure_fragments", kind="data") or 1) / (ours.total("erasure_fragments") or 1)
    for what, text, share in (("raw", "Capacity", 1.0), ("usable", "Usable capacity", usable_share)):
        for part, series, suffix in (("total", "disk_size_bytes", ""), ("free", "disk_free_bytes", " that is free")):
            raw = ours.total(f"erasure_{series}") if ours.all("erasure_disks") else ours.total(series, disk="storage")
            yield from _gauge(f"cluster_capacity_{what}_{part}_bytes", text + suffix, raw and raw * share)
    yield from _gauge("cluster_usage_object_total", "Objects", ours.total("objects_total"))
    yield from _gauge("cluster_usage_total_bytes", "Bytes of all objects", ours.total("bucket_bytes"))
    for name in ("cluster_bucket_total", "cluster_buckets_total"):  # MinIO's actual name, and the documented one
        yield from _gauge(name, "Buckets", ours.total("buckets_total"))
    online = ours.total("cluster_nodes", state="up")
    yield from _gauge("cluster_nodes_online_total", "Online servers", 1 if online is None else online)
    yield from _gauge("cluster_nodes_offline_total", "Offline servers", ours.total("cluster_nodes", state="down") or 0)
    if (drives := ours.total("erasure_disks")) is not None:
        answering = len(ours.all("erasure_disk_size_bytes"))
        yield from _gauge("cluster_drive_total", "Drives", drives)
        yield from _gauge("cluster_drive_online_total", "Online drives", answering)
        yield from _gauge("cluster_drive_offline_total", "Offline drives", drives - answering)
    if (available := ours.total("cluster_available")) is not None:
        yield from _gauge("cluster_health_status", "1 if reads and writes have their quorum", available)
        for name, text, value in (
            ("status", "1 if reads and writes have their quorum", available),
            ("online_drives", "Online drives", len(ours.all("erasure_disk_size_bytes"))),
        ):
            yield from _labelled(f"cluster_health_erasure_set_{name}", text, [(_ONLY_SET, value)], ("pool", "set"))


def _node(ours: _Samples) -> Iterator[Metric]:
    began_s = ours.total("process_start_time_seconds")
    yield from _gauge("node_process_starttime_seconds", "Start time of the server", began_s)
    yield from _gauge(
        "node_process_uptime_seconds",
        "How long the server has been running",
        None if began_s is None else time.time() - began_s,
    )
    yield from _gauge(
        "node_process_resident_memory_bytes", "Memory of all workers", ours.total("process_resident_memory_bytes")
    )
    yield from _gauge("node_file_descriptor_open_total", "Open files of all workers", ours.total("process_open_fds"))
    yield from _counter(
        "node_process_cpu_total_seconds", "CPU time of all workers", ours.all("process_cpu_seconds_total"), ()
    )
    sizes, free = _by("disk", ours.all("disk_size_bytes")), _by("disk", ours.all("disk_free_bytes"))
    yield from _per("node_drive_total_bytes", "Size of a disk", "drive", sizes)
    yield from _per("node_drive_free_bytes", "Free bytes of a disk", "drive", free)
    yield from _per(
        "node_drive_used_bytes", "Used bytes of a disk", "drive", {name: sizes[name] - free[name] for name in sizes}
    )
    yield from _per("node_drive_free_inodes", "Free inodes of a disk", "drive", _by("disk", ours.all("inodes_free")))


def _requests(ours: _Samples) -> Iterator[Metric]:
    finished = [(_with_api(labels), value) for labels, value in ours.all("s3_operations_total")]
    yield from _counter("s3_requests_total", "S3 requests", finished, ("api",))
    for name, text, first in (
        ("s3_requests_errors_total", "S3 requests that failed with an error", "45"),
        ("s3_requests_4xx_errors_total", "S3 requests that failed with a client error", "4"),
        ("s3_requests_5xx_errors_total", "S3 requests that failed with a server error", "5"),
    ):
        yield from _counter(name, text, _only("status", first, finished), ("api",))
    yield from _gauge("s3_requests_inflight_total", "S3 requests in progress", ours.total("s3_requests_in_flight"))
    yield from _counter(
        "s3_traffic_received_bytes", "Bytes received in S3 request bodies", ours.all("bytes_received_total"), ()
    )
    yield from _counter("s3_traffic_sent_bytes", "Bytes sent in S3 response bodies", ours.all("bytes_sent_total"), ())
    buckets = [(_with_api(labels), value) for labels, value in ours.all("s3_time_to_first_byte_seconds_bucket")]
    for name in (
        "s3_requests_ttfb_seconds_distribution",
        "s3_ttfb_seconds_distribution",
    ):  # the current name and the older one
        yield from _labelled(name, "Cumulative distribution of the time to first byte", buckets, ("api", "le"))


def _software(ours: _Samples) -> Iterator[Metric]:
    yield from _labelled("software_version_info", "This program's version", ours.all("build_info"), ("version",))


def _buckets(ours: _Samples) -> Iterator[Metric]:
    yield from _labelled("bucket_usage_object_total", "Objects", ours.all("bucket_objects"), ("bucket",))
    yield from _labelled("bucket_usage_total_bytes", "Bytes of all versions", ours.all("bucket_bytes"), ("bucket",))
    yield from _labelled("bucket_quota_total_bytes", "Quota of the bucket", ours.all("bucket_quota_bytes"), ("bucket",))
    finished = [(_with_api(labels), value) for labels, value in ours.all("s3_requests_total") if labels["bucket"]]
    yield from _counter("bucket_requests_total", "S3 requests on a bucket", finished, ("bucket", "api"))
    for first in "45":
        failed = [each for each in finished if each[0]["code"].startswith(first)]
        yield from _counter(
            f"bucket_requests_{first}xx_errors_total",
            f"S3 requests on a bucket that failed with a {first}xx status",
            failed,
            ("bucket", "api"),
        )


# -- Families ----------------------------------------------------------------------------------------------------


def _with_api(labels: Labels) -> Labels:
    operation = labels["operation"]
    return {**labels, "api": _APIS.get(operation, operation.lower())}


def _only(label: str, first: str, samples: Iterable[tuple[Labels, float]]) -> list[tuple[Labels, float]]:
    """Keep the values of the samples in the given HTTP status classes, and set all other values to 0.

    `label` is the name of the label that holds the status. `first` lists the first digits of the statuses to keep, for
    example "45" for 4xx and 5xx.

    Samples are zeroed rather than dropped, so that an operation that has never failed reports 0 errors instead of no
    data.
    """
    return [(labels, value if labels[label][:1] in first else 0.0) for labels, value in samples]


def _by(label: str, samples: Iterable[tuple[Labels, float]]) -> dict[str, float]:
    return {labels[label]: value for labels, value in samples}


def _gauge(name: str, text: str, value: float | None) -> Iterator[Metric]:
    return _labelled(name, text, [] if value is None else [({}, value)], ())


def _per(name: str, text: str, label: str, values: Mapping[str, float]) -> Iterator[Metric]:
    return _labelled(name, text, [({label: key}, value) for key, value in values.items()], (label,))


def _counter(
    name: str, text: str, samples: Iterable[tuple[Labels, float]], labels: tuple[str, ...]
) -> Iterator[Metric]:
    return _labelled(name, text, samples, labels, "counter")


def _labelled(
    name: str, text: str, samples: Iterable[tuple[Labels, float]], labels: tuple[str, ...], kind: str = "gauge"
) -> Iterator[Metric]:
    """Yield one metric that has only the given `labels`. Samples that differ only in other labels are summed.

    The samples get exactly the name `name`. No `_total` suffix is added, because some of MinIO's counters do not have
    one.
    """
    from prometheus_client import Metric

    sums: dict[tuple[str, ...], float] = defaultdict(float)
    for given, value in samples:
        sums[tuple(given[label] for label in labels)] += value
    if not sums:
        return
    is_counter = kind == "counter" and name.endswith("_total")  # prometheus_client requires this suffix on counters
    kind = "counter" if is_counter else "gauge" if kind == "gauge" else "unknown"
    metric = Metric(f"minio_{name.removesuffix('_total') if is_counter else name}", text, kind)
    for values, amount in sums.items():
        metric.add_sample(f"minio_{name}", dict(zip(labels, values, strict=True)), amount)
    yield metric
