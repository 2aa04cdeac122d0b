"""Fuzz targets for the parsers of untrusted input. Each takes bytes, and raises only if it has found a bug.

`python -m tests.fuzz` runs them with atheris, and tests/unit/project/test_fuzz_targets.py runs them with seeded
mutations.
"""

from __future__ import annotations

import base64
import bz2
import gzip
import json
import tarfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any, Final, NamedTuple

from bleepstore.admin.call import PAGE_MAX, Paging
from bleepstore.admin.fields import Fields
from bleepstore.admin.minio import (
    call as minio_call,
    policies as minio_policies,
    tokens as minio_tokens,
)
from bleepstore.auth import minio_messages as minio_sealing
from bleepstore.core.archives.tar_reader import TarEntry, TarReader
from bleepstore.core.identities.attachments import checked
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.errors import EntityTooLarge, InvalidRequest, S3Error, S3NotImplemented
from bleepstore.domain.identity_errors import ExpiredIdentityToken, InvalidIdentityToken
from bleepstore.domain.openid import OpenId
from bleepstore.domain.policy import identity as identity_policies, parser as policy_reading
from bleepstore.domain.policy.conditions import Malformed
from bleepstore.domain.policy.model import Policy
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.iam import openid
from bleepstore.iam.call import read_parameters
from bleepstore.metadata.engines.memory import MemoryStore
from tests.api.iam.openid_provider import CLIENT, CONFIGURATION, OpenIdProvider
from tests.api.s3.tars import tar
from tests.fuzz import console, erasure, iceberg, jobs, minio_volume, peer_routes, queries, states

ISSUER: Final = "https://issuer.test"


class Target(NamedTuple):
    """A fuzz target. `seeds` are valid inputs, and `words` are fragments that a mutation may insert."""

    read: Callable[[bytes], object]
    seeds: Sequence[bytes]
    words: Sequence[bytes]


def read_tar(data: bytes) -> bool:
    """Return whether the bytes are a complete tar archive, after correcting their header checksums.

    Skipping the files' contents must find the same entries as reading them.
    """
    packed = bytearray(data)
    for at in range(0, len(data) - 511, 512):
        # Fix the checksum, because almost no mutated header would pass otherwise.
        if data.startswith(b"ustar", at + 257):
            packed[at + 148 : at + 156] = b" " * 8
            packed[at + 148 : at + 156] = b"%06o\0 " % sum(packed[at : at + 512])
    files = _entries(bytes(packed), reads=True)
    assert files == _entries(bytes(packed), reads=False)
    return files is not None


def _entries(packed: bytes, *, reads: bool) -> list[TarEntry] | None:
    files = []
    try:
        reader = TarReader(packed, 1 << 20)
        while (file := reader.next_file()) is not None:
            files.append(file)
            if reads:
                assert sum(iter(partial(reader.read_into, memoryview(bytearray(4_096))), 0)) == file.size_bytes
        assert reader.skip(4 << 20)
    except InvalidRequest, EntityTooLarge, S3NotImplemented:
        return None
    return files


def read_token(data: bytes) -> bool:
    """Return whether a token is accepted. `data` is the header, a line feed and the claims, which are signed here."""
    provider, identities = _provider()
    signed = b".".join(map(_base64, data.split(b"\n", 1)))
    token = (signed + b"." + _base64(provider.keys["ed"].private_key.sign(signed))).decode()

    def no_credential(access_key: str) -> None:
        access_key.encode()  # every engine encodes the key, so this must not raise

    unused: Any = None
    for text in (data.decode(errors="replace"), token):
        assert not minio_tokens.reads_metrics(text, no_credential, unused, None)
        with suppress(InvalidIdentityToken, ExpiredIdentityToken):
            identity = openid.verify(text, identities)
            assert (text, identity.claims["iss"]) == (token, ISSUER)
            assert identity.subject.encode()
            return bool(identity.all_values())
    return False


@cache
def _provider() -> tuple[OpenIdProvider, Identities]:
    provider, metadata = OpenIdProvider(), MemoryStore()
    provider.say(CONFIGURATION, {"issuer": ISSUER, "jwks_uri": f"{provider.url}/keys"})
    configured = OpenId(provider.url + CONFIGURATION, CLIENT, "policy")
    return provider, Identities(
        metadata, IdentityKey(metadata, "text"), Principal("r" * 64, "root"), {}, {}, configured
    )


