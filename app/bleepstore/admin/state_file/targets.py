"""The section `targets`, for notifications, and a bucket's field `remote_targets`, for replication."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.admin.state_file.sections import WHOLE, Field, InvalidState, Section
from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.config.state_file.file import CERTIFICATES
from bleepstore.config.state_file.schema import Entry, Invalid
from bleepstore.config.values.targets import SECRET_MASK, TargetSettings, parse_target
from bleepstore.core.iterate import bucket_names
from bleepstore.domain.config.replication import S3_ARN, rules_of
from bleepstore.domain.errors import InvalidRequest, NoSuchBucket
from bleepstore.domain.identity_errors import DeleteConflict
from bleepstore.events.notifications import config as notifications, targets
from bleepstore.replication import targets as remote
from bleepstore.replication.config import local_id
from bleepstore.runtime import paced
from bleepstore.s3_client.errors import Unavailable


def has_stale_rules(space: Workspace, name: str) -> bool:
    """Return whether a replication rule's ARN names another destination than when the rule was stored."""
    metadata = space.store.metadata
    bucket = metadata.bucket(name)
    for destination in paced(rule.destination for rule in rules_of(bucket).rules):
        with suppress(InvalidRequest, NoSuchBucket):  # it names several, or none
            target = remote.named(bucket, destination.arn)
            named = target.id if target else local_id(metadata.bucket(destination.arn.removeprefix(S3_ARN)))
            if named != destination.id:
                return True
    return False


def _read(space: Workspace, name: str) -> Entry | None:
    return targets.declared(space.store).get(name)


def _write(space: Workspace, name: str, given: Entry) -> None:
    old = _read(space, name) or {}
    entry = {key: old.get(key, value) if value == SECRET_MASK else value for key, value in given.items()}
    for key, value in entry.items():
        if value == SECRET_MASK:
            raise InvalidState(f"{key} is masked, and this server does not have it; use `admin dump --with-secrets`")
        if key.endswith("_file") and key not in CERTIFICATES:
            raise InvalidState(f"{key}: the server reads no secrets from files; send the secret itself")
    if parse_target(entry).id in {each.id for each in targets.configured(space.store)}:
        raise InvalidState(f"the server's configuration already has the target {name}")
    targets.declare(space.store, name, entry)
    space.identities.log(space.by, "PutNotificationTarget", f"target/{name}")


def _delete(space: Workspace, name: str) -> None:
    metadata, target_id = space.store.metadata, _settings(targets.declared(space.store)[name]).id
    is_configured = any(each.id == target_id for each in targets.configured(space.store))
    for bucket in paced(() if is_configured else bucket_names(metadata)):
        if any(rule.target == target_id for rule in notifications.configuration(metadata.bucket(bucket))):
            raise DeleteConflict(f"the bucket {bucket} still sends notifications to it")
    targets.declare(space.store, name, None)
    space.identities.log(space.by, "DeleteNotificationTarget", f"target/{name}")


def _settings(entry: Entry) -> TargetSettings:
    options = tuple(each for each in entry.items() if each[0] not in ("name", "type"))
    return TargetSettings(entry["name"], entry["type"], options)


def _read_remote(space: Workspace, bucket: str) -> list[Entry] | None:
    found = []
    for target in remote.of_bucket(space.store.metadata.bucket(bucket)).values():
        found.append({key: getattr(target, key) for key in ("id", "endpoint", "bucket", "region", "access_key")})
        try:
            found[-1]["secret_key"] = remote.secret_of(space.store, target)
        except Unavailable:  # it was imported without its secret
            pass
    return found or None


def _register_remote(space: Workspace, bucket: str, wanted: list[Entry] | None) -> None:
    """Add and update remote targets. A target whose address changes keeps its id, its rules and its backlog."""
    existing, addresses = _read_remote(space, bucket) or [], [_address(each) for each in wanted or ()]
    ids = [each.get("id") for each in wanted or ()]
    unlisted = [each for each in existing if _address(each) not in addresses and each["id"] not in ids]
    for index, given in enumerate(wanted or ()):
        if addresses.index(_address(given)) < index or ("id" in given and ids.index(given["id"]) < index):
            raise Invalid((index,), "the remote target is given twice")
        entry = {key: value for key, value in given.items() if value} | {"endpoint": _address(given)[0]}
        old = next((each for each in existing if _address(each) == _address(entry)), {})
        if (new := {"region": "", **old, **entry}) == old:
            continue
        if not (secret := new.pop("secret_key", None)):  # a stored secret is never used at another address
            raise InvalidState("the remote target is new or has moved, so give either secret_key or secret_key_file")
        target = remote.Target(**new)
        former = [each for each in unlisted if each["bucket"] == target.bucket]
        if not target.id and len(former) == 1:
            target = target._replace(id=former[0]["id"])
            unlisted.remove(former[0])
        if any(each["id"] == target.id for each in existing):
            target = remote.succeeding(space.store.metadata.bucket(bucket), target.id, target)
        remote.register(space.store, bucket, target, secret, probes=not space.is_rehearsal)


def _write_remote(space: Workspace, bucket: str, wanted: list[Entry] | None) -> None:
    """Register the wanted remote targets, and then remove the others. Removal fails if a rule uses the target."""
    _register_remote(space, bucket, wanted)
    for each in _read_remote(space, bucket) or ():
        if _address(each) not in map(_address, wanted or ()):
            remote.remove(space.store, bucket, each["id"])


def _address(target: Entry) -> tuple[str, str]:
    return target["endpoint"].lower().removesuffix("/"), target["bucket"]


TARGETS: Final = Section(
    noun="target", names=lambda space: sorted(targets.declared(space.store)), find=_read, create=_write, delete=_delete,
    fields={WHOLE: Field(_read, _write, public=lambda entry: _settings(entry).described())},
)  # fmt: skip
REMOTE_TARGETS: Final = Field(
    _read_remote,
    _write_remote,
    prepare=_register_remote,
    public=lambda found: [{key: value for key, value in each.items() if key != "secret_key"} for each in found],
)
