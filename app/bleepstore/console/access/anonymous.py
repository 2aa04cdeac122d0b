"""Works out what a client without a key can do in a bucket. Every page that calls something public asks this module.

The visitor's own request says nothing about such a client, which may have any address and send any header. A right that
depends on those is therefore `Exposure.SOME`, whether or not the visitor's browser would get it.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final, NamedTuple

from bleepstore.auth.authz import resource as access
from bleepstore.console import gateway
from bleepstore.console.errors import attempt
from bleepstore.console.objects import listing
from bleepstore.console.objects.address import Address
from bleepstore.console.pacing import giving_way
from bleepstore.core import iterate, lookup
from bleepstore.core.buckets import crud
from bleepstore.core.objects import versions
from bleepstore.core.store import Store
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.names import KEY_MAX_BYTES
from bleepstore.domain.policy.actions import ON_BUCKETS, ON_OBJECTS
from bleepstore.domain.policy.condition_keys import EXISTING_TAG, REQUEST_TAG
from bleepstore.domain.policy.globs import Glob
from bleepstore.domain.policy.model import Statement
from bleepstore.domain.policy.patterns import Pattern, Values, no_values
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.domain.types import Bucket, Version, VersionQuery
from bleepstore.runtime import paced
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.request import S3Request

DOWNLOAD: Final = "s3:GetObject"
DOWNLOAD_VERSION: Final = "s3:GetObjectVersion"
LISTINGS: Final = ("s3:ListBucket", "s3:ListBucketVersions")
LOCATION: Final = "s3:GetBucketLocation"  # reveals nothing, and MinIO's client grants it with every folder
ACLS_EXAMINED_MAX: Final = 10_000

# The beginnings of the condition keys whose values differ from client to client.
_CLIENT_KEYS: Final = (
    "aws:sourceip", "aws:referer", "aws:useragent", "aws:securetransport", "s3:tlsversion", "s3:x-amz-", "s3:if-",
    "s3:versionid", "s3:delimiter", "s3:max-keys", "s3:object-lock-", "s3:requestobjecttagkeys", REQUEST_TAG,
)  # fmt: skip
_UP_TO_WILDCARD: Final = re.compile(r"(?:\$\{[^{}]+\}|[^*?])*+")


class Exposure(enum.IntEnum):
    NONE = 0
    SOME = 1  # only some objects, or only clients that meet a condition
    ALL = 2


class Anonymous:
    """The rights of anonymous clients in one bucket, as it was when this was created."""

    def __init__(self, request: S3Request, bucket: Bucket) -> None:
        self._request, self._bucket = replace(request, principal=ANONYMOUS, is_signed=False), bucket
        self._policy, self._context = access.bucket_policy(bucket), _AnyClient(self._request)
        self._rules: dict[str, list[_Rule]] = {}
        self.needs_no_key = not request.enforces_access

    def with_policy(self, text: str) -> Anonymous:
        documents = {**self._bucket.documents, access.POLICY_DOCUMENT: text}
        return Anonymous(self._request, replace(self._bucket, documents=documents))

    @property
    def obstacle(self) -> str:
        """The setting that keeps all anonymous clients out whatever the policy grants, or ""."""
        documents = self._bucket.documents
        if self.needs_no_key:
            return ""
        if self._policy is not None and self._policy.is_public and block_of(documents).restricts_public_buckets:
            return "RestrictPublicBuckets in the bucket's public access block"
        return "the bucket's setting Requester Pays" if access.REQUEST_PAYMENT_DOCUMENT in documents else ""

    @property
    def obeys_acls(self) -> bool:
        bucket = self._bucket
        return not (self.obstacle or access.is_enforced(bucket) or block_of(bucket.documents).ignores_public_acls)

    @property
    def bucket_acl(self) -> Exposure:
        """SOME means that the ACL admits everyone who has a key."""
        acl = crud.effective_acl(self._bucket)
        if not (self.obeys_acls and acl.is_public):
            return Exposure.NONE
        return Exposure.ALL if any(acl.allows(ANONYMOUS.id, each.permission) for each in acl.grants) else Exposure.SOME

    @property
    def is_public(self) -> bool:
        """Whether the bucket's ACL or a public statement has any effect. The ACLs of objects do not count."""
        if self.needs_no_key or self.bucket_acl is Exposure.ALL:
            return True
        statements = [each for each in (self._policy.statements if self._policy else ()) if each.is_public]
        actions = (DOWNLOAD, *ON_OBJECTS, *ON_BUCKETS - {LOCATION}) if statements else ()
        return any(
            any(each.actions.holds(action.lower()) for each in statements) and self.may(action, "")
            for action in paced(actions)
        )

    def of(self, version: Version, action: str = DOWNLOAD) -> Exposure:
        """Return which clients can download a version."""
        bucket, key = self._bucket, version.key
        if self.needs_no_key:
            return Exposure.ALL
        if not access.permits(ANONYMOUS, action, bucket, version, key, self._context):
            return Exposure.NONE
        values = access.values_of(bucket, version, self._context, on_object=True)
        found = [
            each
            for each in self._statements(action, values, _CLIENT_KEYS)
            if each.resources.asked_by(values)(f"{bucket.name}/{key}")
        ]
        is_certain = any(not each.asks(_CLIENT_KEYS) for each in found) or self._by_acl(action, version)
        return Exposure.ALL if is_certain and not any(each.denies for each in found) else Exposure.SOME

    def below(self, prefix: str, action: str = DOWNLOAD) -> Exposure:
        """Return for which keys with this prefix an action is allowed. The ACLs of objects do not count."""
        if self.needs_no_key:
            return Exposure.ALL
        rules, path = self._rules_for(action), f"{self._bucket.name}/{prefix}"
        denials, grants = [each for each in rules if each.denies], [each for each in rules if not each.denies]
        by_acl = self._by_acl(action, None)
        places = [path] if by_acl else (place for each in grants for place in each.places(path))
        if self.obstacle or all(any(each.is_certain(place) for each in denials) for place in paced(places)):
            return Exposure.NONE
        is_certain = by_acl or any(each.is_certain(path) for each in grants)
        return Exposure.ALL if is_certain and not self.is_denied_below(prefix, action) else Exposure.SOME

    def downloads(self, version: Version) -> Exposure:
        """Like `of`, for a current version, which a client can also ask for by its id."""
        return self.of(version) or min(self.of(version, DOWNLOAD_VERSION), Exposure.SOME)

    def downloads_below(self, prefix: str) -> Exposure:
        return self.below(prefix) or min(self.below(prefix, DOWNLOAD_VERSION), Exposure.SOME)

    def is_denied_below(self, prefix: str, action: str = DOWNLOAD) -> bool:
        """Return whether a Deny may apply to a key with this prefix."""
        return any(each.denies and each.places(f"{self._bucket.name}/{prefix}") for each in self._rules_for(action))

    def may(self, action: str, prefix: str) -> bool:
        """Return whether some client may do this to a key with the prefix or, for a bucket's action, send that prefix."""
        if action in ON_OBJECTS:
            return bool(self.below(prefix, action))
        return self._permits_on_bucket(action, prefix or None)

    def lists(self, prefix: str) -> bool:
        """Return whether a listing shows the keys with this prefix. A listing with a shorter prefix does so too."""
        ends = range(min(len(prefix), KEY_MAX_BYTES) + 1)
        shorter: list[str | None] = [prefix[:end] for end in ends] if prefix else [None]
        return any(self._permits_on_bucket(action, each) for each in paced(shorter) for action in LISTINGS)

    def _permits_on_bucket(self, action: str, prefix: str | None) -> bool:
        """Without a prefix, the client may choose any."""
        late = (*_CLIENT_KEYS, "s3:prefix") if prefix is None else _CLIENT_KEYS
        context = _AnyClient(self._request, late, prefix or "")
        return self.needs_no_key or access.permits(ANONYMOUS, action, self._bucket, context=context)

    def _by_acl(self, action: str, version: Version | None) -> bool:
        return access.permits(ANONYMOUS, action, access.without_policy(self._bucket), version)

    def _statements(self, action: str, values: Values, varying: tuple[str, ...]) -> Iterator[Statement]:
        """Yield the statements that apply for some values of the `varying` condition keys."""
        for each in self._policy.naming(action) if self._policy else ():
            if each.covers(ANONYMOUS) and all(it.asks(varying) or it.holds(values) for it in each.conditions):
                yield each

    def _rules_for(self, action: str) -> list[_Rule]:
        if action not in self._rules:
            values = access.values_of(self._bucket, None, self._context, on_object=True)
            varying = (*_CLIENT_KEYS, EXISTING_TAG)
            self._rules[action] = [
                _Rule(each.denies, each.asks(varying), each.resources.negated, list(_resources(each, values)))
                for each in self._statements(action, values, varying)
            ]
        return self._rules[action]


