"""The section `buckets`. S3's own views read and write the settings, so the rules are those of any client."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import partial
from itertools import count
from typing import Any, Final

from bleepstore.admin.state_file import origins, trash
from bleepstore.admin.state_file.sections import Field, InvalidState, Omitted, Section, fixed_field, quota_field
from bleepstore.admin.state_file.targets import REMOTE_TARGETS, has_stale_rules
from bleepstore.admin.state_file.workspace import Pairs, Workspace
from bleepstore.auth.authz.resource import bucket_policy
from bleepstore.config.state_file import bucket_settings
from bleepstore.config.state_file.bucket_settings import SETTINGS, SMALL_OBJECTS, SMALL_OBJECTS_HEADER
from bleepstore.config.state_file.schema import Entry, Invalid, Location
from bleepstore.core import iterate
from bleepstore.core.buckets import crud, policy, public_access, quotas
from bleepstore.core.encryption.selection import configuration as own_encryption
from bleepstore.core.identities import bindings
from bleepstore.core.lookup import find_bucket
from bleepstore.domain.config.names import RECOVERED, TRASH_OF
from bleepstore.domain.errors import InvalidBucketState
from bleepstore.domain.principals import ROOT
from bleepstore.domain.types import Bucket, BucketQuery
from bleepstore.runtime import offload_scan, paced
from bleepstore.s3.internal_client import Refused

_BLOCK: Final = "public_access_block"
_RULE_IDS: Final = {"lifecycle": "ID", "replication": "ID", "notifications": "Id"}


def has_objects(space: Workspace, name: str) -> bool:
    """Return whether a bucket has any version, delete marker or unfinished upload."""
    metadata = space.store.metadata
    return any(iterate.versions_of(metadata, name)) or any(iterate.uploads_of(metadata, name))


def destinations(space: Workspace, declared: list[Entry]) -> set[str]:
    """Return the buckets that get the logs, reports or replicas of another, now or according to `declared`."""
    senders = ("logging", "inventory", "analytics", "replication")
    settings = [entry.get(each) for entry in declared for each in senders]
    settings += [
        _read(each, space, name) for name in paced(iterate.bucket_names(space.store.metadata)) for each in senders
    ]
    return set(re.findall('Bucket": "(?:arn:aws:s3:::)?([^"]+)', json.dumps(settings)))


def _find(space: Workspace, name: str) -> Bucket | None:
    """A trash counts as absent, so an entry with its name fails at its creation, before any of its settings."""
    found = find_bucket(space.store.metadata, name)
    return None if found is None or TRASH_OF in found.documents else found


def _names(space: Workspace) -> Iterator[str]:
    pages = partial(crud.list_buckets, space.store)
    return (each.name for each in iterate.entries(pages, BucketQuery(None, limit=iterate.PAGE_ROWS)))


def _create(space: Workspace, name: str, entry: Entry) -> None:
    crud.check_new_name(space.store, name)
    owners = {ROOT: space.identities.root} | {key: each.principal for key, each in space.identities.fixed.items()}
    if (owner := owners.get(entry.get("owner", ROOT))) is None:
        raise InvalidState(f"the owner {entry['owner']} is not a user of the server's configuration")
    spec = crud.BucketSpec(name, owner.id, entry.get("location"))
    origins.create(space, spec, (entry.get("origin") or {}).get("name", ""))
    space.identities.log(space.by, "CreateBucket", f"bucket/{name}")


def _owner(space: Workspace, name: str) -> str | None:
    owner = space.store.directory.display_name(space.store.metadata.bucket(name).owner_id)
    return None if owner in (ROOT, "") else owner


def _location(space: Workspace, name: str) -> str | None:
    region = space.store.metadata.bucket(name).region
    return None if space.store.region or region == crud.FIRST_REGION else region


def _confirm_location(space: Workspace, name: str, location: str) -> None:
    if not crud.is_at(space.store, space.store.metadata.bucket(name), location):
        raise InvalidState("the bucket has another location, which is set only at creation; correct or remove this key")


def _read(setting: str, space: Workspace, name: str) -> Any:
    def get(query: Pairs) -> tuple[dict[str, str], bytes] | None:
        try:
            return space.s3("GET", name, query)
        except Refused as error:
            if error.status != 404:
                raise
            return None

    if setting == "encryption" and own_encryption(space.store.metadata.bucket(name)) is None:
        return None  # S3 would report the server's default
    return bucket_settings.read(setting, get)


def _write(setting: str, space: Workspace, name: str, value: Any) -> None:
    subresource, _, default, is_list = SETTINGS[setting]
    if is_list:
        ids = set()
        for index, each in enumerate(value or ()):
            if each.get("Id") in ids:
                raise Invalid((index,), f"{each['Id']} is given twice")
            ids.add(each.get("Id"))
            _put(setting, space, name, each, [("id", each.get("Id", ""))], (index,))
        for gone in {each["Id"] for each in _read(setting, space, name) or ()} - ids:
            space.s3("DELETE", name, [(subresource, ""), ("id", gone)])
    elif value or default is not None:
        _put(setting, space, name, value or default)
    elif setting == _BLOCK and _ignores_acls_by_default(space, name):
        _put(setting, space, name, {"IgnorePublicAcls": True})
    else:
        space.s3("DELETE", name, [(subresource, "")])


def _ignores_acls_by_default(space: Workspace, name: str) -> bool:
    """Return whether a bucket has the setting that this server gives new buckets. Only a declared block ends it."""
    is_default = space.store.features[public_access.DefaultBlock].block is not None
    return is_default and bool((_read(_BLOCK, space, name) or {}).get("IgnorePublicAcls"))


def _put(setting: str, space: Workspace, name: str, value: Any, query: Pairs = (), at: Location = ()) -> None:
    # A receiver of notifications often starts after the server. Its events wait for it.
    headers = [("x-amz-skip-destination-validation", "true")]
    if setting == "lifecycle" and SMALL_OBJECTS in value:
        headers.append((SMALL_OBJECTS_HEADER, value[SMALL_OBJECTS]))
    if setting in _RULE_IDS:
        value = {key: _with_ids(each, _RULE_IDS[setting], key) for key, each in value.items()}
    body = offload_scan(bucket_settings.document, setting, value, space.store.metadata.bucket(name).owner_id)
    try:
        space.s3("PUT", name, [(SETTINGS[setting].subresource, ""), *query], body, headers)
    except Refused as error:
        if error.code.startswith("Malformed"):
            guess = offload_scan(bucket_settings.likely_mistake, setting, value, at)
            is_confirmed = guess.location != at and str(guess.location[-1]) in error.message
            if is_confirmed or "XML" in error.message:  # the guess has a line number, which S3's error lacks
                raise guess from None
        raise


def _with_ids(rules: Any, id_key: str, list_name: str) -> Any:
    """Number the rules that have no id. S3 would draw new ids each time, so that they would always seem changed."""
    if not isinstance(rules, list):
        return rules
    taken = {rule.get(id_key) for rule in rules}
    free = (name for number in count(1) if (name := f"{list_name[:-1]}-{number}") not in taken)
    return [rule | {id_key: rule.get(id_key) or next(free)} for rule in rules]


def _write_versioning(space: Workspace, name: str, value: bool | str) -> None:
    if value is not False or _read("versioning", space, name):
        _put("versioning", space, name, "Enabled" if value in (True, "Enabled") else "Suspended")


def _write_object_lock(space: Workspace, name: str, value: bool | Entry | None) -> None:
    """Set Object Lock, which can never be disabled. None removes the default retention, and True keeps it."""
    is_enabled = _read("object_lock", space, name) is not None
    if value is False and is_enabled:
        raise InvalidBucketState("Object Lock cannot be switched off.")
    if value == {} or (value is True and is_enabled):
        return
    if value or is_enabled:
        _put("object_lock", space, name, {"ObjectLockEnabled": "Enabled", **(value if isinstance(value, dict) else {})})


def _prepare_block(space: Workspace, name: str, value: Entry | None) -> None:
    """Set the public access block that applies while the policy and the ACL change.

    IgnorePublicAcls and RestrictPublicBuckets are on if the old or the new block has them. Other flags need both.
    """
    old, new = (
        {flag for flag, is_set in (each or {}).items() if is_set} for each in (_read(_BLOCK, space, name), value)
    )
    if (flags := (old & new) | ((old | new) & {"IgnorePublicAcls", "RestrictPublicBuckets"})) != old:
        _write(_BLOCK, space, name, dict.fromkeys(flags, True))


def _write_policy(space: Workspace, name: str, value: str | Entry | None) -> None:
    old = bucket_policy(bucket := space.store.metadata.bucket(name))
    if value is None and RECOVERED in bucket.documents:  # it may hold any tenant's data, so only a new policy opens it
        return
    if isinstance(value, str) and not space.prunes and old and any(each.denies for each in old.statements):
        raise InvalidState(
            f"{value} would remove the policy's Deny statements; give the whole document, or use --prune"
        )
    document = json.loads(policy.canned(value, name)) if isinstance(value, str) else value
    if document != _read("policy", space, name):  # a public access block would refuse even the same policy
        (_write if document is None else _put)("policy", space, name, document)
    elif (ids := bindings.renewed(space.identities, bindings.of_bucket(bucket))) is not None:
        bindings.add_ids(space.store.metadata, bucket, policy.policy_text(bucket), ids)
        space.identities.log(space.by, "PutBucketPolicy", f"bucket/{name}")


def _has_stale_policy(space: Workspace, name: str) -> bool:
    return bindings.renewed(space.identities, bindings.of_bucket(space.store.metadata.bucket(name))) is not None


BUCKETS: Final = Section(
    noun="bucket",
    names=_names,
    find=_find,
    create=_create,
    delete=lambda space, name: space.s3("DELETE", name),
    fields={
        "owner": fixed_field(_owner, ROOT),
        "location": Field(_location, _confirm_location, Omitted.KEPT),
        "origin": origins.ORIGIN,
        **{setting: Field(partial(_read, setting), partial(_write, setting)) for setting in SETTINGS},
        "versioning": Field(partial(_read, "versioning"), _write_versioning, Omitted.KEPT),
        "object_lock": Field(partial(_read, "object_lock"), _write_object_lock),
        "acl": Field(partial(_read, "acl"), lambda space, name, grants: _put("acl", space, name, grants or [])),
        "policy": Field(partial(_read, "policy"), _write_policy, is_stale=_has_stale_policy),
        _BLOCK: Field(partial(_read, _BLOCK), partial(_write, _BLOCK), prepare=_prepare_block),
        "replication": Field(partial(_read, "replication"), partial(_write, "replication"), is_stale=has_stale_rules),
        "quota": quota_field(quotas.bucket_quota, quotas.set_bucket_quota),
        "trash": trash.TRASH,
        "remote_targets": REMOTE_TARGETS,
    },
)
