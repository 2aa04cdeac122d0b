"""The bodies of the views in `views/buckets/replication.py`, imported when a client first uses replication."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from bleepstore.auth.authz import admin_actions
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.core.replication_progress import Counts, Depth, Scan
from bleepstore.domain.config.replication import Rule
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import AccessDenied, InvalidStorageClass, S3NotImplemented
from bleepstore.domain.types import Bucket
from bleepstore.replication import config, status
from bleepstore.replication.status import Status
from bleepstore.s3.access import policy_context
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.headers import STORAGE_CLASSES
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.xml import replication as xml


def get_rules(request: S3Request) -> S3Response:
    return xml_response(xml.replication_configuration(config.configuration(request.bucket)))


def put_rules(request: S3Request) -> S3Response:
    new = xml.read_replication(read_all(request.payload, xml.REPLICATION_MAX_BYTES))
    config.put_configuration(request.store, request.bucket, new, partial(_permit_local, request))
    return S3Response(200)


def delete_rules(request: S3Request) -> S3Response:
    config.delete_configuration(request.store, request.bucket)
    # minio-go, and therefore mc, takes AWS's 204 for an error.
    return S3Response(200 if "minio-go/" in (request.headers.get("user-agent") or "") else 204)


def _permit_local(request: S3Request, destination: Bucket, rule: Rule) -> None:
    """Check a rule whose destination is a bucket of this store. Raises: AccessDenied, InvalidStorageClass.

    Replication reads and writes regardless of policies. Only a caller whom no policy restricts, or an administrator
    who could register the bucket as a remote target anyway, may therefore choose it.
    """
    caller, identity = request.principal, request.principal.member
    values = partial(policy_context.value, request, version=None)
    if not request.enforces_access:
        is_allowed = True
    elif identity is None:
        is_allowed = caller.is_root or caller.id == request.bucket.owner_id == destination.owner_id
    else:
        is_allowed = (
            isinstance(identity, IamIdentity)
            and identity.account.is_root
            and admin_actions.allow(identity.own_policies, "admin:SetBucketTarget", values)
        )
    if not is_allowed:
        raise AccessDenied("To replicate to a bucket of this server, own both buckets or have admin:SetBucketTarget.")
    storage_class = rule.destination.storage_class
    if storage_class and storage_class not in STORAGE_CLASSES and storage_class not in request.store.own_classes:
        raise InvalidStorageClass(StorageClassRequested=storage_class)


# -- For `mc replicate`. The field names are those that minio-go reads. ---------------------------------------------


def metrics(request: S3Request) -> S3Response:
    config.configuration(request.bucket)
    found = status.of_bucket(request.store, request.bucket)
    total = _statistics(found)
    node = {"nodeName": request.headers.get("host"), "queueStats": total["queued"]}
    statistics = {**total, "Stats": {each.arn: _statistics([each]) for each in found}}
    # Version 1 of this operation has the statistics at the top level.
    first_version = {} if request.query.get("replication-metrics") == "2" else statistics
    return _json({**first_version, "currStats": statistics, "queueStats": {"nodes": [node]}})


def start_resync(request: S3Request) -> S3Response:
    if request.query.get("older-than") not in (None, "", "0s"):
        raise S3NotImplemented(
            "The parameter older-than is not implemented. Without it, a resync compares all versions."
        )
    started = status.resync(request.store, request.bucket, request.query.get("arn") or "")
    return _json({"target": [_resync(request, arn, scan) for arn, scan in started.items()]})


def resync_status(request: S3Request) -> S3Response:
    config.configuration(request.bucket)
    wanted = request.query.get("arn")
    scans = {each.arn: each.progress.scan for each in status.of_bucket(request.store, request.bucket)}
    shown = [
        _resync(request, arn, scan)
        for arn, scan in scans.items()
        if scan is not None and scan.depth is Depth.RESYNC and wanted in (None, "", arn)
    ]
    return _json({"target": shown})


def _statistics(destinations: list[Status]) -> dict[str, Any]:
    counts = Counts()
    for each in destinations:
        counts = counts.plus(each.progress.counts)
    objects = sum(each.lag.objects for each in destinations)
    size_bytes = sum(each.lag.size_bytes for each in destinations)
    return {
        "replicationCount": counts.replicated,
        "completedReplicationSize": counts.replicated_bytes,
        "failed": {"totals": {"count": counts.failed, "bytes": counts.failed_bytes}},
        "pendingReplicationCount": objects,
        "pendingReplicationSize": size_bytes,
        "queued": {"curr": {"count": objects, "bytes": size_bytes}},
    }


def _resync(request: S3Request, arn: str, scan: Scan) -> dict[str, Any]:
    ended = "Failed" if scan.counts.failed else "Completed"
    return {
        "arn": arn,
        "resetid": scan.id,
        "startTime": iso_date(scan.started_ms),
        "endTime": iso_date(scan.ended_ms or request.store.now_ms()),
        "resyncStatus": "Ongoing" if scan.ended_ms is None else ended,
        "replicationCount": scan.counts.replicated,
        "completedReplicationSize": scan.counts.replicated_bytes,
        "failedReplicationCount": scan.counts.failed,
        "failedReplicationSize": scan.counts.failed_bytes,
        "bucket": request.bucket.name,
    }


def _json(document: object) -> S3Response:
    return S3Response(200, [("Content-Type", "application/json")], json.dumps(document).encode())
