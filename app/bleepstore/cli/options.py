"""The command lines of the commands other than the server."""

# ruff: noqa: PLW0108 - the lambdas keep a command's module from being imported until the command runs

from __future__ import annotations

from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Collection
from contextlib import suppress
from typing import TYPE_CHECKING

from bleepstore.cli import cluster_options, disk_options, tier_options
from bleepstore.cli.invocation import Commands
from bleepstore.cli.migration import options as migration_options
from bleepstore.cli.spellings import add_confirm, add_dry_run, add_endpoint_url, whole_seconds
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.cli import (
        clock,
        cluster,
        confirm_restore,
        disk,
        export_import,
        health,
        identity_key,
        lifecycle,
        presign,
        salvage,
        scrub,
        store,
        tier,
    )
    from bleepstore.cli.backup import command as backup, safety_copies
    from bleepstore.cli.migration import command as migration
else:
    backup = LazyModule("bleepstore.cli.backup.command")
    clock = LazyModule("bleepstore.cli.clock")
    cluster = LazyModule("bleepstore.cli.cluster")
    confirm_restore = LazyModule("bleepstore.cli.confirm_restore")
    disk = LazyModule("bleepstore.cli.disk")
    export_import = LazyModule("bleepstore.cli.export_import")
    health = LazyModule("bleepstore.cli.health")
    identity_key = LazyModule("bleepstore.cli.identity_key")
    lifecycle = LazyModule("bleepstore.cli.lifecycle")
    migration = LazyModule("bleepstore.cli.migration.command")
    presign = LazyModule("bleepstore.cli.presign")
    safety_copies = LazyModule("bleepstore.cli.backup.safety_copies")
    salvage = LazyModule("bleepstore.cli.salvage")
    scrub = LazyModule("bleepstore.cli.scrub")
    store = LazyModule("bleepstore.cli.store")
    tier = LazyModule("bleepstore.cli.tier")


def add_store_commands(commands: Commands, groups: Collection[str]) -> None:
    _add_checks(commands)
    group = commands.group("disk", "Inspect and change the disks of the erasure backend.")
    if "disk" in groups:
        disk_options.add_commands(group, lambda call: disk.COMMANDS[call.options.action](call))
    group = commands.group("tier", "Inspect, flush and rebuild the tiered backend.")
    if "tier" in groups:
        tier_options.add_commands(group, lambda call: tier.run(call))
    group = commands.group("cluster", "Inspect and change a cluster. Run on a node.")
    if "cluster" in groups:
        cluster_options.add_commands(group, lambda call: cluster.run(call))
    _add_moves(commands)
    _add_expiry(commands)
    _add_backup(commands)
    _add_safety_copies(commands)
    _add_export(commands)
    text = "Let the server start without the secret that encrypted the users' keys. Those keys stop working."
    parser = commands.add("reset-identity-key", lambda call: identity_key.reset(call), text)
    add_dry_run(parser, "only show what would stop working")
    text = "Copy MinIO, its drives or another S3 service into a running BleepStore."
    migration_options.add_options(commands.add("migrate", lambda call: migration.migrate(call), text, "SOURCE"))


def add_healthcheck(commands: Commands) -> None:
    text = "Check whether the configured server is ready. The exit code is 0 if it is."
    parser = commands.add("healthcheck", lambda call: health.run(call), text)
    parser.add_argument("--live", action="store_true", help="only check whether the server is running")
    text = "also succeed in a set-up container, which has run `mc alias set` and has no server"
    parser.add_argument("--or-set-up", action="store_true", help=text)
    parser.set_defaults(is_anonymous=True, needs_no_data=True)


def add_presign(commands: Commands) -> None:
    text = "Print a presigned URL, which lets anyone make the given request without credentials."
    parser = commands.add("presign", lambda call: presign.run(call), text, "METHOD BUCKET KEY")
    parser.set_defaults(needs_no_data=True)
    parser.add_argument("method", metavar="METHOD", help="the HTTP method: GET, PUT, HEAD or DELETE")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket's name")
    parser.add_argument("key", metavar="KEY", help="the object's key")
    parser.add_argument(
        "--expires",
        type=whole_seconds,
        default=3_600,
        metavar="DURATION",
        help="how long the URL is valid, in seconds or as in 30m; default: 1h, maximum: 7d",
    )
    add_endpoint_url(parser, "URL of the server; default: built from server.host and server.port")
    parser.add_argument(
        "--user",
        default="",
        metavar="NAME",
        help="configured or stored user whose key signs the URL; default: the root user",
    )


