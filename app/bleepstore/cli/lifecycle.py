"""`bleepstore lifecycle preview`: shows the effect of lifecycle rules without applying them."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING

from bleepstore.bootstrap.app_factory import read_lifecycle_rules
from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import OK, Invocation
from bleepstore.cli.store import opened
from bleepstore.cli.tables import short_date
from bleepstore.config.kinds import ConfigError
from bleepstore.core import iterate
from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.domain.config.lifecycle import Action, Verdict, check, due_verdict, upload_abort
from bleepstore.domain.errors import S3Error
from bleepstore.domain.object_lock import Lock
from bleepstore.util.text_files import read_bytes

if TYPE_CHECKING:
    from bleepstore.core.store import Store
    from bleepstore.domain.config.lifecycle import Configuration


def preview(invocation: Invocation) -> int:
    """Print the next lifecycle action for each version and upload in a bucket, and when it is due. Changes nothing.

    Uses the rules in the --rules file if one is given, otherwise the bucket's own.
    """
    options = invocation.options
    rules = None if options.rules is None else _read(options.rules)
    now, later = 0, 0
    with opened(invocation.config) as store:
        try:
            if rules is None:
                rules = lifecycle.configuration(store.metadata.bucket(options.bucket))
            for verdict, name, is_held in _next_actions(store, options.bucket, rules):
                shown = name if name.isprintable() else ascii(name)
                why = f"rule {verdict.rule_id}" + (", after its legal hold" if is_held else "")
                print(f"{short_date(verdict.due_ms)}  {_action_label(verdict)}  {shown}  ({why})")
                is_due = verdict.due_ms <= store.date_ms() and not is_held
                now, later = now + is_due, later + (not is_due)
        except S3Error as error:
            return print_error(error, options.bucket)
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


def _next_actions(store: Store, bucket: str, rules: Configuration) -> Iterator[tuple[Verdict, str, bool]]:
    """Yield the next lifecycle action for each object version and incomplete upload that has one.

    Each item is a tuple of the action with its due time, the name of the version or upload, and whether a legal hold
    delays the action.
    """
    day_ms = store.limits.lifecycle_day_s * 1_000
    for version, verdicts, _ in lifecycle.evaluate_bucket(store.metadata, bucket, rules, day_ms):
        verdict = _next_verdict(verdicts, version.storage_class, store.date_ms())
        if verdict is not None:
            lock = (version.lock if verdict.action is Action.DELETE_VERSION else None) or Lock()
            if lock.until_ms is not None and lock.retains(verdict.due_ms):
                verdict = verdict._replace(due_ms=lock.until_ms + 1)
            is_named = verdict.action in (Action.DELETE_VERSION, Action.DELETE_MARKER)
            yield verdict, f"{version.key} {version.version_id}" if is_named else version.key, bool(lock.legal_hold)
    for upload in iterate.uploads_of(store.metadata, bucket):
        aborted = upload_abort(rules, upload, day_ms)
        if aborted is not None:
            yield aborted, f"{upload.key} {upload.upload_id}", False


def _next_verdict(verdicts: list[Verdict], storage_class: str, now_ms: int) -> Verdict | None:
    """Return the action that is due now for a version in `storage_class`. If none is, return the next to become due."""
    later = (each for each in verdicts if each.due_ms > now_ms and each.storage_class != storage_class)
    return due_verdict(verdicts, storage_class, now_ms) or min(later, default=None)


def _action_label(verdict: Verdict) -> str:
    words = f"{verdict.action} to {verdict.storage_class}" if verdict.storage_class else verdict.action
    return f"{words:14}"
