"""The request headers that describe a version to a remote bucket."""

from __future__ import annotations

from urllib.parse import quote, urlencode

from bleepstore.domain import acl as acls
from bleepstore.domain.acl import GranteeType
from bleepstore.domain.config.replication import Rule
from bleepstore.domain.dates import iso_date
from bleepstore.domain.encryption import BUCKET_KEY, SSE_C, SSE_KMS
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Version

Headers = list[tuple[str, str]]

ENCRYPTION = "x-amz-server-side-encryption"
_CANNED = ("private", "public-read", "public-read-write", "authenticated-read")


def of_object(version: Version, rule: Rule, lock: Lock | None) -> Headers:
    """Return the headers of PutObject or CreateMultipartUpload."""
    attributes = version.attributes
    headers = [(name.lower(), value) for name, value in attributes.headers if name != BUCKET_KEY]
    headers += [(f"x-amz-meta-{name}", value) for name, value in attributes.user_metadata]
    if attributes.website_redirect is not None:
        headers.append(("x-amz-website-redirect-location", attributes.website_redirect))
    storage_class = rule.destination.storage_class or attributes.storage_class
    if storage_class != "STANDARD":
        headers.append(("x-amz-storage-class", storage_class))
    granted = [each for each in of_acl(version, rule) if each != ("x-amz-acl", "private")]
    return headers + granted + of_tags(version) + of_lock(lock) + _of_encryption(version, rule)


def of_tags(version: Version) -> Headers:
    return [("x-amz-tagging", urlencode(version.tags, quote_via=quote))] if version.tags else []


def of_acl(version: Version, rule: Rule) -> Headers:
    """Prefer a canned ACL, which does not name the owner: the destination may not know the source's users."""
    acl = version.acl
    if acl is None or rule.destination.drops_acl:
        return []
    for name in _CANNED:
        canned = acls.canned(name, acl.owner_id, acl.owner_id)
        if canned is not None and {*acl.grants, *acls.private(acl.owner_id).grants} == set(canned.grants):
            return [("x-amz-acl", name)]
    return [
        (
            f"x-amz-grant-{grant.permission.lower().replace('_', '-')}",
            f'{"uri" if grant.type is GranteeType.GROUP else "id"}="{grant.grantee}"',
        )
        for grant in acl.grants
    ]


def of_lock(lock: Lock | None) -> Headers:
    headers = []
    if lock is not None and lock.mode is not None and lock.until_ms is not None:
        headers.append(("x-amz-object-lock-mode", lock.mode))
        headers.append(("x-amz-object-lock-retain-until-date", iso_date(lock.until_ms)))
    if lock is not None and lock.legal_hold is not None:
        headers.append(("x-amz-object-lock-legal-hold", "ON" if lock.legal_hold else "OFF"))
    return headers


def _of_encryption(version: Version, rule: Rule) -> Headers:
    encryption = version.encryption
    if encryption is None:
        return []
    if encryption.kind == SSE_C:
        return [("x-bleepstore-wrapped-key", encryption.wrapped_key)]
    headers = [(ENCRYPTION, encryption.kind)]
    if encryption.kind == SSE_KMS and rule.destination.kms_key_id:
        headers.append((f"{ENCRYPTION}-aws-kms-key-id", rule.destination.kms_key_id))
    if encryption.kind == SSE_KMS and encryption.context:
        headers.append((f"{ENCRYPTION}-context", encryption.context))
    return headers
