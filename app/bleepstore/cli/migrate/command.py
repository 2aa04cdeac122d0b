"""Runs a migration: first the buckets, then their versions, and last the identities and the buckets' settings.

The settings come last so that they do not act on the copies: a default retention would lock them, for example.
"""

from __future__ import annotations

import argparse
import os
import signal
import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NoReturn

import apsw

from bleepstore import runtime
from bleepstore.cli.admin.client import ENDPOINT_VARIABLE, AdminClient, AdminError
from bleepstore.cli.endpoint import endpoint
from bleepstore.cli.invocation import INTERRUPTED, OK, PROBLEMS, Invocation
from bleepstore.cli.migrate import minio_iam
from bleepstore.cli.migrate.identity import identify, is_same_store, recognise
from bleepstore.cli.migrate.inventory import read_further_keys
from bleepstore.cli.migrate.journal import Journal
from bleepstore.cli.migrate.objects import Mirror, Options
from bleepstore.cli.migrate.options import JOBS_MAX
from bleepstore.cli.migrate.report import ONLY_HERE, Counts, Report
from bleepstore.cli.migrate.scheduler import copy_all
from bleepstore.cli.migrate.service import Service, checked_url, open_source
from bleepstore.cli.migrate.settings import SettingsMerge, read_bucket
from bleepstore.cli.origin_guard import require_outside
from bleepstore.cli.trust import trusting
from bleepstore.config import Config, ConfigError
from bleepstore.config.state_file.bucket_settings import SETTINGS
from bleepstore.config.state_file.file import StateFile
from bleepstore.config.state_file.schema import Entry
from bleepstore.domain.errors import S3Error
from bleepstore.s3_client.client import Client

ADMIN_WAIT_MAX_S: Final = 3_600

_SKIPPABLE: Final = sorted(
    {"etags", "identities", "objects", "quota", "recheck", *SETTINGS} - {"versioning", "object_lock"}
)
_HELD_BACK: Final = ("lifecycle", "object_lock", "quota")  # they would expire, lock or refuse what a later run copies
_HIDDEN_KEYS: Final = (
    "MinIO can hide a key such as photo/thumb from its listings while the object photo exists. If your applications "
    "write such keys, name them with --keys."
)


def migrate(invocation: Invocation) -> int:
    options = invocation.options
    report = Report(is_dry=options.dry_run, prints_notes=options.all_differences, agrees=options.yes)
    _check(options)
    require_outside(invocation.config, None, options.journal)
    for name in options.skip:
        report.note("Left out by --skip", name)
    runtime.enable_gevent()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _stop)
    try:
        _run(invocation.config, options, report)
    except (S3Error, AdminError, OSError, apsw.Error) as error:
        report.fail("stopped", f"{options.journal}: {error}" if isinstance(error, apsw.Error) else str(error))
    report.print(as_json=options.as_json)
    return PROBLEMS if report.problems else OK


def _check(options: argparse.Namespace) -> None:
    options.skip = [name for each in options.skip for name in each.split(",")]
    if unknown := set(options.skip) - set(_SKIPPABLE):
        raise ConfigError(f"--skip: {unknown.pop()} is not one of {', '.join(_SKIPPABLE)}")
    if not 1 <= options.jobs <= JOBS_MAX:
        raise ConfigError(f"--jobs: expected a number from 1 to {JOBS_MAX}")
    options.to_admin = options.to_admin or os.environ.get(ENDPOINT_VARIABLE, "")
    if bool(options.to) != bool(options.to_admin):
        raise ConfigError(f"give both --to and --to-admin (or {ENDPOINT_VARIABLE}), or neither")


