"""The operations behind `mc admin config set|get|reset`, which manage notification targets and nothing else.

A request or response has one line for a target:

    notify_webhook:primary endpoint=https://example.com/events auth_token="Bearer abc"
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from bleepstore.admin.minio import target_keys
from bleepstore.admin.minio.call import Call, NoSuchOperation
from bleepstore.admin.minio.target_keys import KINDS
from bleepstore.config.values.targets import TargetSettings, parse_target
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import shown
from bleepstore.events.notifications import targets
from bleepstore.s3.request import S3Response

LINE_MAX_CHARS: Final = 16_384
DEFAULT_NAME: Final = "_"

# The shell has usually removed the quotes, so a value extends to the next key, even if it has spaces.
_PAIR: Final = re.compile(r"""([a-z][a-z_-]*)=(?:"([^"]*)" *|'([^']*)' *|(.*?))(?: (?=[a-z][a-z_-]*=)|$)""")
_APPLIED: Final = ("x-minio-config-applied", "true")  # without it, `mc` asks for a restart


class BadConfig(S3Error):
    code, status = "XMinioConfigError", 400


class _Subject(NamedTuple):
    """The target that a line is about."""

    kind: str
    name: str

    @property
    def stored_name(self) -> str:
        return f"{self.name}:{KINDS[self.kind].type}".lower()

    def names(self, target: TargetSettings) -> bool:
        return target.id == f"{self.name}:{self.kind}".lower()

    def __str__(self) -> str:
        return f"notify_{self.kind}:{self.name}".removesuffix(f":{DEFAULT_NAME}")


def put(call: Call) -> S3Response:
    """Create a target, or change some of its keys. The target is not contacted, because it may start later."""
    subject, rest = _read_change(call)
    return _change(call, subject, _pairs(rest))


def reset(call: Call) -> S3Response:
    """Clear the named keys, or else remove the target. A removed target's events wait until it is set again."""
    subject, rest = _read_change(call)
    store = call.request.store
    if rest:
        return _change(call, subject, dict.fromkeys(rest.split(), ""))
    if subject.stored_name in targets.declared(store):
        targets.declare(store, subject.stored_name, None)
        call.identities.log(call.by, "DeleteNotificationTarget", f"target/{subject.stored_name}")
    elif any(map(subject.names, targets.configured(store))):
        raise _configured(subject)
    return S3Response(200, [_APPLIED])


def info(call: Call) -> S3Response:
    """Show one target, or all of a kind, without their secrets."""
    asked = call.need("key")
    subject, rest = _split(asked)
    if rest:
        raise BadConfig("Name a kind of target or one target, without keys.")
    found = [each for each in targets.available(call.request.store) if each.type == KINDS[subject.kind].type]
    if ":" in asked and not (found := list(filter(subject.names, found))):
        raise BadConfig(f"There is no target {shown(str(subject))}.")
    lines = [_line(subject.kind, each) for each in found] or [f"{subject} enable=off"]
    return call.sealed_text("\n".join(lines))


def _read_change(call: Call) -> tuple[_Subject, str]:
    # Only those who may already name an address for replication can make the server call a new one (S-20).
    call.permissions.require("admin:SetBucketTarget")
    return _split(call.unsealed_text())


def _split(text: str) -> tuple[_Subject, str]:
    """Return the subject of a line, and the rest. Raises: BadConfig, NoSuchOperation."""
    if len(text) > LINE_MAX_CHARS or "\n" in text.strip():
        raise BadConfig(f"Send one line of at most {LINE_MAX_CHARS} characters.")
    head, _, rest = text.strip().partition(" ")
    subsystem, _, name = head.partition(":")
    if subsystem not in (known := [f"notify_{kind}" for kind in KINDS]):
        raise NoSuchOperation(
            f"BleepStore does not have {shown(subsystem.partition('=')[0])}. `mc admin config` manages only "
            f"{', '.join(known)}. Other settings are in the configuration file and in environment variables."
        )
    return _Subject(subsystem.removeprefix("notify_"), name or DEFAULT_NAME), rest.strip()


def _pairs(text: str) -> dict[str, str]:
    pairs, at = {}, 0
    while at < len(text):
        if (found := _PAIR.match(text, at)) is None:
            raise BadConfig("Expected KEY=VALUE after the name of the target.")
        pairs[found[1]], at = found[2] or found[3] or (found[4] or "").strip(), found.end()
    return pairs


def _change(call: Call, subject: _Subject, keys: Mapping[str, str]) -> S3Response:
    store = call.request.store
    configured = next(filter(subject.names, targets.configured(store)), None)
    try:
        if configured is None:
            targets.edit(store, subject.stored_name, lambda old: target_keys.changed(*subject, old, keys))
            call.identities.log(call.by, "PutNotificationTarget", f"target/{subject.stored_name}")
        elif dict(parse_target(target_keys.changed(*subject, None, keys)).options) != dict(configured.options):
            raise _configured(subject)
    except ValueError as error:
        raise (_configured(subject) if configured else BadConfig(f"Cannot set the target: {error}.")) from None
    return S3Response(200, [_APPLIED])


def _configured(subject: _Subject) -> BadConfig:
    return BadConfig(f"The server's configuration defines {subject}. Change it there, or use another name.")


def _line(kind: str, target: TargetSettings) -> str:
    keys = target_keys.public_keys(kind, target)
    pairs = (f'{key}="{value}"' if " " in value else f"{key}={value}" for key, value in keys.items())
    return " ".join((str(_Subject(kind, target.name)), *pairs))
