"""Merges the source's identities and bucket settings into BleepStore, field by field.

A field is copied if it has changed at the source since the last run, and has not changed here.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from hashlib import sha256
from typing import Any, Final

from bleepstore.admin_client.connection import AdminConnection
from bleepstore.config.state_file import bucket_settings
from bleepstore.config.state_file.schema import Entry, Invalid, Location, State, conformed, name_of
from bleepstore.domain.admin_error import AdminError
from bleepstore.domain.config.names import MINIO_VERSIONING_ELEMENTS
from bleepstore.migration.comparison import Losses
from bleepstore.migration.journal import Journal
from bleepstore.migration.minio import policies as minio_policies
from bleepstore.migration.minio.policies import tidied
from bleepstore.migration.report import ONLY_HERE, Report
from bleepstore.migration.service import Service
from bleepstore.s3_client.client import Pairs
from bleepstore.s3_client.errors import Rejected
from bleepstore.util import xml_reader

BARE_LOCK: Final = {"ObjectLockEnabled": "Enabled"}  # without a default retention

_NOUNS: Final = {"keys": "key", "users": "user", "groups": "group", "policies": "policy", "buckets": "bucket"}
_CREATED: Final = "(created)"  # journalled before an identity is created
_NOT_LISTED: Final = "Here with its objects, but the source does not list it"
_UNSET: Final = ("", "")
_BLOCK: Final = "public_access_block"
_IGNORES_ACLS: Final = {"IgnorePublicAcls": True}
_OBEYS_ACLS: Final = "Was here before, and lacks IgnorePublicAcls; unlike in MinIO, `public-read` publishes an upload"
# A setting that deletes objects or grants access waits for the settings that restrain it (I17).
_RESTRAINED_BY: Final = {
    "lifecycle": ("versioning", "object_lock", "replication"),
    "policy": ("public_access_block",),
    "acl": ("public_access_block", "ownership", "policy"),
}

Entries = dict[tuple[str, str], Entry]  # by section and name


def read_bucket(source: Service, name: str, skipped: Collection[str], report: Report) -> Entry | None:
    """Return a bucket's entry without the settings that cannot be read, or None if the bucket cannot be copied."""

    def get(query: Pairs) -> tuple[dict[str, str], bytes] | None:
        found = source.bucket(name).get_if_any(query)
        if found is None and ("versioning", "") in query:  # that answer does not show that the bucket exists
            source.bucket(name).get(query=[("max-keys", "1")])
        elif found is not None and found.body and ("versioning", "") in query:
            _note_versioning_exceptions(found.body, name, report)
        return None if found is None else (found.headers, found.body)

    entry: Entry = {"name": name}
    # MinIO would answer a request for `abac` with a listing of the bucket.
    settings = [
        each for each in (*bucket_settings.SETTINGS, "quota") if each != ("abac" if source.is_minio else "quota")
    ]
    for setting in (each for each in settings if each not in skipped):
        try:
            value = _quota(source, name) if setting == "quota" else bucket_settings.read(setting, get)
            if source.is_minio and value and setting in ("policy", "lifecycle"):
                value = _policy_of_minio(value, name, report) if setting == "policy" else _with_tag_values(value)
            if value or not (source.is_minio and setting == _BLOCK):  # MinIO has none, so it never removes the one here
                entry[setting] = _translated(setting, value, source.client.access_key)
        except (Rejected, ValueError) as error:
            if setting == "versioning":  # the first request
                report.fail(f"bucket {name}", f"cannot be read: {error}")
                return None
            report.fail_setting(f"bucket {name}", setting, f"cannot be read: {error}")
    return entry


def _note_versioning_exceptions(document: bytes, bucket: str, report: Report) -> None:
    for child in xml_reader.parse(document).iterchildren(*MINIO_VERSIONING_ELEMENTS):
        value = (child.findtext("Prefix") or child.text or "").strip()
        if value not in ("", "false"):
            report.note(f"{child.tag} is left out, so all keys keep their versions here", f"bucket {bucket}: {value}")


def _policy_of_minio(policy: Any, bucket: str, report: Report) -> Any:
    kept = minio_policies.for_anonymous(policy)
    if kept != policy:
        report.note(
            "Grants to named principals are left out of its policy, because MinIO ignores them", f"bucket {bucket}"
        )
    if kept and any(each.get("Effect") == "Deny" for each in kept["Statement"]):
        report.note("Its policy has a Deny, which also binds users here; in MinIO it did not", f"bucket {bucket}")
    return minio_policies.translated(minio_policies.with_our_account(kept))