def in_bucket(bucket: str) -> Anonymous:
    return gateway.run("ConsolePermissions", "", gateway.target(bucket), lambda it: Anonymous(it, it.bucket))


def of_object(address: Address) -> Exposure:
    def view(request: S3Request) -> Exposure:
        found = lookup.version(request.store, *address)
        if found.version is None or found.version.is_delete_marker:
            return Exposure.NONE
        anonymous = Anonymous(request, found.bucket)
        return anonymous.of(found.version, DOWNLOAD_VERSION) if address.version else anonymous.downloads(found.version)

    return gateway.run("ConsolePermissions", "", gateway.target(address.bucket), view)


def of_rows(bucket: str, keys: Sequence[str]) -> dict[str, Exposure]:
    """Return the exposure of the objects and folders that the visitor has listed."""

    def view(request: S3Request) -> dict[str, Exposure]:
        anonymous = Anonymous(request, request.bucket)
        found = {key: anonymous.downloads_below(key) for key in paced(keys) if key.endswith("/")}
        objects = (
            [key for key in keys if key not in found] if anonymous.obeys_acls or anonymous.downloads_below("") else []
        )
        for key, each in paced(lookup.current_versions(request.store, bucket, objects, with_bytes=False)):
            if each.version is not None and not each.version.is_delete_marker:
                found[key] = anonymous.downloads(each.version)
        return found

    return gateway.run("ConsolePermissions", "", gateway.target(bucket), view) if keys else {}