def _add_checks(commands: Commands) -> None:
    text = "Check that every object's data is intact and that no data is orphaned. Read-only by default."
    parser = commands.add("fsck", lambda call: store.fsck(call), text)
    parser.add_argument("--quick", action="store_true", help="check only that each blob exists and has the right size")
    parser.add_argument(
        "--adopt",
        action="store_true",
        help="first recover orphaned blobs as objects in the bucket lost-and-found, which only root can use",
    )
    parser.add_argument(
        "--renew-checksums",
        action="store_true",
        help="first rewrite the checksums of a database that another program, such as sqlite3, has copied or "
        "modified; the server must be stopped",
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON")

    text = "Copy the readable rows of a damaged SQLite database into a new one, and report what is lost."
    parser = commands.add("salvage", lambda call: salvage.run(call), text)
    parser.set_defaults(is_anonymous=True)
    parser.add_argument(
        "--accept", action="store_true", help="accept the result, so that the store takes writes and serves all users"
    )

    text = "Delete data that no object refers to. A running server does this automatically."
    parser = commands.add("sweep", lambda call: store.sweep(call), text)
    parser.add_argument(
        "--confirm-orphans",
        action="store_true",
        help="first resume deletes that were suspended because of too many orphans; those orphans are deleted "
        "when their quarantine ends",
    )

    text = "Verify the stored data, and repair it from other copies. Exits with 3 if data is lost."
    parser = commands.add("scrub", lambda call: scrub.scrub(call), text)
    parser.add_argument("--json", action="store_true", help="print the result as JSON")


def _add_moves(commands: Commands) -> None:
    text = "Move a bucket's data to another backend while the bucket is in use."
    parser = commands.add("move-bucket", lambda call: store.move_bucket(call), text, "BUCKET BACKEND")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket's name")
    parser.add_argument("backend", metavar="BACKEND", help="a name from storage.backends, or main for storage.backend")
    add_dry_run(parser, "show what would be moved, without moving it")

    text = "Rename all objects under a prefix while the bucket is in use. No data is copied."
    parser = commands.add(
        "mv", lambda call: store.move_prefix(call), text, "s3://BUCKET/SOURCE/ s3://BUCKET/DESTINATION/"
    )
    parser.add_argument("source", metavar="SOURCE", help="the prefix to rename, as s3://BUCKET/PREFIX/")
    parser.add_argument("destination", metavar="DESTINATION", help="the new prefix, in the same bucket")
    parser.add_argument(
        "--overwrite", action="store_true", help="replace existing objects at the destination instead of keeping both"
    )


def _add_expiry(commands: Commands) -> None:
    group = commands.group("lifecycle", "Inspect lifecycle rules.")
    text = "List what a bucket's lifecycle rules will delete, and when. Changes nothing."
    parser = group.add("preview", lambda call: lifecycle.preview(call), text, "BUCKET")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket's name, or s3://BUCKET")
    parser.add_argument(
        "--rules",
        metavar="FILE",
        help="preview these rules instead of the bucket's: XML, or JSON in the format of `aws s3api`",
    )

    text = "Compare the store's date, which governs object locks and expiry, with the wall clocks."
    parser = commands.add("clock", lambda call: clock.show(call.config, accepts=call.options.accept), text)
    parser.add_argument(
        "--accept",
        action="store_true",
        help="first set the store's date to this machine's clock; make sure that it is correct, because objects "
        "that have expired by then are deleted",
    )


def _add_backup(commands: Commands) -> None:
    text = "Back up all data to a directory or an S3 bucket while the server runs."
    parser = commands.add("backup", lambda call: backup.backup(call), text, "PLACE")
    _add_repository_options(parser)
    parser.add_argument(
        "--list", action="store_true", dest="lists", help="list the snapshots in PLACE instead of backing up"
    )
    parser.add_argument(
        "--keep", type=_snapshots_to_keep, metavar="N", help="after the backup, remove all but the newest N snapshots"
    )
    parser.add_argument(
        "--skip-damaged", action="store_true", dest="skips_damaged", help="skip objects that cannot be read"
    )
    parser.add_argument(
        "--supersede",
        action="store_true",
        dest="supersedes",
        help="back up even if this store is read-only, or older than the newest snapshot in PLACE",
    )
    parser.add_argument("--json", action="store_true", help="print the result or the list as JSON")
    text = "Restore a backup or a safety copy into an empty data directory, database or cluster."
    parser = commands.add("restore", lambda call: backup.restore(call), text, "PLACE")
    _add_repository_options(parser)
    parser.add_argument("--snapshot", metavar="ID", help="snapshot to restore; default: the newest")
    parser.add_argument("--verify", action="store_true", help="check that the backup is complete, without restoring it")
    parser.add_argument(
        "--skip-damaged",
        action="store_true",
        dest="skips_damaged",
        help="restore the undamaged objects of a damaged backup",
    )
    parser.add_argument(
        "--without-identity-key",
        action="store_true",
        help="restore even if the configuration lacks the secret that encrypted the users' keys",
    )
    add_confirm(parser)
    text = "Let a restored, imported or rebuilt store start replication, events and scheduled backups."
    commands.add("confirm-restore", lambda call: confirm_restore.run(call), text).set_defaults(is_anonymous=True)


def _add_safety_copies(commands: Commands) -> None:
    group = commands.group("safety-copies", "List and release the server's automatic copies of its SQLite metadata.")
    parser = group.add("list", lambda call: safety_copies.list_copies(call), "List the safety copies, oldest first.")
    parser.set_defaults(is_anonymous=True)
    text = "Delete the held copies, which date from before damage, a salvage or a restore."
    parser = group.add("release", lambda call: safety_copies.release(call), text, "[COPY …]")
    parser.add_argument("names", nargs="*", metavar="COPY", help="delete these copies instead, whether held or not")
    parser.set_defaults(is_anonymous=True)


def _add_export(commands: Commands) -> None:
    text = "Write all metadata to a file that any metadata engine can load."
    parser = commands.add("export", lambda call: export_import.export(call), text, "FILE")
    parser.add_argument(
        "file", metavar="FILE", help="file or pipe to write to, or - for standard output; an existing file is replaced"
    )
    parser.add_argument(
        "--with-secrets",
        action="store_true",
        dest="has_secrets",
        help="include users' secret keys and stored targets, encrypted as they are in the store",
    )
    parser.set_defaults(is_anonymous=True)
    text = "Load metadata from a file written by `bleepstore export`. Stop all servers first, unless they run rqlite."
    parser = commands.add("import", lambda call: export_import.import_(call), text, "FILE")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument(
        "file", metavar="FILE", nargs="?", help="file or pipe to read, optionally gzipped, or - for standard input"
    )
    source.add_argument(
        "--abandon", action="store_true", help="abandon an unfinished import, keeping the data already loaded"
    )
    parser.add_argument(
        "--replace",
        action="store_true",
        help="replace existing buckets and users with those in the file instead of skipping them",
    )
    add_confirm(parser)
    parser.set_defaults(is_anonymous=True)


def _add_repository_options(parser: ArgumentParser) -> None:
    parser.add_argument("repository", metavar="PLACE", help="the backup repository: a directory, or s3://bucket/prefix")
    add_endpoint_url(
        parser, "URL of an S3-compatible service; default: backup.endpoint_url for backup.repository, else AWS"
    )
    parser.add_argument(
        "--metadata-only", action="store_true", help="skip object data, which must be protected by other means"
    )
    parser.add_argument("--scratch", metavar="DIR", help="directory for a temporary copy of the metadata")
    # Neither command checks signatures, and the machine that restores a backup may have no keys configured yet.
    parser.set_defaults(is_anonymous=True)


def _snapshots_to_keep(text: str) -> int:
    with suppress(ValueError):
        if int(text) >= 1:
            return int(text)
    raise ArgumentTypeError(f"must be 1 or more, not {text!r}; without the flag, all snapshots are kept")
