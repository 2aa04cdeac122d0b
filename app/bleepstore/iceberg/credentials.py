"""Tells clients how to reach a table's files, and vends credentials: the caller's own rights, narrowed to the table."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Hashable
from typing import Final
from urllib.parse import quote

from bleepstore.auth import bearer
from bleepstore.auth.signer_cache import TOKEN
from bleepstore.config import Config
from bleepstore.core.identities import issuing
from bleepstore.core.identities.sessions import SessionCredentials
from bleepstore.domain.identities import Actor
from bleepstore.iceberg import names
from bleepstore.iceberg.call import Call
from bleepstore.iceberg.names import SEPARATOR, Name
from bleepstore.iceberg.pointers import Pointer
from bleepstore.iceberg.shapes import Json
from bleepstore.s3.parsing.proxies import PROTOCOL_HEADER
from bleepstore.s3.request import S3Request
from bleepstore.util.sized_cache import SizedCache

DELEGATION: Final = "x-iceberg-access-delegation"
STAGED: Final = "staged-location"
CACHE_MAX_BYTES: Final = 4 << 20
REUSED_SHARE: Final = 1 / 16  # of their lifetime, during which the same caller gets the same credentials
_READING: Final = ("s3:GetObject", "s3:GetObjectTagging")
_WRITING: Final = (
    "s3:PutObject", "s3:PutObjectTagging", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts",
)  # fmt: skip


class Vendor:
    """Issues credentials for locations. There is one in each worker."""

    def __init__(self, session_s: int, *, allows_plain_tokens: bool) -> None:
        self.session_s, self.allows_plain_tokens = session_s, allows_plain_tokens
        self._issued = SizedCache[Hashable, SessionCredentials](CACHE_MAX_BYTES)

    @classmethod
    def from_config(cls, config: Config) -> Vendor:
        return cls(config.iceberg.session_seconds, allows_plain_tokens=config.iceberg.plain_tokens)

    def vend(self, request: S3Request, bucket: str, key: str, *, may_write: bool) -> SessionCredentials:
        principal, identities, now_s = request.principal, request.store.identities(), int(time.time())
        authorization = request.headers.get("authorization") or ""
        token = bearer.session_token(authorization) or request.headers.get(TOKEN)
        origin = issuing.origin_of(identities, principal)
        slot = principal.access_key, token, origin, bucket, key, may_write, now_s // (self.session_s * REUSED_SHARE)
        if (found := self._issued.get(slot)) is None:
            policy = _policy(bucket, key, may_write=may_write)
            session = issuing.narrowed(identities, principal, token, policy, now_s, self.session_s)
            by = Actor.of(principal, request.remote_address, request.request_id)
            found = issuing.grant(request.store, session, "IcebergLoadCredentials", by)
            self._issued.put(slot, found, 1_024 + len(found.token) + len(token or ""))
        return found


def endpoint(request: S3Request) -> dict[str, str]:
    """Return the settings with which the caller reaches S3 at the address that it has used for the catalogue."""
    # Any peer may be believed here, because the answer only goes back to the caller.
    is_secure = request.is_secure or (request.headers.get(PROTOCOL_HEADER) or "").lower().startswith("https")
    host = (request.headers.get("x-forwarded-host") or request.headers.get("host") or "").partition(",")[0]
    region = request.store.region or "us-east-1"
    return {
        "s3.endpoint": f"{'https' if is_secure else 'http'}://{host}",
        "s3.path-style-access": "true",
        "s3.region": region,
        "client.region": region,
    }


def is_wanted(request: S3Request) -> bool:
    """A client with a token has no keys for S3, unless it says otherwise. One that signs has its own."""
    asked = request.headers.get(DELEGATION)
    if asked is None:
        return bearer.is_bearer(request.headers.get("authorization") or "") or not request.enforces_access
    return "vended-credentials" in asked.lower()


def for_table(call: Call, name: Name, pointer: Pointer) -> list[Json]:
    """Return the table's `storage-credentials`. There are none for a location outside the bucket."""
    request, bucket = call.request, call.objects.bucket
    key = names.key_in(pointer.bucket, pointer.location)
    if key is None or names.is_reserved(key) or request.principal.is_anonymous:
        return []
    config = endpoint(request)
    if not request.enforces_access:  # clients insist on having keys
        config |= {"s3.access-key-id": "not-needed", "s3.secret-access-key": "not-needed"}
        return [{"prefix": pointer.location, "config": config}]
    made = request.store.features[Vendor].vend(request, pointer.bucket, key, may_write=pointer.bucket == bucket)
    namespace, table = (quote(each, safe="") for each in (SEPARATOR.join(name.namespace), name.name))
    config |= {
        "s3.access-key-id": made.access_key,
        "s3.secret-access-key": made.secret_key,
        "s3.session-token": made.token,
        "s3.session-token-expires-at-ms": str(made.until_s * 1_000),
    }
    # A staged table has no pointer yet, and may take hours to fill.
    query = "" if pointer.file else f"?{STAGED}={quote(pointer.location, safe='')}"
    config["client.refresh-credentials-endpoint"] = (
        f"v1/{bucket}/namespaces/{namespace}/tables/{table}/credentials{query}"
    )
    return [{"prefix": pointer.location, "config": config}]


def _policy(bucket: str, key: str, *, may_write: bool) -> str:
    """Return a session policy for one location. It denies the rest, which a bucket's policy could otherwise allow."""
    bucket, key = (re.sub(r"[*?$]", r"${\g<0>}", each) for each in (bucket, key))
    arn, prefix = f"arn:aws:s3:::{bucket}", {"s3:prefix": f"{key}/*"}
    actions = [*_READING, *(_WRITING if may_write else ()), "s3:ListBucket", "s3:GetBucketLocation"]
    statements = [
        {"Effect": "Allow", "Action": actions, "Resource": "*"},
        {"Effect": "Deny", "NotAction": [*actions, "kms:Decrypt", "kms:GenerateDataKey"], "Resource": "*"},
        {"Effect": "Deny", "Action": "s3:*", "NotResource": [arn, f"{arn}/{key}/*"]},
        {"Effect": "Deny", "Action": "s3:ListBucket", "Resource": "*", "Condition": {"StringNotLike": prefix}},
    ]
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, separators=(",", ":"), ensure_ascii=False)
