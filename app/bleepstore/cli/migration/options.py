"""The command line of `bleepstore migrate`. The command is in command.py."""

from __future__ import annotations

import argparse
from typing import Final

from bleepstore.cli.spellings import add_dry_run

JOBS: Final = 64
JOBS_MAX: Final = 256


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(needs_no_data=True)
    add = parser.add_argument
    add(
        "source",
        metavar="SOURCE",
        nargs="+",
        help="URL of the service, such as http://minio:9000, whose keys are AWS_ACCESS_KEY_ID and "
        "AWS_SECRET_ACCESS_KEY; or the drives of a stopped MinIO, such as /data{1...4}",
    )
    add_dry_run(parser, "show what would be copied and what cannot be, and change nothing")
    add("--bucket", action="append", default=[], metavar="NAME", help="copy only this bucket; may be repeated")
    add(
        "--skip",
        action="append",
        default=[],
        metavar="WHAT",
        help="what to leave out, comma-separated: identities, objects, encryption, etags (their check), recheck, or a "
        "bucket setting such as lifecycle",
    )
    add(
        "--delete",
        action="store_true",
        help="delete the copies of what was deleted at the source, and let its newer versions replace writes made here",
    )
    add(
        "--yes",
        action="store_true",
        help="answer yes to every question, such as whether to delete all copies of an emptied source",
    )
    add(
        "--keys",
        metavar="FILE",
        help="also copy these objects, which the source does not list; one BUCKET/KEY per line",
    )
    add(
        "--recheck",
        action="store_true",
        help="compare each version's metadata, tags and lock even if the source is MinIO",
    )
    add("--iam-export", metavar="FILE", help="take the identities from the ZIP file of `mc admin cluster iam export`")
    add(
        "--journal",
        default="bleepstore-migrate.db",
        metavar="FILE",
        help="file that records what has been copied; default: %(default)s",
    )
    add("--jobs", type=int, default=JOBS, metavar="N", help="objects to copy at a time; default: %(default)s")
    add("--to", default="", metavar="URL", help="S3 address of BleepStore; default: server.host and server.port")
    add("--to-admin", default="", metavar="URL", help="address of its administration API; default: server.admin_bind")
    add(
        "--cert-file",
        default="",
        metavar="FILE",
        help="the certificate of BleepStore or of its CA, if the system does not trust that CA; "
        "to present a certificate, use --client.cert_file and --client.key_file",
    )
    add("--source-cert-file", default="", metavar="FILE", help="the certificate of the source or of its CA")
    add("--all-differences", action="store_true", help="print each difference on standard error as it is found")
    add("--json", action="store_true", dest="as_json", help="print the report as JSON")
