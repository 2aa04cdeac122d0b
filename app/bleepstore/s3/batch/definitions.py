"""Reads what a job does: the Operation, the Manifest or ManifestGenerator, and the Report of CreateJob."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from bleepstore.core.store import Store
from bleepstore.domain.batch import BadJobRequest, Job, Location, Manifest, Report, Selection
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.names import as_folder, is_version_id
from bleepstore.jobs.batch import reports
from bleepstore.s3.batch import elements, operations
from bleepstore.s3.batch.elements import bucket_of, choice, flag, members, need, only, optional
from bleepstore.s3.parsing.headers import STORAGE_CLASSES
from bleepstore.s3.xml.tree import Element, parse

PARTS: Final = ("Operation", "Manifest", "ManifestGenerator", "Report")
REPORT_PREFIX_MAX_BYTES: Final = 512

_CSV: Final = "S3BatchOperations_CSV_20180820"
_INVENTORY: Final = "S3InventoryReport_CSV_20161130"
_OBJECT_ARN = re.compile(r"arn:[^:]+:s3:::([a-z0-9.-]{3,63})/(.+)", re.DOTALL)
_ETAG = re.compile(r'"?([0-9A-Za-z-]{1,100})"?')
_FILTERS: Final = (
    "EligibleForReplication", "ObjectReplicationStatuses", "CreatedAfter", "CreatedBefore", "KeyNameConstraint",
    "ObjectSizeGreaterThanBytes", "ObjectSizeLessThanBytes", "MatchAnyStorageClass",
)  # fmt: skip


class Definition(NamedTuple):
    operation: str
    template: operations.Template
    source: Manifest | Selection
    report: Report | None


def read(request: Element, store: Store) -> Definition:
    """Raises: BadJobRequest, S3NotImplemented, and the errors that the operation's own request would get."""
    operation, template = operations.read(need(request, "Operation"), store)
    manifest, generator = request.child("Manifest"), request.child("ManifestGenerator")
    if (manifest is None) == (generator is None):
        raise BadJobRequest("A job needs either Manifest or ManifestGenerator.")
    source = _selection(need(request, "ManifestGenerator"), store) if manifest is None else _manifest(manifest)
    return Definition(operation, template, source, _report(need(request, "Report")))


def of_job(job: Job, store: Store) -> Definition:
    document = f"<Job>{job.document}</Job>".encode()
    return read(parse(document, "Job", len(document)), store)


def _manifest(given: Element) -> Manifest:
    spec = only(need(only(given, "Spec", "Location"), "Spec"), "Format", "Fields")
    is_inventory = choice(need(spec, "Format"), (_CSV, _INVENTORY)) == _INVENTORY
    fields = tuple(choice(each, ("Bucket", "Key", "VersionId", "Ignore")) for each in members(spec, "Fields"))
    if fields and is_inventory:
        raise BadJobRequest("An inventory names its own columns. Omit Fields.")
    if fields and (fields.count("Bucket") != 1 or fields.count("Key") != 1 or fields.count("VersionId") > 1):
        raise BadJobRequest("Fields must name Bucket and Key once, and VersionId at most once.")
    return Manifest(_location(need(given, "Location")), is_inventory, fields)


def _location(given: Element) -> Location:
    arn = _OBJECT_ARN.fullmatch(need(only(given, "ObjectArn", "ObjectVersionId", "ETag"), "ObjectArn").text)
    if arn is None:
        raise BadJobRequest("ObjectArn must be the ARN of an object, which is arn:aws:s3:::BUCKET/KEY.")
    etag, version_id = _ETAG.fullmatch(need(given, "ETag").text.strip()), given.word("ObjectVersionId")
    if etag is None:
        raise BadJobRequest("ETag must be the ETag of the manifest, as HeadObject returns it.")
    if version_id is not None and not is_version_id(version_id):
        raise BadJobRequest("ObjectVersionId is not a version id.")
    return Location(arn[1], arn[2], version_id, etag[1])


def _selection(generator: Element, store: Store) -> Selection:
    given = need(only(generator, "S3JobManifestGenerator"), "S3JobManifestGenerator")
    if flag(given, "EnableManifestOutput"):
        raise S3NotImplemented("EnableManifestOutput is not implemented. The completion report lists the objects.")
    only(given, "SourceBucket", "ExpectedBucketOwner", "EnableManifestOutput", "Filter")
    filters = only(optional(given, "Filter"), *_FILTERS)
    names = only(optional(filters, "KeyNameConstraint"), "MatchAnyPrefix", "MatchAnySuffix", "MatchAnySubstring")
    classes, statuses = sorted({*STORAGE_CLASSES, *store.own_classes}), ("NONE", "FAILED", "COMPLETED", "REPLICA")
    return Selection(
        bucket=bucket_of(need(given, "SourceBucket")),
        expected_owner=given.word("ExpectedBucketOwner"),
        prefixes=tuple(each.text for each in members(names, "MatchAnyPrefix")),
        suffixes=tuple(each.text for each in members(names, "MatchAnySuffix")),
        substrings=tuple(each.text for each in members(names, "MatchAnySubstring")),
        storage_classes=tuple(choice(each, classes) for each in members(filters, "MatchAnyStorageClass")),
        replication_statuses=tuple(choice(each, statuses) for each in members(filters, "ObjectReplicationStatuses")),
        only_replicable=flag(filters, "EligibleForReplication"),
        created_after_s=elements.date_s(filters, "CreatedAfter"),
        created_before_s=elements.date_s(filters, "CreatedBefore"),
        larger_than_bytes=_size(filters, "ObjectSizeGreaterThanBytes"),
        smaller_than_bytes=_size(filters, "ObjectSizeLessThanBytes"),
    )


def _size(filters: Element, name: str) -> int | None:
    value = filters.word(name)
    return None if value is None else elements.number(name, value)


def _report(given: Element) -> Report | None:
    need(only(given, "Enabled", "Bucket", "Prefix", "Format", "ReportScope", "ExpectedBucketOwner"), "Enabled")
    if not flag(given, "Enabled"):
        return None
    if (named := given.child("Format")) is not None:
        choice(named, (reports.FORMAT,))
    scope, prefix = given.child("ReportScope"), optional(given, "Prefix").text
    if len(prefix.encode()) > REPORT_PREFIX_MAX_BYTES:
        raise BadJobRequest(f"The report's Prefix has more than {REPORT_PREFIX_MAX_BYTES} bytes.")
    only_failures = scope is not None and choice(scope, ("AllTasks", "FailedTasksOnly")) == "FailedTasksOnly"
    bucket = bucket_of(need(given, "Bucket"))
    return Report(bucket, as_folder(prefix), only_failures, given.word("ExpectedBucketOwner"))
