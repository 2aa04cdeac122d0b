"""Finds out what a visitor can do in a bucket, so that pages offer only that. Nothing here grants access.

A user with one prefix may list neither the buckets nor the folders above that prefix. Their policies name it, though.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.console import gateway
from bleepstore.console.access.anonymous import Anonymous
from bleepstore.console.context import may, might
from bleepstore.core import iterate, lookup
from bleepstore.core.buckets import object_lock
from bleepstore.core.hooks import GatewayRoot
from bleepstore.domain.config.names import READ_ONLY, TRASH
from bleepstore.domain.config.origins import State
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.policy.model import Statement
from bleepstore.domain.policy.patterns import Pattern
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.trash import trash_in
from bleepstore.domain.types import Bucket, ListQuery, Versioning
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.request import S3Request

if TYPE_CHECKING:
    from bleepstore.domain.config.forks import Fork

BUCKETS_MAX: Final = 1_000  # that are examined for the start page
FOLDERS_MAX: Final = 100  # in each bucket
CATALOG: Final = ".iceberg/"  # `iceberg.names.ROOT`, whose package must not be loaded for a bucket without tables

_SETTINGS: Final = (
    "s3:GetBucketVersioning", "s3:GetBucketPolicy", "s3:GetBucketCORS", "s3:GetBucketWebsite", "s3:DeleteBucket",
    "s3:GetLifecycleConfiguration", "s3:GetBucketNotification", "s3:GetReplicationConfiguration",
)  # fmt: skip


class Reach(NamedTuple):
    writes: bool
    deletes: bool
    restores: bool  # can copy an older version over the current one
    undeletes: bool
    configures: bool
    publishes: bool
    forks: bool
    fork: Fork | None  # None unless the bucket is a fork
    is_read_only: bool
    writes_through: bool  # to a writable origin, which has no renames, versions, locks, rules or quotas
    is_gateway_folder: bool  # DeleteBucket removes it
    origin_state: State | None  # None unless the bucket needs an origin
    is_outdated: bool  # scans of its origin fail
    has_object_lock: bool
    is_suspended: bool  # the bucket's versioning
    keeps_versions: bool | None  # None unless the visitor may delete here, which would reveal it
    has_trash: bool  # its trash is on, and the visitor may know that
    rewinds_by_trash: bool  # its trash is on, and the visitor may rewind or fork this folder with it
    trash_of: str | None  # None unless the bucket holds the trash of another
    might: Callable[[str], bool]  # whether an action may be allowed on any object, also by the bucket's policy
    sees_versions: bool  # the bucket has had versioning, and the visitor may list versions here
    search_prefix: str  # the widest folder around this one that the visitor may search
    folders: list[str]  # folders further down that the visitor can use, if they may not list this one
    anonymous: Anonymous


class Marks(NamedTuple):
    """What the list of buckets shows beside a name."""

    is_public: bool  # and the visitor may call GetBucketPolicyStatus
    admits_any_key: bool  # likewise
    is_read_only: bool
    origin_state: State | None
    fork: Fork | None


def in_folder(bucket: str, prefix: str) -> Reach:
    may_fork = may("admin:ForkBucket") and might("s3:CreateBucket")
    sees_trash, may_go_back = may("admin:ListTrash", "admin:SetTrash"), may_fork or may("admin:RewindBucket")

    def view(request: S3Request) -> Reach:
        found = request.bucket
        lists = _may(request, "s3:ListBucket", found, prefix)
        lists_versions = _may(request, "s3:ListBucketVersions", found, prefix)
        paths = set(_named_paths(request, found))
        named = _folders(request, found, paths)
        is_read_only, fork = _is_read_only(request, found), rules_of(found).fork
        root = request.store.features.get(GatewayRoot)
        is_private_fork = fork is not None and block_of(found.documents).blocks_public_policy

        def may_change(action: str) -> bool:
            return not is_read_only and _may_below(request, action, found, prefix, paths)

        def might_here(action: str) -> bool:
            return might(action) or access.might_permit(request.principal, action, found)

        writes, deletes = may_change("s3:PutObject"), may_change("s3:DeleteObject")
        restores = writes and might_here("s3:GetObjectVersion")  # the exact answer depends on each version's owner
        return Reach(
            writes=writes,
            deletes=deletes,
            restores=restores,
            undeletes=restores or may_change("s3:DeleteObjectVersion"),
            configures=any(_may(request, action, found) for action in _SETTINGS),
            publishes=not is_private_fork and _may(request, "s3:PutBucketPolicy", found),
            forks=may_fork and _origin_state(found) is None,
            fork=fork,
            is_read_only=is_read_only,
            writes_through=READ_ONLY in found.documents and not is_read_only,
            is_gateway_folder=root is not None and root.has(found),
            origin_state=_origin_state(found),
            is_outdated=_is_outdated(request, found),
            has_object_lock=object_lock.configuration(found) is not None,
            might=might_here,
            is_suspended=found.versioning is Versioning.SUSPENDED,
            keeps_versions=found.versioning is Versioning.ENABLED if deletes else None,
            sees_versions=bool(found.versioning.value) and lists_versions,
            has_trash=sees_trash and TRASH in found.documents,
            rewinds_by_trash=may_go_back and lists_versions and TRASH in found.documents,
            trash_of=record.bucket if (record := trash_in(found)) else None,
            search_prefix=next(
                (
                    each
                    for each in ("", *named)
                    if prefix.startswith(each)
                    and access.may_list(request.principal, found, each, PolicyContext(request))
                ),
                prefix,
            ),
            folders=[] if lists else [each for each in named if each.startswith(prefix) and each != prefix],
            anonymous=Anonymous(request, found),
        )

    return gateway.run("ConsolePermissions", "", gateway.target(bucket), view)


def in_catalog(bucket: str) -> list[str]:
    """Return the folder of the bucket's Iceberg catalogue, or else those of the namespaces that the visitor may list."""

    def view(request: S3Request) -> list[str]:
        if not _has_objects(request, CATALOG):
            return []
        if _may(request, "s3:ListBucket", request.bucket, CATALOG):
            return [CATALOG]
        paths = (each for each in _named_paths(request, request.bucket) if each.startswith(CATALOG))
        return [each for each in _folders(request, request.bucket, paths) if sees_objects(request, each)]

    return gateway.run("ConsolePermissions", "", gateway.target(bucket), view)


