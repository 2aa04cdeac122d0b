"""Remote targets: the buckets of other services to which an administrator lets a bucket be replicated.

A bucket's targets are one of its documents, so no other bucket can use them, and they are deleted with it. Their secret
keys are encrypted with the identity key.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Final, NamedTuple

from bleepstore.core import replication_progress as progress
from bleepstore.core.store import Store
from bleepstore.domain.config import replication
from bleepstore.domain.config.replication import DESTINATIONS_MAX, MINIO_ARN, S3_ARN, TARGETS_DOCUMENT, Rule
from bleepstore.domain.errors import ConditionalRequestConflict, InvalidRequest, S3Error
from bleepstore.domain.names import broken_bucket_rule, new_op_id, shown
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket
from bleepstore.keys.sealing import WrongKey
from bleepstore.metadata import properties
from bleepstore.metadata.base import attempts_at
from bleepstore.replication import origin_check
from bleepstore.replication.remote import probe
from bleepstore.replication.settings import ReplicationSettings
from bleepstore.s3_client.client import Client
from bleepstore.s3_client.errors import Rejected, Unavailable

DEFAULT_REGION: Final = "us-east-1"
SECRET_MAX_CHARS: Final = 256
_ENDPOINT: Final = re.compile(r"https?://([a-z0-9_.-]{1,253}|\[[0-9a-f:.]{2,45}\])(:[0-9]{1,5})?")
_REGION: Final = re.compile(r"[A-Za-z0-9_.-]{1,64}")
_ACCESS_KEY: Final = re.compile(r"[!-~]{1,128}")


class NoSuchTarget(S3Error):
    code, status, default = "NoSuchRemoteTarget", 404, "The bucket has no such remote target."


class Target(NamedTuple):
    """A remote target. `keeps_ids` is true for a BleepStore. An export without secrets omits `sealed`."""

    endpoint: str
    bucket: str
    region: str
    access_key: str
    id: str = ""
    keeps_ids: bool = False
    sealed: str = ""

    @property
    def arn(self) -> str:
        return f"{MINIO_ARN}:{self.id}:{self.bucket}"


def of_bucket(bucket: Bucket) -> dict[str, Target]:
    """Return a bucket's targets by id."""
    return {each["id"]: Target(**each) for each in json.loads(bucket.documents.get(TARGETS_DOCUMENT, "[]"))}


def named(bucket: Bucket, arn: str) -> Target | None:
    """Return the target that an ARN of either form names. Raises: InvalidRequest if it names several."""
    found = [each for each in of_bucket(bucket).values() if arn in (each.arn, S3_ARN + each.bucket, S3_ARN + each.id)]
    if len(found) > 1:
        raise InvalidRequest(f"Several remote targets match {arn}. Name one as {S3_ARN}ID, with the target's id.")
    return found[0] if found else None


def find(bucket: Bucket, name: str) -> Target:
    """Return the target that has `name` as its id or ARN. Raises: NoSuchTarget, InvalidRequest."""
    if target := of_bucket(bucket).get(name) or named(bucket, name):
        return target
    raise NoSuchTarget(f"The bucket {bucket.name} has no remote target {shown(name)}.")


def check_rule(target: Target, rule: Rule) -> None:
    """Check that a target can do what a rule asks. Raises: InvalidRequest."""
    if rule.version_deletes and not target.keeps_ids:
        raise InvalidRequest(
            "DeleteReplication needs a destination that keeps version ids, which only BleepStore does. With mc, use "
            "--replicate delete-marker,existing-objects."
        )


def require_no_origin(store: Store, target: Target) -> None:
    """Check a target's address, without calling it. Raises: InvalidRequest."""
    if properties.ORIGINS_CHANGED.text(store.metadata):
        try:
            origin_check.require_no_origin(store, target.endpoint, target.bucket)
        except Rejected as error:
            raise _unfit(target, error) from None


def succeeding(bucket: Bucket, name: str, new: Target) -> Target:
    """Return `new` with the id of the target `name`, whose address has changed. Raises: NoSuchTarget, InvalidRequest."""
    old = find(bucket, name)
    if old.bucket != new.bucket:
        raise InvalidRequest(f"The target's remote bucket is {old.bucket}. For another bucket, add a new target.")
    return new._replace(id=old.id)


