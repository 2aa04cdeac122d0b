"""The section `targets`, for notifications, and a bucket's field `remote_targets`, for replication."""

from __future__ import annotations

from typing import Final

from bleepstore.admin.declared.sections import WHOLE, Field, InvalidState, Section
from bleepstore.admin.declared.workspace import Workspace
from bleepstore.config.state.file import CERTIFICATES
from bleepstore.config.state.schema import Entry
from bleepstore.config.targets import SECRET_MASK, TargetSettings, parse_target
from bleepstore.core.iterate import bucket_names
from bleepstore.core.notifications import config as notifications, targets
from bleepstore.core.replication import targets as remote
from bleepstore.core.replication.destination import Unavailable
from bleepstore.domain.config.replication import rules_of
from bleepstore.domain.identity_errors import DeleteConflict
from bleepstore.runtime import paced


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
    if parse_target(entry).id in {each.id for each in space.store.targets}:
        raise InvalidState(f"the server's configuration already has the target {name}")
    targets.declare(space.store, name, entry)
    space.identities.log(space.by, "PutNotificationTarget", f"target/{name}")


def _delete(space: Workspace, name: str) -> None:
    metadata, target_id = space.store.metadata, _settings(targets.declared(space.store)[name]).id
    is_configured = any(each.id == target_id for each in space.store.targets)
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


def _write_remote(space: Workspace, bucket: str, wanted: list[Entry] | None) -> None:
    existing, kept = _read_remote(space, bucket) or [], set()
    for given in wanted or ():
        entry = {key: value for key, value in given.items() if value}
        entry["endpoint"] = entry["endpoint"].lower().removesuffix("/")
        address = entry["endpoint"], entry["bucket"]
        old = next((each for each in existing if (each["endpoint"], each["bucket"]) == address), {})
        new = {"region": "", **old, **entry}
        if new != old:
            if not (secret := new.pop("secret_key", None)):
                raise InvalidState("the remote target is new, so give either secret_key or secret_key_file")
            target = remote.Target(**new)
            new["id"] = remote.register(space.store, bucket, target, secret, probes=not space.is_rehearsal).id
        kept.add(new["id"])
    kept |= {rule.destination.id for rule in rules_of(space.store.metadata.bucket(bucket)).rules}
    for gone in {each["id"] for each in existing} - kept:
        remote.remove(space.store, bucket, gone)


TARGETS: Final = Section(
    "target",
    lambda space: sorted(targets.declared(space.store)),
    _read,
    _write,
    _delete,
    {WHOLE: Field(_read, _write, public=lambda entry: _settings(entry).described())},
)
REMOTE_TARGETS: Final = Field(
    _read_remote,
    _write_remote,
    public=lambda found: [{key: value for key, value in each.items() if key != "secret_key"} for each in found],
)
