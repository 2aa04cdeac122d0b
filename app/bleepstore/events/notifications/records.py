"""The JSON records of events, in AWS's format and in MinIO's.

Source: "Event message structure", AWS S3 user guide, and the messages that a MinIO server sends.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection
from typing import Any, Final
from urllib.parse import quote_plus

from bleepstore.core.feed.descriptions import attributes_crc
from bleepstore.core.store import Store
from bleepstore.domain.config.names import LIFECYCLE
from bleepstore.domain.config.notifications import covers
from bleepstore.domain.dates import exact_time, iso_date
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.events import MIRROR_MARK, Event, EventRule
from bleepstore.domain.names import HOST_ID, capitalised
from bleepstore.domain.types import NULL_VERSION, Version
from bleepstore.events.notifications import origin
from bleepstore.events.targets.base import Message

SERVER: Final = "s3.amazonaws.com"  # the principal and the address that AWS shows for its own actions

Record = dict[str, Any]
Permits = Callable[[str, Version], bool]  # whether the receiver may perform an action on a version

_MINIO_NAMES: Final = {
    "LifecycleExpiration:Delete": "ObjectRemoved:Delete",
    "LifecycleExpiration:DeleteMarkerCreated": "ObjectRemoved:DeleteMarkerCreated",
    "LifecycleTransition": "ObjectTransition:Complete",
    "ObjectRetention:Put": "ObjectCreated:PutRetention",
    "ObjectTagging:Delete": "ObjectCreated:DeleteTagging",
    "ObjectTagging:Put": "ObjectCreated:PutTagging",
}
_ONLY_MINIO: Final = {
    ("create_bucket", ""): "BucketCreated:*",
    ("delete_bucket", ""): "BucketRemoved:*",
    ("update_version", "legal_hold"): "ObjectCreated:PutLegalHold",
}
_VERSION_2_1: Final = ("ObjectCreated:", "ObjectRemoved:", "ObjectRestore:Post", "ObjectRestore:Completed")
_is_plain: Final = re.compile(r"[A-Za-z0-9_.~/-]*").fullmatch
_encode: Final = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


def name_among(event: Event, events: Collection[str], *, is_minio: bool) -> str:
    """Return the name under which `events` ask for this event, or "" if they do not. MinIO's name takes precedence."""
    name = event.name
    if is_minio:
        minio_name = _MINIO_NAMES.get(name, name) or _ONLY_MINIO.get((event.kind, event.subject), "")
        if covers(events, minio_name):
            return minio_name
    return name if covers(events, name) else ""


def message(store: Store, event: Event, epoch_s: int, name: str, rule: EventRule) -> Message:
    """Return what a target receives for an event. `name` is the result of `name_among`."""
    key = event.key if _is_plain(event.key) else quote_plus(event.key, safe="/")
    body: Record
    if rule.is_minio:
        record = minio_record(store, event, epoch_s, name, key.replace("/", "%2F"), rule.id)
        body = {"EventName": f"s3:{name}", "Key": f"{event.bucket}/{event.key}", "Records": [record]}
    else:
        body = {"Records": [_aws_record(store, event, epoch_s, name, key, rule.id)]}
    # One target can receive an event in both formats, and must not take the second message for a duplicate.
    message_id = f"{event.id}-minio" if rule.is_minio else event.id
    return Message(message_id, encoded(body), event.bucket, f"s3:{name}", event.key)


def test_event(bucket: str, request_id: str, now_ms: int) -> Message:
    body = {
        "Service": "Amazon S3", "Event": "s3:TestEvent", "Time": exact_time(now_ms), "Bucket": bucket,
        "RequestId": request_id, "HostId": HOST_ID,
    }  # fmt: skip
    return Message(f"test-{request_id}", encoded(body), bucket, "s3:TestEvent")


def encoded(body: Record) -> bytes:
    return _encode(body).encode()