def _base64(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def read_admin(data: bytes) -> bool:
    """Return whether the bytes are a valid admin API body or query. The parsed values must be safe to store."""
    text = data.decode(errors="replace")
    found: list[object] = []

    def attempt(read: Callable[..., Any], *arguments: object) -> Any:
        try:
            found.append(read(*arguments))
        except S3Error as error:
            if error.status != 400:
                raise
            return None
        return found[-1]

    if (ours := attempt(Fields.read, data, _NAMES)) is not None:
        for name in _NAMES:
            for read in (ours.need, ours.flag, ours.number, ours.texts, ours.document, ours.moment_ms):
                attempt(read, name)
    if (theirs := attempt(minio_call.Fields.read, text)) is not None:
        for name in _NAMES:
            for read_theirs in (theirs.optional, theirs.texts, theirs.number):
                attempt(read_theirs, name)
    attempt(lambda: checked(minio_policies.to_identity_policy(text)))
    paging = attempt(Paging.of, Fields({"limit": text}, ["limit"]))
    assert paging is None or paging.limit <= PAGE_MAX
    if len(data) < minio_sealing.HEADER_BYTES + minio_sealing.TAG_BYTES:  # a longer body costs a key derivation
        with suppress(minio_sealing.Unreadable):
            found.append(minio_sealing.unseal(data, "secret"))
    json.dumps(found, ensure_ascii=False, default=lambda _: None).encode()
    return bool(ours or theirs or paging) | (len(attempt(read_parameters, "", data) or ()) > 1)


def read_policy(data: bytes) -> int:
    """Return how many of the three policy types accept the text. An accepted policy must load and evaluate."""
    text = data.decode(errors="replace")
    accepted = 0
    for check, load in (
        (lambda: policy_reading.parse(data, "b", lambda _: True), policy_reading.load),
        (lambda: identity_policies.check(text), identity_policies.load),
        (lambda: identity_policies.check_trust(text, lambda _: True), identity_policies.load_trust),
    ):
        with suppress(Malformed):
            stored = check()
            accepted += 1
            _judge(load, stored)
    return accepted


def _judge(load: Callable[[str], Policy], stored: str) -> None:
    try:
        policy = load(stored)
    except Malformed as error:
        raise AssertionError("an accepted policy does not load") from error
    json.dumps(json.loads(stored), allow_nan=False)  # the admin APIs return it as JSON
    for found in (None, ("ann",), ("10.0.0.1", "2026-01-01", "1e3", "*")):
        for caller in (ANONYMOUS, Principal("0" * 64, "ann")):
            for resource in ("b/ann/k", "arn:aws:s3:::b/ann/k"):
                policy.verdict(caller, "s3:GetObject", resource, lambda _, found=found: found)  # type: ignore[misc]


def _policy(**statement: object) -> bytes:
    common = {"Effect": "Allow", "Action": ["s3:Get*"]}
    return json.dumps({"Version": "2012-10-17", "Statement": [common | statement]}).encode()


_RESOURCES: Final = ["arn:aws:s3:::b/${aws:username, 'x'}/*", "arn:aws:s3:::b/*a?n*k"]
_CONDITIONS: Final = {
    "IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "::1"]},
    "ForAnyValue:StringLike": {"aws:UserAgent": "a*${*}"},
    "DateLessThanIfExists": {"aws:CurrentTime": "2030-01-01T00:00:00Z"},
    "NumericNotEquals": {"s3:max-keys": 5},
    "Null": {"s3:prefix": False},
}
_JSON_WORDS: Final = (
    *(b"null", b"true", b"[]", b"{}", b'""', b"[[", b"-1", b"1e999", b"NaN", b"9" * 30),
    *(b"\\ud800", b"\\u0000", b"\xef\xbb\xbf", b"\xff"),
)

_NAMES: Final = ("name", "groups", "policy", "expires", "bytes")
_FILES: Final = [("a", b"bytes"), ("\u00e9" * 60, b"")]
_CLAIMS: Final = {"iss": ISSUER, "sub": "ann", "aud": [CLIENT], "exp": 9_999_999_999, "groups": [["a"], True, 1]}


def _token(header: object, **claims: object) -> bytes:
    return f"{json.dumps(header)}\n{json.dumps(_CLAIMS | claims)}".encode()


def _short_tar(form: int) -> bytes:
    return tar(_FILES, form=form)[:4_096]


TARGETS: Final = {
    "sql": Target(queries.read_sql, queries.SQL_SEEDS, queries.SQL_WORDS),
    "records": Target(queries.read_records, queries.RECORD_SEEDS, (*_JSON_WORDS, *queries.RECORD_WORDS)),
    "parquet": Target(
        queries.read_parquet, [queries.parquet_seed(1), queries.parquet_seed(2)], (b"\0", b"\1", b"\x15")
    ),
    "console": Target(console.read_input, console.SEEDS, (*_JSON_WORDS, *console.WORDS)),
    "iceberg": Target(iceberg.read_commit, iceberg.SEEDS, (*_JSON_WORDS, *iceberg.WORDS)),
    "job": Target(jobs.read_job, jobs.SEEDS, (*_JSON_WORDS, *jobs.WORDS)),
    "state": Target(states.read_state, states.SEEDS, (*_JSON_WORDS, *states.WORDS)),
    "fragment": Target(erasure.read_fragment, erasure.FRAGMENT_SEEDS, erasure.FRAGMENT_WORDS),
    "layout": Target(erasure.read_layout, erasure.LAYOUT_SEEDS, (*_JSON_WORDS, *erasure.LAYOUT_WORDS)),
    "tar": Target(
        read_tar,
        [
            _short_tar(tarfile.PAX_FORMAT),
            _short_tar(tarfile.GNU_FORMAT),
            gzip.compress(tar(_FILES), mtime=0),
            bz2.compress(tar(_FILES)),
        ],
        (b"ustar", b"10 size=5\n", b"9 path=a\n", b"21 GNU.sparse.size=1\n", b"77777777777", b"\x80", b"\xff" * 12),
    ),
    "jwt": Target(
        read_token,
        [
            _token({"alg": "EdDSA", "kid": "ed"}),
            _token({"alg": "EdDSA", "typ": "JWT", "crit": ["typ"]}, azp=CLIENT, nbf=1, iat=1, jti="x"),
            _token({"alg": "EdDSA", "b64": False, "crit": ["b64"], "jwk": {}, "x5c": ["a"], "jku": "https://a.test"}),
            _token({"alg": "HS512"}, iss="prometheus"),
        ],
        (*_JSON_WORDS, b"RS256", b"PS512", b"ES256", b"none", b'"rsa"', b'"ec"', b'["alg"]', b'"alg"'),
    ),
    "admin": Target(
        read_admin,
        [
            b'{"name": "ann", "groups": ["a", "b"], "expires": "2030-01-01T00:00:00Z", "bytes": 5}',
            '{"policy": {"Id": "a"}, "name": true, "expires": "Sun, 06 Nov 1994 08:49:37 GMT"}'.encode("utf-16"),
            _policy(Principal={"AWS": ["*"]}, Resource="*"),
            b"Action=CreateUser&UserName=a%20b",
            b"000000100",
        ],
        _JSON_WORDS,
    ),
    "xl-meta": Target(minio_volume.read_object, minio_volume.SEEDS["xl-meta"], minio_volume.WORDS),
    "s2": Target(minio_volume.read_s2, minio_volume.SEEDS["s2"], minio_volume.WORDS),
    "dare": Target(minio_volume.read_encrypted, minio_volume.SEEDS["dare"], (*_JSON_WORDS, *minio_volume.WORDS)),
    "minio-settings": Target(
        minio_volume.read_settings, minio_volume.SEEDS["minio-settings"], (*_JSON_WORDS, *minio_volume.WORDS)
    ),
    "peer": Target(peer_routes.read_requests, peer_routes.SEEDS, (*_JSON_WORDS, *peer_routes.WORDS)),
    "policy": Target(
        read_policy,
        [
            _policy(Principal="*", Resource=_RESOURCES),
            _policy(Resource=_RESOURCES, Condition=_CONDITIONS),
            _policy(Principal={"AWS": ["arn:aws:iam:::user/ann", "arn:aws:iam:::role/a/r"]}, NotResource="*"),
            _policy(Principal={"Federated": "arn:aws:iam:::oidc-provider/p"}, Action="sts:*"),
            *(_policy(Principal="*", Resource="*", Condition={name: keys}) for name, keys in _CONDITIONS.items()),
        ],
        (*_JSON_WORDS, b"${", b"${aws:userid}", b"Not", b"Deny", b"ForAllValues:", b"IfExists", b"0001-01-01T00:00+23"),
    ),
}
