"""Translates MinIO's export of its users, groups, policies and service accounts into a declared state."""

from __future__ import annotations

import io
import json
import zipfile
import zlib
from typing import Final

from bleepstore.config import ConfigError
from bleepstore.config.state_file.schema import Entry, State
from bleepstore.core.identities.records import BUILT_IN
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.principals import ROOT
from bleepstore.migration.minio.policies import tidied, translated
from bleepstore.migration.minio.volume.client import VolumeClient
from bleepstore.migration.minio.volume.documents import parsed_bytes
from bleepstore.migration.minio.volume.identities import PARSED_MAX_BYTES
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service
from bleepstore.s3_client.errors import Rejected
from bleepstore.util.text_files import TEXT_MAX_BYTES, read_bytes

_FILES: Final = ("policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings")
# MinIO's own version of this built-in policy has actions that do not exist here.
_DIAGNOSED: Final = "BandwidthMonitor ConsoleLog OBDInfo Profiling Prometheus ServerInfo ServerTrace TopLocksInfo"
_DIAGNOSTICS: Final = {"Statement": [{"Effect": "Allow", "Action": [f"admin:{each}" for each in _DIAGNOSED.split()]}]}
_UNSTORED: Final = ("consoleAdmin", "diagnostics", "readonly", "readwrite", "writeonly")  # unless they were edited
_DISABLED: Final = ("off", "disabled")
_UNREADABLE: Final = (
    zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, ValueError, LookupError, TypeError, AttributeError,
)  # fmt: skip


def read(source: Service, path: str | None, report: Report) -> State:
    """Return the identities in the export at `path`, or else those of a source that is a MinIO. Raises: ConfigError."""
    if path is None and not source.is_minio:
        report.note("Not MinIO, so users and the ACLs of objects are not copied", source.url)
        return {}
    try:
        if path is None and isinstance(source.client, VolumeClient):
            return _translated(source.client.identities(), source.client.access_key, report)
        export = source.minio_admin("export-iam") if path is None else read_bytes(path)
        return _translated(_unpacked(export), source.client.access_key, report)
    except (Rejected, OSError, *_UNREADABLE) as error:
        if path is not None:
            raise ConfigError(f"--iam-export: cannot read {path}: {error}") from None
        if isinstance(source.client, VolumeClient):
            report.fail("identities", f"they cannot be copied: {error}; --skip identities leaves them all out")
        else:
            cure = "use its root keys, copy from its drives with `migrate DIR`, or --skip identities"
            report.fail("identities", f"MinIO does not export them ({error}); {cure}")
        return {}


def _unpacked(export: bytes) -> dict[str, Entry]:
    with zipfile.ZipFile(io.BytesIO(export)) as archive:
        if sum(each.file_size for each in archive.infolist()) > TEXT_MAX_BYTES:
            raise ValueError(f"it has more than {TEXT_MAX_BYTES >> 20} MiB")
        texts = {name: _member(archive, archive.getinfo(f"iam-assets/{name}.json")) for name in _FILES}
    if sum(map(parsed_bytes, texts.values())) > PARSED_MAX_BYTES:
        raise ValueError(f"its values would take more than {PARSED_MAX_BYTES >> 20} MiB of memory")
    return {name: json.loads(text) or {} for name, text in texts.items()}


def _member(archive: zipfile.ZipFile, entry: zipfile.ZipInfo) -> bytes:
    """Unpack no more than the declared size. `ZipFile.read` and the other compressions would ignore it."""
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        raise ValueError(f"{entry.filename} has a compression that MinIO does not use")
    with archive.open(entry) as file:
        return file.read(entry.file_size + 1)


def _translated(files: dict[str, Entry], own_key: str, report: Report) -> State:
    documents, users, groups, accounts = (files[name] for name in _FILES[:4])
    names = {name: name for name in _UNSTORED} | {name: _policy_name(name, each) for name, each in documents.items()}
    for name in (name for name, new in names.items() if new != name):
        report.note("Renamed, because a different policy with its name is built in", f"{name} is now {names[name]}")

    def holder(name: str, found: Entry, mappings: Entry) -> Entry:
        attached = (each.strip() for each in mappings.get(name, {}).get("policy", "").split(","))
        policies = sorted({names[each] for each in attached if each in names})
        return {"name": name, "enabled": found.get("status") not in _DISABLED, "policies": policies}

    members = {name: set(group.get("members") or ()) for name, group in sorted(groups.items())}
    # The export does not name MinIO's root user, but the caller is root if it is neither a user nor a service account.
    owners = {name: name for name in users if name != ROOT}
    if own_key not in users and own_key not in accounts:
        owners[own_key] = ROOT
    keys = [
        {"access_key": name, "user": name, "secret_key": user["secretKey"]}
        for name, user in users.items()
        if name != ROOT
    ]
    if ROOT in users:
        report.fail("user root", "that is the name of BleepStore's own root user")
    for name, account in accounts.items():
        if account["parent"] in owners:
            keys.append(_service_account(name, account, owners[account["parent"]]))
        else:
            reason = "comes from LDAP or OpenID, or is MinIO's root user while this run uses other keys"
            report.fail(f"key {name}", f"its user {account['parent']} {reason}")
    return {
        "policies": [
            {"name": new, "document": tidied(translated(documents[old]))}
            for old, new in names.items()
            if new not in BUILT_IN
        ],
        "groups": [holder(name, group, files["group_mappings"]) for name, group in groups.items()],
        "users": [
            holder(name, user, files["user_mappings"]) | {"groups": [each for each in members if name in members[each]]}
            for name, user in users.items()
            if name != ROOT
        ],
        "keys": keys,
    }


def _service_account(name: str, account: Entry, user: str) -> Entry:
    policy, expires_s = account.get("sessionPolicy") or {}, parse_date(account.get("expiration") or "") or 0
    return {
        "access_key": name,
        "user": user,
        "secret_key": account["secretKey"],
        "enabled": account.get("status") not in _DISABLED,
        "policy": tidied(translated(policy)) if policy.get("Statement") or policy.get("Version") else None,
        "expires": iso_date(expires_s * 1_000) if expires_s > 0 else None,
        "label": account.get("name") or None,
        "description": account.get("description") or None,
    }


def _policy_name(name: str, document: Entry) -> str:
    """Add "minio-" to the name of a built-in policy that was edited in MinIO. BleepStore's cannot be replaced."""
    if name not in BUILT_IN:
        return name
    original = _DIAGNOSTICS if name == "diagnostics" else json.loads(BUILT_IN[name].document)
    return name if _grants(document) == _grants(original) else f"minio-{name}"


def _grants(document: Entry) -> set[tuple[str, ...]]:
    return {
        (each["Effect"], action, str(each.get("Condition")), str(action.startswith("s3:") and each.get("Resource")))
        for each in document.get("Statement") or ()
        for action in each.get("Action") or [""]
    }