def sees_objects(request: S3Request, prefix: str) -> bool:
    """Return whether the visitor may list a prefix, and would find something there."""
    return _may(request, "s3:ListBucket", request.bucket, prefix) and _has_objects(request, prefix)


def marks_of(names: Iterable[str]) -> dict[str, Marks]:
    def view(request: S3Request) -> dict[str, Marks]:
        found = {}
        for name in paced(names):
            with suppress(NoSuchBucket):
                bucket = lookup.bucket(request.store, name)
                clients, may_know = Anonymous(request, bucket), _may(request, "s3:GetBucketPolicyStatus", bucket)
                found[name] = Marks(
                    may_know and clients.is_public,
                    may_know and bool(clients.bucket_acl),
                    _is_read_only(request, bucket),
                    _origin_state(bucket),
                    rules_of(bucket).fork,
                )
        return found

    return gateway.run("ConsolePermissions", "", "/", view)


def everywhere() -> list[tuple[str, str]]:
    """Return the (bucket, folder) pairs that policies grant to the visitor."""

    def view(request: S3Request) -> list[tuple[str, str]]:
        found: list[tuple[str, str]] = []
        for name in paced(islice(iterate.bucket_names(request.store.metadata), BUCKETS_MAX)):
            with suppress(NoSuchBucket):
                bucket = lookup.bucket(request.store, name)
                found += [(name, each) for each in _folders(request, bucket, _named_paths(request, bucket))]
        return found

    return gateway.run("ConsolePermissions", "", "/", view)


def _has_objects(request: S3Request, prefix: str) -> bool:
    query = ListQuery(request.bucket.name, prefix, limit=1, with_owners=False)
    return bool(request.store.metadata.list_current(query, brief=True).entries)


def _is_read_only(request: S3Request, bucket: Bucket) -> bool:
    return READ_ONLY in bucket.documents and lookup.write_through(request.store, bucket) is None


def _is_outdated(request: S3Request, bucket: Bucket) -> bool:
    if _origin_state(bucket) is not State.FOLLOWING:
        return False
    from bleepstore.origins import report

    return bool(report.of_bucket(request.store, bucket).scan_error)


def _origin_state(bucket: Bucket) -> State | None:
    attachment = rules_of(bucket).attachment
    return None if attachment is None else attachment.state


def _folders(request: S3Request, bucket: Bucket, paths: Iterable[str]) -> list[str]:
    """Return the folders that policies name and that the visitor may list or write to, in order."""
    named = sorted({path[: path.rfind("/") + 1] for path in paths})[:FOLDERS_MAX]
    return [
        each
        for each in paced(named)
        if _may(request, "s3:ListBucket", bucket, each) or _may(request, "s3:PutObject", bucket, key=f"{each}a")
    ]


def _named_paths(request: S3Request, bucket: Bucket) -> Iterator[str]:
    """Yield the literal beginning of each key pattern that a statement allows something on."""
    values = access.values_of(bucket, None, PolicyContext(request))
    for statement in paced(_statements(request, bucket)):
        for text in () if statement.denies or statement.resources.negated else statement.resources.texts:
            resource = Pattern(text, with_variables=True).expanded(values) or ""
            name, _, path = resource.removeprefix(S3_ARN).partition("/")
            # A wildcard alone does not reveal the names of buckets to a visitor who may not list them.
            if fnmatchcase(bucket.name, name) and (name == bucket.name or Pattern(path).head):
                yield Pattern(path).head


def _statements(request: S3Request, bucket: Bucket) -> Iterator[Statement]:
    identity = request.principal.member
    if isinstance(identity, IamIdentity):
        for policies in (identity.own_policies.policies or (), *identity.own_policies.limits):
            yield from (each for policy in policies for each in policy.statements)
    if (policy := access.bucket_policy(bucket)) is not None:
        yield from (
            each
            for each in policy.statements
            if not each.principals.everybody and each.principals.cover(request.principal)
        )


def _may_below(request: S3Request, action: str, bucket: Bucket, prefix: str, paths: Iterable[str]) -> bool:
    """Return whether the action may be allowed on some object in a folder. A policy can allow only certain names."""
    is_partly_named = any(path.startswith(prefix) and "/" not in path[len(prefix) :] for path in paths if path)
    return _may(request, action, bucket, key=f"{prefix}a") or (
        is_partly_named and access.might_permit(request.principal, action, bucket)
    )


def _may(request: S3Request, action: str, bucket: Bucket, prefix: str | None = None, key: str | None = None) -> bool:
    listing = {} if prefix is None else {"s3:prefix": (prefix,), "s3:delimiter": ("/",)}
    context = access.ContextOverride(PolicyContext(request), listing)
    return not request.enforces_access or access.permits(request.principal, action, bucket, None, key, context)