def minio_record(
    store: Store, event: Event, epoch_s: int, name: str, key: str, rule_id: str, permits: Permits = lambda *_: True
) -> Record:
    """Return an event's record in MinIO's format, with as much of the object's metadata as `permits` allows."""
    record = _record(store, event, epoch_s, f"s3:{name}", key, rule_id)
    record["eventVersion"], record["eventSource"] = "2.0", "minio:s3"
    record["requestParameters"] |= {"principalId": record["userIdentity"]["principalId"], "region": store.region}
    record["source"] = {"host": event.source_ip, "port": "", "userAgent": event.user_agent}
    if store.feed.server is not None:
        record["responseElements"]["x-minio-origin-endpoint"] = origin.endpoint(store.feed.server)
    if not name.startswith("ObjectCreated:"):
        return record
    stored = record["s3"]["object"]
    if event.mirror_mark:
        # This outlives the version. Without it, a mirror would copy its own upload back over a newer object.
        stored["userMetadata"] = {_metadata_name(MIRROR_MARK): event.mirror_mark}
    if (version := _version(store, event)) is not None:
        stored |= {"size": version.size_bytes, "eTag": version.etag}
        if permits("s3:GetObject" if version.is_current else "s3:GetObjectVersion", version):
            metadata = _metadata(version, permits)
            stored |= {"contentType": metadata.get("content-type", ""), "userMetadata": metadata}
    return record


def _metadata(version: Version, permits: Permits) -> dict[str, str]:
    metadata = {header.lower(): value for header, value in version.attributes.headers}
    metadata |= {_metadata_name(name): value for name, value in version.attributes.user_metadata}
    if version.storage_class != "STANDARD":
        metadata["x-amz-storage-class"] = version.storage_class
    if (lock := version.lock) is not None:
        if lock.mode is not None and lock.until_ms is not None and permits("s3:GetObjectRetention", version):
            metadata["x-amz-object-lock-mode"] = lock.mode
            metadata["x-amz-object-lock-retain-until-date"] = iso_date(lock.until_ms)
        if lock.legal_hold is not None and permits("s3:GetObjectLegalHold", version):
            metadata["x-amz-object-lock-legal-hold"] = "ON" if lock.legal_hold else "OFF"
    return metadata


def _metadata_name(name: str) -> str:
    return capitalised(f"x-amz-meta-{name}")


def _aws_record(store: Store, event: Event, epoch_s: int, name: str, key: str, rule_id: str) -> Record:
    record = _record(store, event, epoch_s, name, key, rule_id)
    if not name.startswith(_VERSION_2_1):
        record["eventVersion"] = "2.3"
    if name == "LifecycleTransition" and (version := _version(store, event)):
        record["lifecycleEventData"] = {"transitionEventData": {"destinationStorageClass": version.storage_class}}
    elif name == "ObjectRestore:Completed" and (version := _version(store, event)) and version.attributes.restored:
        record["glacierEventData"] = {
            "restoreEventData": {
                "lifecycleRestorationExpiryTime": exact_time(version.attributes.restored.until_ms),
                "lifecycleRestoreStorageClass": version.storage_class,
            }
        }
    elif event.kind == "publish" and event.size_bytes is None and (version := _version(store, event)):
        record["s3"]["object"] |= {"size": version.size_bytes, "eTag": version.etag}
    return record


def _record(store: Store, event: Event, epoch_s: int, name: str, key: str, rule_id: str) -> Record:
    stored: Record = {"key": key}
    if event.size_bytes is not None:
        stored["size"], stored["eTag"] = event.size_bytes, event.etag
    if event.version_id not in ("", NULL_VERSION):
        stored["versionId"] = event.version_id
    stored["sequencer"] = f"{epoch_s:08X}{event.position:010X}"
    is_request = bool(event.request_id) and event.operation != LIFECYCLE
    return {
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": store.region or "us-east-1",
        "eventTime": exact_time(event.committed_ms),
        "eventName": name,
        "userIdentity": {"principalId": (event.principal or "Anonymous") if is_request else SERVER},
        "requestParameters": {"sourceIPAddress": event.source_ip if is_request else SERVER},
        "responseElements": {"x-amz-request-id": event.request_id or event.id[:16].upper(), "x-amz-id-2": HOST_ID},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": rule_id,
            "bucket": {
                "name": event.bucket,
                "ownerIdentity": {"principalId": event.owner_id},
                "arn": f"arn:aws:s3:::{event.bucket}",
            },
            "object": stored,
        },
    }


def _version(store: Store, event: Event) -> Version | None:
    """Return the version that the event is about, or None if it has since been deleted or overwritten."""
    try:
        found = store.metadata.look_up(event.bucket, event.key, event.version_id)
    except NoSuchBucket:
        return None
    version = found.version
    if version is None or version.is_delete_marker or event.owner_id not in ("", found.bucket.owner_id):
        return None
    if version.version_id == NULL_VERSION and event.attributes_crc not in (None, attributes_crc(version.attributes)):
        return None
    return version if event.etag in ("", version.etag) else None
