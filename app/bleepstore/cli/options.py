"""The options of the commands that have only a few. commands.py lists the commands."""

from __future__ import annotations

from argparse import ArgumentParser


def fsck(parser: ArgumentParser) -> None:
    parser.add_argument("--quick", action="store_true", help="check only that each blob exists and has the right size")
    parser.add_argument(
        "--adopt",
        action="store_true",
        help="first recover orphaned blobs as objects in the bucket lost-and-found",
    )
    parser.add_argument(
        "--renew-checksums",
        action="store_true",
        help="first rewrite the checksums of a database that another program, such as sqlite3, has copied or "
        "modified; the server must be stopped",
    )


def sweep(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--confirm-orphans",
        action="store_true",
        help="first resume deletes that were suspended because of too many orphans; those orphans are deleted "
        "when their quarantine ends",
    )


def move_bucket(parser: ArgumentParser) -> None:
    parser.usage = "bleepstore move-bucket [OPTION …] BUCKET BACKEND"
    parser.add_argument("bucket", metavar="BUCKET")
    parser.add_argument("backend", metavar="BACKEND", help="a name from storage.backends, or main for storage.backend")
    parser.add_argument(
        "--dry-run", action="store_true", dest="dry_run", help="show what would be moved, without moving it"
    )


def move_prefix(parser: ArgumentParser) -> None:
    parser.usage = "bleepstore mv [OPTION …] s3://BUCKET/SOURCE/ s3://BUCKET/DESTINATION/"
    parser.add_argument("source", metavar="SOURCE", help="the prefix to rename, as s3://BUCKET/PREFIX/")
    parser.add_argument("destination", metavar="DESTINATION", help="the new prefix, in the same bucket")
    parser.add_argument(
        "--overwrite", action="store_true", help="replace existing objects at the destination instead of keeping both"
    )


def lifecycle_preview(parser: ArgumentParser) -> None:
    parser.usage = "bleepstore lifecycle preview [OPTION …] BUCKET"
    parser.add_argument("bucket", metavar="BUCKET")
    parser.add_argument(
        "--rules",
        metavar="FILE",
        help="preview these rules instead of the bucket's: XML, or JSON in the format of `aws s3api`",
    )


def clock(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--accept",
        action="store_true",
        help="first set the store's date to this machine's clock; make sure that it is correct, because objects "
        "that have expired by then are deleted",
    )


def healthcheck(parser: ArgumentParser) -> None:
    parser.add_argument("--live", action="store_true", help="only check whether the server is running")
    parser.set_defaults(is_anonymous=True, needs_no_data=True)


def presign(parser: ArgumentParser) -> None:
    parser.set_defaults(needs_no_data=True)
    parser.usage = "bleepstore presign [OPTION …] METHOD BUCKET KEY"
    parser.add_argument("method", metavar="METHOD", help="GET, PUT, HEAD, DELETE")
    parser.add_argument("bucket", metavar="BUCKET")
    parser.add_argument("key", metavar="KEY")
    parser.add_argument(
        "--expires",
        type=int,
        default=3_600,
        metavar="SECONDS",
        help="how long the URL is valid; default: 3600, maximum: 604800",
    )
    parser.add_argument(
        "--endpoint",
        default="",
        metavar="URL",
        help="URL of the server; default: built from server.host and server.port",
    )
    parser.add_argument(
        "--user", default="", metavar="NAME", help="user whose key signs the URL; default: the root user"
    )