def _with_tag_values(value: Any) -> Any:
    """MinIO leaves out the value of a rule's tag if it is empty."""
    if isinstance(value, list):
        return [_with_tag_values(each) for each in value]
    if not isinstance(value, dict):
        return value
    return (
        value | {"Value": ""}
        if value.keys() == {"Key"}
        else {key: _with_tag_values(each) for key, each in value.items()}
    )


def _translated(setting: str, value: Any, own_key: str) -> Any:
    if setting == "ownership" and value == {"Rules": [{"ObjectOwnership": ""}]}:  # SeaweedFS without this setting
        return None
    if setting == "acl":  # Garage names no owner, and lists the rights of the caller's key
        return [each for each in value or () if each.get("Grantee", {}).get("ID") != own_key] or None
    return tidied(value) if setting == "policy" else value


def _quota(source: Service, name: str) -> Entry | None:
    try:
        found = json.loads(source.minio_admin("get-bucket-quota", [("bucket", name)]))
    except Rejected as error:
        if error.answer not in (404, 501):
            raise
        return None
    return {"max_bytes": size} if (size := found.get("size") or found.get("quota")) else None


class SettingsMerge:
    """The methods raise AdminError."""

    def __init__(self, admin: AdminConnection, journal: Journal, report: Report) -> None:
        self._admin, self._journal, self._report = admin, journal, report

    def can_encrypt(self) -> bool:
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        trial = {"buckets": [{"name": "migration", "encryption": {"Rules": [rule]}}]}
        return not self._post(trial, is_dry=True)["problems"]

    def create_buckets(self, buckets: list[Entry], *, ignores_acls: bool) -> list[Entry]:
        """Create the buckets with only their versioning and Object Lock, and return those that were accepted.

        If the source `ignores_acls`, so do the new buckets, because its clients may send `public-read` out of habit.
        """
        before = here = self._here()
        wanted: Entries = {}
        for entry in buckets:
            key = "buckets", entry["name"]
            if key not in here:
                self._journal.forget("state/buckets", entry["name"])
            needed = {"versioning": entry["versioning"], "object_lock": bool(entry.get("object_lock"))}
            lacking = {field: value for field, value in needed.items() if value and field not in here.get(key, {})}
            wanted[key] = {"name": entry["name"], **lacking}
            if ignores_acls and _BLOCK not in entry:
                if key not in here:
                    # A dry run creates nothing here, so its report gets the new buckets from the final merge.
                    (entry if self._report.is_dry else wanted[key])[_BLOCK] = _IGNORES_ACLS
                elif not here[key].get(_BLOCK, {}).get("IgnorePublicAcls"):
                    self._report.note(_OBEYS_ACLS, _subject(key))
        self._drop_refused(wanted)
        if not self._report.is_dry:
            self._apply(wanted)
            here = self._here()
            self._record({key: {field: here[key][field] for field in entry} for key, entry in wanted.items()}, here)
            # A block that a bucket was created with is not the source's, and not a change that was made here either.
            self._record({key: {_BLOCK: None} for key in wanted.keys() - before.keys() if _BLOCK in here[key]}, here)
            self._update_limits(buckets, here)
        return [each for each in buckets if ("buckets", each["name"]) in wanted]

    def retaining(self, buckets: list[Entry]) -> set[str]:
        """Return the buckets that have a default retention after `create_buckets`, or would if the run were not dry."""
        here, names = self._here(), set()
        for entry in buckets:
            lock = here.get(("buckets", entry["name"]), {}).get("object_lock")
            _, as_copied = self._journal.parts("state/buckets", entry["name"]).get("object_lock", _UNSET)
            if "Rule" in (lock or ()) and self._report.is_dry and _hash(lock) == as_copied:
                lock = entry.get("object_lock")
            if "Rule" in (lock or ()):
                names.add(entry["name"])
        return names

    def has_new_lifecycle(self, entry: Entry) -> bool:
        """Return whether the source's bucket has lifecycle rules that no run has copied."""
        as_copied, _ = self._journal.parts("state/buckets", entry["name"]).get("lifecycle", _UNSET)
        return _hash(entry.get("lifecycle")) not in ("", as_copied)

    def replicating(self) -> list[str]:
        return [name for (_, name), entry in self._here().items() if entry.get("replication")]

    def merge(self, state: State) -> None:
        here, source = self._here(), _by_name(state)
        merged = {key: self._merged(key, entry, here.get(key)) for key, entry in source.items()}
        wanted = {key: entry for key, entry in merged.items() if entry is not None}
        self._drop_refused(wanted)
        for key, entry in list(wanted.items()):
            self._drop_unrestrained(key, entry)
            needed = _references(entry) - _references(here.get(key, {}))
            if lacking := sorted(each for each in needed if each in source and each not in wanted):
                self._report.fail(_subject(key), f"it needs the {_subject(lacking[0])}, which was not copied")
                del wanted[key]
        for section, name in wanted.keys() - here.keys():
            self._journal.put(f"state/{section}", name, _CREATED, True)
        self._apply(wanted)
        agreed = {
            key: dict(each for each in entry.items() if each in source[key].items()) for key, entry in wanted.items()
        }
        self._record(agreed, self._here())

    def follow_removals(self, state: State, *, deletes: bool) -> None:
        """Handle what is here, but not at the source. Each list of `state` must be complete."""
        source, here = _by_name(state), self._here()
        listed = [key for section in _NOUNS for key in here if key[0] == section in state]
        copies = {key for key in listed if _CREATED in self._journal.parts(f"state/{key[0]}", key[1])}
        if deletes and Losses(kept=len(copies & source.keys()), gone=len(copies - source.keys())).is_emptied:
            doubt = f"the source looks emptied, as it lacks {len(copies - source.keys())} of {len(copies)}"
            deletes = self._report.confirms("identities", doubt, "follow the source's deletions")
        for key in (each for each in listed if each not in source):
            if key not in copies:
                self._report.note(_NOT_LISTED if key[0] == "buckets" else ONLY_HERE, _subject(key))
            elif deletes:
                self._remove(key)
            else:
                self._report.note("Deleted at the source, but still here; --delete removes it", _subject(key))

    def _update_limits(self, buckets: list[Entry], here: Entries) -> None:
        """Merge quotas and default retentions, and remove outdated lifecycle rules, before they affect copies."""
        early = []
        for entry in buckets:
            found = here.get(("buckets", entry["name"]), {})
            exists = {"quota": "quota" in found, "object_lock": "Rule" in found.get("object_lock", ())}
            fields = {field: entry.pop(field) for field in exists if exists[field] and field in entry}
            before, here_before = self._journal.parts("state/buckets", entry["name"]).get("lifecycle", _UNSET)
            is_outdated = "lifecycle" in entry and before not in ("", _hash(entry["lifecycle"]))
            if is_outdated and _hash(found.get("lifecycle")) == here_before:
                fields["lifecycle"] = None
            if fields:
                early.append({"name": entry["name"], **fields})
        if early:
            self.merge({"buckets": early})

    def _drop_unrestrained(self, key: tuple[str, str], entry: Entry) -> None:
        for field, restraints in _RESTRAINED_BY.items():
            failed = [each for each in restraints if (_subject(key), each) in self._report.failed_settings]
            if failed and entry.get(field):
                del entry[field]
                self._report.fail_setting(_subject(key), field, f"waits until {failed[0]} is copied")

    def _merged(self, key: tuple[str, str], entry: Entry, here: Entry | None) -> Entry | None:
        """Return the entry to apply, or None."""
        recorded, is_bucket = set(self._journal.parts(f"state/{key[0]}", key[1])), key[0] == "buckets"
        if here is None:
            if is_bucket or recorded <= {_CREATED}:
                return {field: value for field, value in entry.items() if value is not None}
            self._report.note("Missing here since it was copied, and not copied again", _subject(key))
        elif is_bucket:
            return {"name": key[1], **self._changed_fields(key, entry, here)}
        elif recorded - {_CREATED}:
            return here | self._changed_fields(key, entry, here)
        elif recorded or all(_hash(entry.get(each)) == _hash(tidied(here.get(each))) for each in here | entry):
            return here | entry  # a killed run has created it, or it is the same on both sides
        else:
            self._report.fail(_subject(key), "a different one with this name exists here, and is left as it is")
        return None

    def _remove(self, key: tuple[str, str]) -> None:
        section, name = key
        try:
            if not self._report.is_dry:
                self._admin.request("DELETE", "credentials" if section == "keys" else section, name)
        except AdminError as error:
            self._report.fail(_subject(key), f"cannot be removed: {error}")
        else:
            self._journal.forget(f"state/{section}", name)
            self._report.changes.append({"kind": _NOUNS[section], "name": name, "change": "removed"})

    def _changed_fields(self, key: tuple[str, str], entry: Entry, here: Entry) -> Entry:
        recorded, changed = self._journal.parts(f"state/{key[0]}", key[1]), {}
        for field, value in entry.items():
            # A run that was killed after it had created the bucket has not recorded its bare Object Lock.
            is_bare = field == "object_lock" and value and here.get(field) == BARE_LOCK
            source_before, here_before = recorded.get(field, ("", _hash(BARE_LOCK)) if is_bare else _UNSET)
            if _hash(value) == source_before:
                if _hash(here.get(field)) != here_before:
                    self._report.note("Differs from the source, and is left as it is", f"{_subject(key)}: {field}")
                continue
            if _hash(here.get(field)) in (here_before, _hash(value)) or self._is_no_change(key, here | {field: value}):
                changed[field] = value
            else:
                self._report.fail_setting(_subject(key), field, "it has another value here, which is left as it is")
        return changed

    def _is_no_change(self, key: tuple[str, str], entry: Entry) -> bool:
        """Use a dry run to check that an entry changes nothing, because services spell settings differently."""
        return not any(self._post({key[0]: [entry]}, is_dry=True).values())

    def _drop_refused(self, wanted: Entries) -> None:
        """Remove each setting that BleepStore would refuse. An identity goes as a whole, so that it gains no access."""
        while problems := self._post(state := _as_state(wanted), is_dry=True)["problems"]:
            for problem in problems:
                at: Location = problem["at"]
                if len(at) < 2:
                    raise AdminError(f"{at[0]}: {problem['message']}")
                key = str(at[0]), name_of(str(at[0]), state[str(at[0])][int(at[1])])
                self._report.fail_setting(_subject(key), str(at[2]) if len(at) > 2 else "", problem["message"])
                if key[0] == "buckets" and len(at) > 2 and at[2] in wanted.get(key, ()):
                    del wanted[key][str(at[2])]
                else:
                    wanted.pop(key, None)

    def _apply(self, wanted: Entries) -> None:
        result = self._post(_as_state(wanted), is_dry=self._report.is_dry)
        for row in result["changes"]:
            settings = list(row["after"])[1:] if (row["kind"], row["change"]) == ("bucket", "created") else []
            change = f"created with {', '.join(settings)}" if settings else row["change"]
            self._report.changes.append({"kind": row["kind"], "name": row["name"], "change": change})
        if result["problems"]:
            raise AdminError(result["problems"][0]["message"])

    def _record(self, agreed: Entries, here: Entries) -> None:
        for (section, name), entry in agreed.items():
            for field, value in entry.items():
                hashes = _hash(value), _hash(here.get((section, name), {}).get(field))
                self._journal.put(f"state/{section}", name, field, hashes)

    def _post(self, state: State, *, is_dry: bool) -> Any:
        try:
            conformed(state)
        except Invalid as error:
            return {"changes": [], "problems": [{"at": error.location, "message": str(error).partition(";")[0]}]}
        return self._admin.request("POST", "state", body={"state": state, "dry_run": is_dry})

    def _here(self) -> Entries:
        self._admin.close()  # the server may have closed the connection while the objects were copied
        return _by_name(self._admin.request("GET", "state", query={"secrets": "true"})["state"])


def _by_name(state: State) -> Entries:
    return {(section, name_of(section, entry)): entry for section, entries in state.items() for entry in entries}


def _as_state(entries: Entries) -> State:
    return {section: [entry for key, entry in entries.items() if key[0] == section] for section in _NOUNS}


def _references(entry: Entry) -> set[tuple[str, str]]:
    found = {(section, name) for section in ("policies", "groups") for name in entry.get(section, ())}
    return {("users", entry["user"])} if "user" in entry else found


def _subject(key: tuple[str, str]) -> str:
    return f"{_NOUNS[key[0]]} {key[1]}"


def _hash(value: object) -> str:
    """Hash a setting's value. Return "" for the defaults, which `admin dump` omits."""
    return "" if value in (None, True, []) else sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()