def first_public_acl(anonymous: Anonymous, bucket: str, prefix: str) -> str | None:
    """Return the first key of which an ACL publishes a version, "" if there is none, or None if that is unknown."""

    def read(store: Store, found: Bucket, query: VersionQuery) -> str | None:
        entries = iterate.entries(lambda page: versions.list_versions(store, found, page, whole=True), query)
        for each in giving_way(islice(entries, ACLS_EXAMINED_MAX)):
            if not (isinstance(each, Version) and each.acl and each.acl.is_public):
                continue
            if anonymous.of(each, DOWNLOAD if each.is_current else DOWNLOAD_VERSION):
                return each.key
        return "" if next(entries, None) is None else None

    if not anonymous.obeys_acls:
        return ""
    key = attempt(lambda: listing.run(VersionQuery(bucket, prefix, limit=listing.PAGE_ROWS), read))
    return key if isinstance(key, str) else None


def head_of(pattern: Pattern, values: Values = no_values) -> str:
    """Return the text before a pattern's first wildcard. Unlike `Pattern.head`, it includes escapes such as ${*}."""
    if not pattern.has_variables:
        return pattern.head
    literal = _UP_TO_WILDCARD.match(pattern.text)
    return Pattern(literal[0] if literal else "", with_variables=True).expanded(values) or pattern.head


class _AnyClient(PolicyContext):
    """Gives each condition on one of the `late` keys the result that favours the client."""

    def __init__(self, request: S3Request, late: tuple[str, ...] = _CLIENT_KEYS, prefix: str = "") -> None:
        super().__init__(request)
        self._late, self._prefix = late, prefix

    def policy_value(self, name: str, version: Version | None) -> tuple[str, ...] | None:
        return (self._prefix,) if name.lower() == "s3:prefix" else super().policy_value(name, version)

    def late_keys(self) -> tuple[str, ...]:
        return self._late


class _Resource(NamedTuple):
    head: str
    glob: Glob
    has_wildcard: bool
    is_open_ended: bool

    def covers(self, path: str) -> bool:
        return self.is_open_ended and self.glob.matches(path)

    def touches(self, path: str) -> bool:
        return self.head.startswith(path) or (path.startswith(self.head) and self.has_wildcard)


class _Rule(NamedTuple):
    """A statement, prepared for questions about all keys that begin with a `path`, which is "bucket/prefix"."""

    denies: bool
    is_conditional: bool
    is_negated: bool  # NotResource
    resources: list[_Resource]

    def is_certain(self, path: str) -> bool:
        """Return whether the statement applies to every such key and every client."""
        if self.is_conditional:
            return False
        if self.is_negated:
            return not any(each.touches(path) for each in self.resources)
        return any(each.covers(path) for each in self.resources)

    def places(self, path: str) -> list[str]:
        """Return the beginnings of those keys to which the statement may apply."""
        if self.is_negated:
            return [] if any(each.covers(path) for each in self.resources) else [path]
        return [max(path, each.head, key=len) for each in self.resources if each.touches(path)]


def _resources(statement: Statement, values: Values) -> Iterator[_Resource]:
    for text in statement.resources.texts:
        pattern = Pattern(text, with_variables=statement.resources.has_variables)
        if (glob := pattern.glob(values)) is not None:
            has_wildcard = _UP_TO_WILDCARD.fullmatch(text) is None
            yield _Resource(head_of(pattern, values), glob, has_wildcard, text.endswith("*"))
