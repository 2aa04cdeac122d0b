"""`bleepstore lifecycle preview`: shows the effect of lifecycle rules without applying them."""

from __future__ import annotations

import sys

from bleepstore.bootstrap.app_factory import read_lifecycle_rules
from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.cli.tables import short_date
from bleepstore.config.kinds import ConfigError
from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.core.lifecycle.preview import next_actions
from bleepstore.core.mode import Effect
from bleepstore.domain.config.lifecycle import Configuration, Verdict, check
from bleepstore.domain.errors import S3Error
from bleepstore.iceberg import expiry
from bleepstore.observe.terminal import printable
from bleepstore.util.text_files import read_bytes


def add_command(commands: Commands, text: str) -> None:
    group = commands.group("lifecycle", text)
    text = "List what a bucket's lifecycle rules will delete, and when. Changes nothing."
    parser = group.add("preview", preview, text, "BUCKET")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket's name, or s3://BUCKET")
    parser.add_argument(
        "--rules",
        metavar="FILE",
        help="preview these rules instead of the bucket's: XML, or JSON in the format of `aws s3api`",
    )


def preview(invocation: Invocation) -> int:
    """Print the next lifecycle action for each version and upload in a bucket, and when it is due. Changes nothing.

    Uses the rules in the --rules file if one is given, otherwise the bucket's own.
    """
    options = invocation.options
    bucket = options.bucket.removeprefix("s3://").removesuffix("/")
    rules = None if options.rules is None else _read(options.rules)
    now, later = 0, 0
    with opened(invocation.config, Effect.READ) as store:
        try:
            if rules is None:
                rules = lifecycle.configuration(store.metadata.bucket(bucket))
            for action in filter(None, next_actions(store, bucket, rules)):
                verdict, name, _, is_held = action
                why = f"rule {printable(verdict.rule_id)}" + (", after its legal hold" if is_held else "")
                print(f"{short_date(verdict.due_ms)}  {_action_label(verdict)}  {printable(name)}  ({why})")
                is_due = action.is_due(store.date_ms())
                now, later = now + is_due, later + (not is_due)
            warnings = expiry.warnings(store, bucket, rules)
            is_paused = store.mode.refusal(Effect.PURGE)
        except S3Error as error:
            return print_error(error, bucket)
    sys.stdout.flush()  # keeps the summary last when both streams go to one file or pipe
    for warning in warnings:
        print(f"warning: {printable(warning)}", file=sys.stderr)
    if is_paused:
        print("preview: all rules pause while deletes are suspended, until `bleepstore fsck --adopt`", file=sys.stderr)
    print(f"preview: {now} due now, {later} later", file=sys.stderr)
    return OK


def _read(path: str) -> Configuration:
    """Read and validate the lifecycle rules in a file. Raises: ConfigError."""
    try:
        rules = read_lifecycle_rules(read_bytes(path))
        check(rules)
    except (OSError, ValueError) as error:
        raise ConfigError(f"--rules {path}: {getattr(error, 'strerror', None) or error}") from None
    except S3Error as error:
        raise ConfigError(f"--rules {path}: {error.message}") from None
    return rules


def _action_label(verdict: Verdict) -> str:
    words = f"{verdict.action} to {verdict.storage_class}" if verdict.storage_class else verdict.action
    return f"{words:14}"