def _run(config: Config, options: argparse.Namespace, report: Report) -> None:
    source = open_source(options.source, options.source_cert_file, config.client)
    here, admin = _destination(config, options)
    theirs, ours = identify(source, needs_buckets=not options.bucket), identify(here)
    if source.url.replace("localhost", "127.0.0.1") == here.url or is_same_store(theirs, ours):
        raise ConfigError(f"{source.url} is BleepStore itself, or a copy of its store")
    names = list(dict.fromkeys(options.bucket or theirs.buckets))
    further_keys = read_further_keys(options.keys, {*names, *theirs.buckets}) if options.keys else {}
    if source.is_minio:
        report.warnings.append(_HIDDEN_KEYS)
    state = {} if "identities" in options.skip else minio_iam.read(source, options.iam_export, report)
    listed = state | ({} if options.bucket else {"buckets": [{"name": name} for name in names]})
    knows_all_identities = not report.problems  # one that could not be translated still exists at the source
    state["buckets"] = [entry for name in names if (entry := read_bucket(source, name, options.skip, report))]
    found = admin.request("GET", "state")
    administered = {each["name"] for each in found["state"]["buckets"]}
    if ours.id not in ("", found["store"]) or not ours.buckets.keys() <= administered:
        raise ConfigError("--to and --to-admin are the addresses of different servers")
    with closing(Journal(options.journal, found["store"], source.url, theirs.id, is_dry=options.dry_run)) as journal:
        if not recognise(source, theirs, ours, names, journal, report):
            return
        merge = SettingsMerge(admin, journal, report)
        state["buckets"] = merge.create_buckets(state["buckets"])
        report.buckets.update({each["name"]: Counts() for each in state["buckets"]})
        if "objects" not in options.skip:
            wanted = Options(
                deletes=options.delete,
                rechecks=options.recheck,
                keeps_encryption="encryption" not in options.skip,
                accepts_etags="etags" in options.skip,
                can_encrypt=merge.can_encrypt(),
                retaining=merge.retaining(state["buckets"]),
                seeds=_seeds(config),
                trusts_journal="recheck" in options.skip,
                further_keys=further_keys,
                directory=None if options.dry_run else os.path.dirname(os.path.abspath(options.journal)),
            )
            mirrors = [
                Mirror(source.bucket(name), here.bucket(name), journal, report, wanted)
                for name in (each["name"] for each in state["buckets"])
            ]
            copy_all(mirrors, report, options.jobs, wanted.directory)
            for mirror, entry in zip(mirrors, state["buckets"], strict=True):
                _hold_back(entry, mirror, merge, report)
        merge.merge(state)
        _advise_resync(merge.replicating(), report)
        merge.follow_removals(listed, deletes=options.delete and knows_all_identities)
        if options.delete and journal.is_new and report.has_noted(ONLY_HERE):
            report.fail("--delete", f"{options.journal} knows no earlier run between these two; name their --journal")


def _destination(config: Config, options: argparse.Namespace) -> tuple[Service, AdminClient]:
    url = checked_url("--to", options.to or endpoint(config))
    cert_file = options.cert_file or ("" if options.to else config.server.tls.cert_file)
    try:
        admin = AdminClient(config, options.to_admin, cert_file)
    except ConfigError as error:
        raise ConfigError(str(error).replace("--endpoint", "--to-admin")) from None
    admin.wait_up_to(ADMIN_WAIT_MAX_S)
    keys, tls = (config.auth.access_key, config.auth.secret_key), trusting(cert_file, config.client)
    return Service("BleepStore", Client(url, "", config.server.region or "us-east-1", *keys, tls=tls)), admin


def _seeds(config: Config) -> dict[str, dict[str, Path]]:
    with suppress(ConfigError):  # the file may need variables that only the server has
        return StateFile(config.server.state_file).seeds if config.server.state_file else {}
    return {}


def _hold_back(entry: Entry, mirror: Mirror, merge: SettingsMerge, report: Report) -> None:
    """Remove the settings from a bucket's entry that must not take effect yet."""
    for name in _HELD_BACK if report.buckets[mirror.name].missing else ():
        if entry.pop(name, None) not in (None, {"ObjectLockEnabled": "Enabled"}):
            reason = "waits until all objects are copied; a run with --skip objects sets it regardless"
            report.fail(f"bucket {mirror.name}: {name}", reason)
    # An expiry rule is a common way to empty the old bucket after a switch.
    if (mirror.has_own_writes or mirror.is_emptied) and merge.has_new_lifecycle(entry):
        doubt = "the source's new rules would also act on objects that exist only here"
        if not report.confirms(f"bucket {mirror.name}: lifecycle", doubt, "copy the rules"):
            del entry["lifecycle"]


def _advise_resync(replicating: list[str], report: Report) -> None:
    for name in replicating:
        if (counts := report.buckets.get(name)) and (counts.copied or counts.updated or counts.deleted):
            advice = "Replication does not send this run's changes on; run `bleepstore admin replication resync BUCKET`"
            report.note(advice, f"bucket {name}")


def _stop(*_: object) -> NoReturn:
    """Exit at once. A run must survive kill -9, so there is nothing to clean up."""
    os.write(sys.stderr.fileno(), b"\nbleepstore: interrupted; run the command again to continue\n")
    os._exit(INTERRUPTED)
