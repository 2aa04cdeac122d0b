"""Runs a migration: first the buckets, then their versions, and last the identities and the buckets' settings.

The settings come last so that they do not act on the copies: a default retention would lock them, for example.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bleepstore.admin_client.connection import AdminConnection
from bleepstore.config import ConfigError
from bleepstore.config.state_file.bucket_settings import SETTINGS
from bleepstore.config.state_file.file import StateFile
from bleepstore.config.state_file.schema import Entry
from bleepstore.migration.further_keys import read_further_keys
from bleepstore.migration.identity import identify, is_same_store, recognise
from bleepstore.migration.journal import Journal
from bleepstore.migration.minio import iam as minio_iam
from bleepstore.migration.minio.volume.client import VolumeClient
from bleepstore.migration.objects import Mirror, Options
from bleepstore.migration.report import ONLY_HERE, Counts, Report
from bleepstore.migration.scheduler import copy_all
from bleepstore.migration.service import Service
from bleepstore.migration.settings import BARE_LOCK, SettingsMerge, read_bucket

SKIPPABLE: Final = sorted(
    {"etags", "identities", "objects", "quota", "recheck", *SETTINGS} - {"versioning", "object_lock"}
)

_HELD_BACK: Final = ("lifecycle", "object_lock", "quota")  # they would expire, lock or refuse what a later run copies
_HIDDEN_KEYS: Final = (
    "MinIO can hide a key such as photo/thumb from its listings while the object photo exists. If your applications "
    "write such keys, name them with --keys."
)


@dataclass(frozen=True, slots=True)
class Plan:
    """What a run is asked to do. docs/start/migration.md explains the flags that these fields come from."""

    buckets: Sequence[str]  # empty for all of the source's buckets
    skipped: Collection[str]  # names from SKIPPABLE
    deletes: bool
    rechecks: bool
    jobs: int
    journal_file: str
    keys_file: str | None
    iam_export_file: str | None
    state_file: str  # the destination's, or ""
    large_jobs: int | None = None  # a lower limit for large objects, whose buffers take memory on both sides
    copies_settings: bool = True  # and identities; otherwise only the buckets and their versions


def migrate(source: Service, here: Service, admin: AdminConnection, plan: Plan, report: Report) -> None:
    """Copy `source` to `here`, whose administration API is `admin`. This needs `runtime.enable_gevent()`.

    A problem with a single object or setting goes into the report, and the run continues.

    Raises: ConfigError; AdminError, OSError, S3Error, or apsw.Error from the journal, if the run has to stop.
    """
    theirs, ours = identify(source, needs_buckets=not plan.buckets), identify(here)
    if source.url.replace("localhost", "127.0.0.1") == here.url or is_same_store(theirs, ours):
        raise ConfigError(f"{source.url} is BleepStore itself, or a copy of its store")
    names = list(dict.fromkeys(plan.buckets or theirs.buckets))
    further_keys = read_further_keys(plan.keys_file, {*names, *theirs.buckets}) if plan.keys_file else {}
    if source.is_minio and not isinstance(source.client, VolumeClient):
        report.warnings.append(_HIDDEN_KEYS)
    state = {} if "identities" in plan.skipped else minio_iam.read(source, plan.iam_export_file, report)
    report.identities = sum(map(len, state.values()))
    listed = state | ({} if plan.buckets else {"buckets": [{"name": name} for name in names]})
    knows_all_identities = not report.problems  # one that could not be translated still exists at the source
    state["buckets"] = [entry for name in names if (entry := read_bucket(source, name, plan.skipped, report))]
    found = admin.request("GET", "state")
    administered = {each["name"] for each in found["state"]["buckets"]}
    if ours.id not in ("", found["store"]) or not ours.buckets.keys() <= administered:
        raise ConfigError("--to and --to-admin are the addresses of different servers")
    with closing(Journal(plan.journal_file, found["store"], source.url, theirs.id, is_dry=report.is_dry)) as journal:
        if not recognise(source, theirs, ours, names, journal, report):
            return
        merge = SettingsMerge(admin, journal, report)
        ignores_acls = source.is_minio and "public_access_block" not in plan.skipped
        state["buckets"] = merge.create_buckets(state["buckets"], ignores_acls=ignores_acls)
        report.buckets.update({each["name"]: Counts() for each in state["buckets"]})
        if "objects" not in plan.skipped:
            wanted = Options(
                deletes=plan.deletes,
                rechecks=plan.rechecks,
                keeps_encryption="encryption" not in plan.skipped,
                accepts_etags="etags" in plan.skipped,
                can_encrypt=merge.can_encrypt(),
                retaining=merge.retaining(state["buckets"]),
                seeds=_seeds(plan.state_file),
                trusts_journal="recheck" in plan.skipped,
                further_keys=further_keys,
                directory=None if report.is_dry else os.path.dirname(os.path.abspath(plan.journal_file)),
            )
            mirrors = [
                Mirror(source.bucket(name), here.bucket(name), journal, report, wanted)
                for name in (each["name"] for each in state["buckets"])
            ]
            copy_all(mirrors, report, plan.jobs, wanted.directory, plan.large_jobs or plan.jobs)
            if not plan.copies_settings:
                return
            for mirror, entry in zip(mirrors, state["buckets"], strict=True):
                _hold_back(entry, mirror, merge, report)
        merge.merge(state)
        _advise_resync(merge.replicating(), report)
        merge.follow_removals(listed, deletes=plan.deletes and knows_all_identities)
        if plan.deletes and journal.is_new and ONLY_HERE in report.notes:
            reason = f"{plan.journal_file} knows no earlier run between these two; name their --journal"
            report.fail("--delete", reason)


def _seeds(state_file: str) -> dict[str, dict[str, Path]]:
    with suppress(ConfigError):  # the file may need variables that only the server has
        return StateFile(state_file).seeds if state_file else {}
    return {}


def _hold_back(entry: Entry, mirror: Mirror, merge: SettingsMerge, report: Report) -> None:
    """Remove the settings from a bucket's entry that must not take effect yet."""
    for name in _HELD_BACK if report.buckets[mirror.name].missing else ():
        if entry.pop(name, None) not in (None, BARE_LOCK):
            reason = "waits until all objects are copied; a run with --skip objects sets it regardless"
            report.fail(f"bucket {mirror.name}: {name}", reason)
    # An expiry rule is a common way to empty the old bucket after a switch.
    if (mirror.has_own_writes or mirror.is_emptied) and merge.has_new_lifecycle(entry):
        doubt = "the source's new rules would also act on objects that exist only here"
        if not report.confirms(f"bucket {mirror.name}: lifecycle", doubt, "copy the rules"):
            del entry["lifecycle"]


def _advise_resync(replicating: list[str], report: Report) -> None:
    for name in replicating:
        if (counts := report.buckets.get(name)) and (counts.updated or counts.deleted):
            advice = "Replication does not send this run's updates and deletions on; run `bleepstore admin replication resync BUCKET`"
            report.note(advice, f"bucket {name}")