def register(store: Store, name: str, target: Target, secret_key: str, *, probes: bool = True) -> Target:
    """Check that a remote bucket can receive replicas of the bucket `name`, and store it as a target.

    The target with the same id, or else with the same endpoint and bucket, is replaced and passes on its id. Without a
    region, the service is asked for it. A rehearsal, which must not call the service, unsets `probes`.

    A new address starts a comparison, because the replicas may not have moved with it.

    Raises: NoSuchBucket, InvalidRequest.
    """
    bucket = store.metadata.bucket(name)
    rules_of(bucket).require_configurable()
    target = _valid(target, secret_key)
    target = _probed(store, bucket, target, secret_key) if probes else target._replace(keeps_ids=True)
    target = target._replace(sealed=store.identities().key.seal(secret_key, _purpose(target)))
    address = target.endpoint, target.bucket
    known = [each.id for each in of_bucket(bucket).values() if (each.endpoint, each.bucket) == address]
    if not target.id:
        target = target._replace(id=known[0] if known else secrets.token_hex(4))
    elif known and target.id not in known:
        raise InvalidRequest(f"The target {known[0]} already has this address. Remove it first.")
    for rule in replication.rules_of(bucket).enabled.get(target.id, ()):
        check_rule(target, rule)
    _edit(store, name, lambda bucket: of_bucket(bucket) | {target.id: target})
    if probes and target.id in of_bucket(bucket) and target.id not in known:
        progress.start_scan(store, bucket, target.id, progress.Depth.COMPARE)
    return target


def remove(store: Store, name: str, target_name: str) -> None:
    """Remove a target of the bucket `name`. Raises: NoSuchBucket, NoSuchTarget, InvalidRequest (a rule uses it)."""

    def without(bucket: Bucket) -> dict[str, Target]:
        target = find(bucket, target_name)
        for rule in replication.rules_of(bucket).rules:
            if rule.destination.id == target.id:
                raise InvalidRequest(f"The replication rule {shown(rule.id)} uses this target. Remove the rule first.")
        return {each.id: each for each in of_bucket(bucket).values() if each != target}

    _edit(store, name, without)


def secret_of(store: Store, target: Target) -> str:
    """Return a target's secret key. Raises: Unavailable."""
    try:
        return store.identities().key.unseal(target.sealed, _purpose(target))
    except WrongKey:
        raise Unavailable("the target's secret key cannot be decrypted; register the target again") from None


def client_for(store: Store, target: Target, secret_key: str) -> Client:
    certificate = store.features[ReplicationSettings].client_certificate
    return Client(target.endpoint, target.bucket, target.region, target.access_key, secret_key, certificate=certificate)


def _valid(target: Target, secret_key: str) -> Target:
    endpoint = target.endpoint.lower().removesuffix("/")
    found = _ENDPOINT.fullmatch(endpoint)
    if found is None or (found[2] and not 0 < int(found[2][1:]) < 65_536):
        raise InvalidRequest("An endpoint has the form https://HOST[:PORT] or http://HOST[:PORT].")
    if rule := broken_bucket_rule(target.bucket):
        raise InvalidRequest(f"The remote bucket's name {rule}.")
    if target.region and not _REGION.fullmatch(target.region):
        raise InvalidRequest("A region has up to 64 letters, digits and characters of _.-")
    if not _ACCESS_KEY.fullmatch(target.access_key) or not 0 < len(secret_key) <= SECRET_MAX_CHARS:
        raise InvalidRequest("A target needs an access key of visible ASCII characters, and a secret key.")
    return target._replace(endpoint=endpoint)


def _probed(store: Store, source: Bucket, target: Target, secret_key: str) -> Target:
    tried = target._replace(region=target.region or DEFAULT_REGION)
    try:
        with closing(client_for(store, tried, secret_key)) as client:
            return tried._replace(keeps_ids=probe(store, source, client))
    except (Rejected, Unavailable) as error:
        if isinstance(error, Rejected) and not target.region and _REGION.fullmatch(error.region):
            return _probed(store, source, target._replace(region=error.region), secret_key)
        raise _unfit(target, error) from None


def _unfit(target: Target, error: S3Error) -> InvalidRequest:
    return InvalidRequest(f"{target.endpoint}/{target.bucket} cannot receive replicas: {error.message}")


def _purpose(target: Target) -> str:
    """Bind the secret to its service, so that an edited export cannot direct it to another one."""
    return f"replication:{target.endpoint}:{target.access_key}"


def _edit(store: Store, name: str, change: Callable[[Bucket], dict[str, Target]]) -> None:
    for _ in attempts_at("the bucket's configuration"):
        bucket = store.metadata.bucket(name)
        targets = [each._asdict() for each in change(bucket).values()]
        if len(targets) > DESTINATIONS_MAX:
            raise InvalidRequest(f"A bucket has at most {DESTINATIONS_MAX} remote targets.")
        text = json.dumps(targets, separators=(",", ":")) if targets else None
        with suppress(ConditionalRequestConflict):
            store.metadata.put_document(name, TARGETS_DOCUMENT, text, new_op_id(), bucket.generation)
            return
