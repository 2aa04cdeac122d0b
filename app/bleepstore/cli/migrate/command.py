"""`bleepstore migrate`: checks the options, connects to both ends, and runs the migration."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from itertools import islice
from typing import Final, NoReturn

import apsw

from bleepstore import runtime
from bleepstore.admin_client.connection import DEFAULT_KEYS_HINT
from bleepstore.admin_client.endpoint import endpoint
from bleepstore.bootstrap.origin_guard import require_outside
from bleepstore.cli.admin.client import ENDPOINT_VARIABLE, AdminClient, AdminError
from bleepstore.cli.invocation import INTERRUPTED, OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.migrate.output import TerminalOperator, print_as_json, print_as_text
from bleepstore.cli.progress import Display
from bleepstore.cli.spellings import ENDPOINT_URL, add_dry_run
from bleepstore.cli.trust import trusting
from bleepstore.config import DEFAULT_SECRET_KEY, Config, ConfigError
from bleepstore.config.checks.cluster import expand_ranges
from bleepstore.domain.errors import S3Error
from bleepstore.migration import run
from bleepstore.migration.minio.volume.client import VolumeClient, open_volume
from bleepstore.migration.minio.volume.obstacles import OBJECT_KINDS
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service, checked_url, open_source
from bleepstore.s3_client.client import Client

JOBS: Final = 64
JOBS_MAX: Final = 256
ADMIN_WAIT_MAX_S: Final = 3_600
DRIVES_MAX: Final = 4_096


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("migrate", migrate, text, "SOURCE")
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


def migrate(invocation: Invocation) -> int:
    config, options = invocation.config, invocation.options
    plan = _plan(config, options)
    options.to_admin = options.to_admin or os.environ.get(ENDPOINT_VARIABLE, "")
    if bool(options.to) != bool(options.to_admin):
        raise ConfigError(f"give both --to and --to-admin (or {ENDPOINT_VARIABLE}), or neither")
    require_outside(config, None, plan.journal_file)
    with Display() as display:
        operator = TerminalOperator(display, prints_differences=options.all_differences)
        report = Report(is_dry=options.dry_run, agrees=options.yes, operator=operator)
        for name in plan.skipped:
            report.note("Left out by --skip", name)
        runtime.enable_gevent()
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, _stop)
        try:
            source = _source(config, options, plan, report)
            run.migrate(source, *_destination(config, options), plan, report)
            if isinstance(source.client, VolumeClient):
                source.client.finish(has_all_buckets=not plan.buckets)
            report.require_findings(plan.keys_file)
        except (S3Error, AdminError, OSError, apsw.Error) as error:
            report.fail("stopped", f"{plan.journal_file}: {error}" if isinstance(error, apsw.Error) else str(error))
    if options.as_json:
        print_as_json(report)
    else:
        print_as_text(report, skips_objects="objects" in plan.skipped)
    return PROBLEMS if report.problems else OK


def _plan(config: Config, options: argparse.Namespace) -> run.Plan:
    skipped = [name for each in options.skip for name in each.split(",")]
    known = sorted([*run.SKIPPABLE, *(OBJECT_KINDS if _names_drives(options) else ())])
    if unknown := set(skipped) - set(known):
        raise ConfigError(f"--skip: {unknown.pop()} is not one of {', '.join(known)}")
    if not 1 <= options.jobs <= JOBS_MAX:
        raise ConfigError(f"--jobs: expected a number from 1 to {JOBS_MAX}")
    if wrong := [each for each in options.bucket if not each or "/" in each]:
        raise ConfigError(f"--bucket: expected the name of a bucket, not {wrong[0]!r}; only whole buckets are copied")
    return run.Plan(
        buckets=options.bucket,
        skipped=skipped,
        deletes=options.delete,
        rechecks=options.recheck,
        jobs=options.jobs,
        journal_file=options.journal,
        keys_file=options.keys,
        iam_export_file=options.iam_export,
        state_file=config.server.state_file,
    )


def _names_drives(options: argparse.Namespace) -> bool:
    """Anything that has no scheme but looks like HOST:PORT is a mistyped URL."""
    return not any("://" in each or (":" in each and not os.path.exists(each)) for each in options.source)


def _source(config: Config, options: argparse.Namespace, plan: run.Plan, report: Report) -> Service:
    if not _names_drives(options):
        if len(options.source) > 1:
            raise ConfigError("SOURCE: expected one URL, or the directories of MinIO's drives")
        return open_source(options.source[0], trusting(options.source_cert_file, config.client))
    drives = list(islice((path for each in options.source for path in expand_ranges(each, "SOURCE")), DRIVES_MAX))
    if absent := [each for each in drives if not os.path.isdir(each)]:
        if len(absent) < len(drives):
            raise ConfigError(f"SOURCE: there is no directory {absent[0]}. If that drive is lost, name only the others")
        raise ConfigError(f"SOURCE: expected http://HOST:PORT, https://HOST:PORT or directories, not {absent[0]}")
    root_user = os.environ.get("AWS_ACCESS_KEY_ID", "").strip() or config.auth.access_key
    return open_volume(drives, root_user, config.encryption.keys, plan.skipped, report)


def _destination(config: Config, options: argparse.Namespace) -> tuple[Service, AdminClient]:
    url = checked_url("--to", options.to or endpoint(config))
    cert_file = options.cert_file or ("" if options.to else config.server.tls.cert_file)
    try:
        admin = AdminClient(config, options.to_admin, cert_file)
    except ConfigError as error:
        raise ConfigError(str(error).replace(ENDPOINT_URL, "--to-admin")) from None
    admin.wait_up_to(ADMIN_WAIT_MAX_S)
    keys, tls = (config.auth.access_key, config.auth.secret_key), trusting(cert_file, config.client)
    client = Client(url, "", config.server.signing_region, *keys, tls=tls)
    hint = DEFAULT_KEYS_HINT if config.auth.secret_key == DEFAULT_SECRET_KEY else ""
    return Service("BleepStore", client, keys_hint=hint), admin


def _stop(*_: object) -> NoReturn:
    """Exit at once. A run must survive kill -9, so there is nothing to clean up."""
    os.write(sys.stderr.fileno(), b"\nbleepstore: interrupted; run the command again to continue\n")
    os._exit(INTERRUPTED)
