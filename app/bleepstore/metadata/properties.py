"""Declares every system property, and the transfers that keep it. All other transfers drop it.

A value is text, and "" while it is unset. The module that owns a property may give it another encoding.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from bleepstore.metadata.base import STORE_NOTE, MetadataStore
from bleepstore.metadata.system_property import Property, Transfer

PER_BUCKET_MAX: Final = 200  # any further properties of a bucket outlive it

_NEVER: Final = Transfer(0)
_SAME_STORAGE: Final = Transfer.METADATA_RESTORE | Transfer.REBUILD
_DATABASE: Final = _SAME_STORAGE | Transfer.FULL_RESTORE | Transfer.CONVERSION  # all that copy the whole database
_EXPORTED: Final = _DATABASE | Transfer.EXPORT
_WITH_USERS: Final = _DATABASE | Transfer.SECRET_EXPORT

DECLARED: Final[list[Property[str]]] = []  # exports have this order


def _declare(name: str, kept_by: Transfer, subject: str) -> Property[str]:
    DECLARED.append(Property(name, kept_by, subject, lambda text: text or "", str))
    return DECLARED[-1]


IDENTITY_KEY = _declare("identity_key", _WITH_USERS | Transfer.REHEARSAL, "the identity key")
KEY_EPOCHS = _declare("configured_key_epochs", _WITH_USERS, "the epochs of the configured keys")
LOGOUTS = _declare("console_logouts", _WITH_USERS, "the console's sessions")
TARGETS = _declare("notification_targets", _WITH_USERS | Transfer.REHEARSAL, "the notification targets")
POLICIES_BOUND = _declare("policies_bound", _DATABASE | Transfer.REHEARSAL, "the sign that old policies have ids")
MEMBERSHIPS = _declare("session_membership/*", _DATABASE, "the groups of sessions")
LAST_USES = _declare("last_use/*", _DATABASE, "the last use of keys and roles")
# A restore loses the uses since its backup, so tracking begins again.
LAST_USE_SINCE = _declare("last_use_since", Transfer.CONVERSION, "the time since which uses are tracked")

BACKUP_RUNS = _declare("backup_runs", _EXPORTED, "the list of backups")
BACKUP_SNAPSHOTS = _declare("backup_snapshots/*", _DATABASE, "the list of a repository's snapshots")
BACKUP_SCHEDULE = _declare("schedule.backup", _DATABASE, "the schedule of backups")
MANUAL_BACKUP = _declare("manual_backup", _DATABASE, "the record of the last backup by hand")
SAFETY_COPY_SCHEDULE = _declare("schedule.safety_copy", _NEVER, "the schedule of safety copies")
KEY_CHECKS = _declare("master_keys", _EXPORTED, "the check values of the master keys")  # every import merges them
REMOVED_KEYS = _declare("removed_master_keys", _NEVER, "the searches for objects of removed master keys")
STORE_ID = _declare(STORE_NOTE, _EXPORTED, "the store's id")
SLASHES = _declare("slashes", _EXPORTED | Transfer.REHEARSAL, "the rule for slashes")  # see core/buckets/slashes.py

# A store recognises new storage by its blobs, and a rebuild has a new hot tier. Kept records lose their sessions.
_declare("place:main", Transfer.METADATA_RESTORE, "the main backend's ownership record")
OWNERSHIP = _declare("place:*", _SAME_STORAGE, "a backend's ownership record")
SESSION = _declare("run", _SAME_STORAGE, "the store's session")
TICKS = _declare("ticks", _DATABASE, "the store's counter")
CLOCK = _declare("time", _DATABASE, "the store's clock")
FORMER_CLOCK = _declare("clock", _DATABASE, "the clock as early releases stored it")

# Restores, rebuilds and imports set this, so that replication does not send outdated changes over newer ones.
RESTORED_MS = _declare("restored", Transfer.CONVERSION, "the time of the last restore")
# Releases up to 0.28 neither set nor use this, so that a rolling upgrade never moves a sequencer back.
EVENT_EPOCH_S = _declare("event_epoch", _DATABASE, "the time that the sequencers of events begin with")
RESTORE_HOLD = _declare("restore_hold", _DATABASE, "the hold of a restored store")  # see core/restore_hold.py
SALVAGE = _declare("salvage", _DATABASE, "the report of a salvage that the operator has not accepted")
# No S3 server starts while one of these three shows unfinished work.
RESTORING = _declare("restoring", _NEVER, "the id of the snapshot whose blobs are being restored")
LOADING = _declare("loading_metadata", _DATABASE, "the step that a cluster's restore has reached")
IMPORT = _declare("import", _DATABASE, "the progress of the import")

# Rows that a restore loses may have referred to the listed blobs, so their quarantine must start again.
QUARANTINE = _declare("orphans.*", Transfer.CONVERSION, "a backend's quarantine")
GC_PINS = _declare("backup", _NEVER, "the GC pins")
DAMAGE = _declare("damage", _DATABASE, "the record of damage")
CONVERTED = _declare("converted", _DATABASE, "the backend from which the cluster was converted")
LAYOUT = _declare("layout", _DATABASE, "the layout of the disks")
SURVEY = _declare("survey", _DATABASE, "the progress of healing")
COLD_TIER = _declare("cold_tier", _NEVER, "the cold tier on which a cluster's nodes have agreed")
SHIPPER = _declare("tier_shipper", _NEVER, "the node that ships to the cold tier")
LOST_BLOBS = _declare("lost", _DATABASE, "the list of lost blobs")

TASKS = _declare("tasks", _DATABASE, "the list of background tasks")
LEASES = _declare("feed.lease.*", _NEVER, "a lease")
SUBSCRIBED = _declare("feed.subscribed.*", _DATABASE, "a consumer's last subscription")
DROPPED = _declare("feed.dropped.*", _DATABASE, "the consumer's position")
LISTENED_UNTIL_MS = _declare("feed.listened", _DATABASE, "the time until which the feed has a listener")
QUEUE_LOSSES = _declare("queue_losses", _DATABASE, "the queue's losses")
REPLICATION = _declare("replication:*", _DATABASE, "the progress of replication")
LIFECYCLE_CURSORS = _declare("lifecycle", _DATABASE, "the progress of lifecycle rules")  # but see kv/backup
STATE_FILE = _declare("state_file", _DATABASE, "the digest of the last state file that was applied")
DEFAULT_ACCESS = _declare("default_bucket_access", _DATABASE, "the public access of default buckets")
MANAGED_KEYS = _declare("managed_keys/*", _DATABASE, "the access keys that a state file's manager has created")

JOB_EPOCH = _declare("batch_epoch", _NEVER, "the epoch of batch jobs")  # without it, running jobs are suspended
JOBS_CHANGED = _declare("batch_changed", _DATABASE, "the generation of batch jobs")
JOB_PROGRESS = _declare("batch_progress", _DATABASE, "the checkpoints of batch jobs")
REPORTS = _declare("reports/bucket/*", _DATABASE, "the state of a bucket's reports")
REPORTS_SUMMARY = _declare("reports/summary", _DATABASE, "the summary of all reports")
REPORTS_CHANGED = _declare("reports/changed", _DATABASE, "the generation of reports")

ORIGINS = _declare("origins/bucket/*", Transfer.CONVERSION, "the status of a bucket's origin")  # without it, no scans
ORIGINS_CHANGED = _declare("origins/changed", _DATABASE, "the generation of origins")
GATEWAY = _declare("origins/gateway", _EXPORTED, "the gateway's root")
KEY_LOCKS = _declare("origins/lock/*", _NEVER, "the lock on a key of a writable origin")

# A job that a restore revived would undo a later day's work.
HISTORY_JOBS = _declare("history/jobs", Transfer.CONVERSION, "the list of rewinds and forks")
HISTORY_JOB = _declare("history/job/*", Transfer.CONVERSION, "the record of a rewind or fork")

# Engines write these themselves, and convert or remove them when they copy their database.
_declare("schema_version", _DATABASE, "the version of rqlite's schema")
_declare("schema_oldest", _DATABASE, "the oldest schema version that may write to rqlite")
_declare("identities", _DATABASE, "the generation of identities in rqlite")
_declare("usage", _DATABASE, "the sign that a key-value engine has counted its usage")
_declare("rename *", _DATABASE, "the client token of a rename")


def is_read_by_requests(name: str) -> bool:
    """Return whether ListBuckets or DeleteBucket reads a property. The sweep depends on none of these."""
    return any(each.covers(name) for each in (STORE_ID, REPLICATION, REPORTS, ORIGINS, LEASES.of("origin.*")))


def of_bucket(metadata: MetadataStore, bucket: str) -> list[tuple[str, str]]:
    """Return (name, text) for the properties that are deleted with a bucket. Raises: NoSuchBucket."""
    id_ = metadata.bucket(bucket).id
    found = list(metadata.list_notes(REPLICATION.of(f"{id_}:").name, PER_BUCKET_MAX))
    for each in (REPORTS.of(bucket), ORIGINS.of(str(id_)), LEASES.of(f"origin.{id_}")):
        if text := each.read(metadata):
            found.append((each.name, text))
    return found


def kept(texts: Mapping[str, str], transfer: Transfer) -> dict[str, str]:
    """Return what a transfer keeps. The first matching declaration decides. Unknown names stay with the database."""
    return {
        name: text
        for name, text in texts.items()
        if transfer in next((each.kept_by for each in DECLARED if each.covers(name)), _DATABASE)
    }


def kept_by(transfers: Transfer) -> list[Property[str]]:
    """Return the declared properties that any of these transfers keeps."""
    return [each for each in DECLARED if each.kept_by & transfers]
