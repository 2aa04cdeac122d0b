"""Translates MinIO's MINIO_NOTIFY_ variables into notification targets. Imported only when it is needed.

MINIO_NOTIFY_KIND_ENABLE[_ID] creates a target, and MINIO_NOTIFY_KIND_OPTION[_ID] sets its options. A target that cannot
be used is left out with a warning, because earlier releases ignored these variables and started. Source: "Bucket
Notifications Settings", MinIO documentation.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from bleepstore.config.kinds import Flag
from bleepstore.config.model import Config
from bleepstore.config.values.targets import TARGETS_MAX, parse_target

_ENABLE = re.compile(r"MINIO_NOTIFY_(WEBHOOK|REDIS|AMQP|KAFKA|NATS)_ENABLE(_.+)?")
_SASL_MECHANISMS: Final = {"sha256": "scram-sha-256", "sha512": "scram-sha-512"}

Entry = dict[str, object]


class _Variables:
    """The variables of one target. `used` collects the names of those that were read."""

    def __init__(self, environ: Mapping[str, str], kind: str, suffix: str) -> None:
        self._environ, self._kind, self._suffix = environ, kind, suffix
        self.used: set[str] = set()

    def text(self, option: str) -> str:
        name = f"MINIO_NOTIFY_{self._kind}_{option}{self._suffix}"
        self.used.add(name)
        return self._environ.get(name, "")

    def is_on(self, option: str) -> bool:
        return is_on(option, self.text(option))

    def given(self, **options: str) -> Entry:
        """Return the options that are set. Each keyword is our name of an option, and its value is MinIO's."""
        return {ours: value for ours, theirs in options.items() if (value := self.text(theirs))}


def with_minio_targets(config: Config, environ: Mapping[str, str]) -> Config:
    """Add the targets to `notifications.targets`, and remove their variables from `ignored_variables`."""
    targets = {each.id: each for each in config.notifications.targets}
    used: set[str] = set()
    problems: list[str] = []
    for found in filter(None, map(_ENABLE.fullmatch, sorted(environ))):
        kind, suffix = found[1], found[2] or ""
        variables = _Variables(environ, kind, suffix)
        try:
            if variables.is_on("ENABLE"):
                target = parse_target({"name": suffix[1:] or "_", **_KINDS[kind](variables)})
                if target.id in targets:
                    raise ValueError(f"the target {target.id} is configured already")
                if len(targets) >= TARGETS_MAX:
                    raise ValueError(f"there may be at most {TARGETS_MAX} targets")
                targets[target.id] = target
            used |= variables.used
        except ValueError as error:
            problems.append(f"{found[0]}: {error}")
    return replace(
        config,
        notifications=replace(config.notifications, targets=tuple(targets.values()), ignored=tuple(problems)),
        ignored_variables=tuple(name for name in config.ignored_variables if name not in used),
    )


def entry_of(kind: str, options: Mapping[str, str]) -> Entry:
    """Translate one target, whose kind and options have the names of the variables in any case. Raises: ValueError."""
    environ = {f"MINIO_NOTIFY_{kind}_{option}".upper(): value for option, value in options.items()}
    return _KINDS[kind.upper()](_Variables(environ, kind.upper(), ""))


def is_on(option: str, value: str) -> bool:
    """Parse a switch of MinIO's, which is off if it is empty. Raises: ValueError."""
    text = value.lower() or "off"
    try:
        return Flag().parse({"enabled": "on", "disabled": "off"}.get(text, text))
    except ValueError:
        raise ValueError(f"{option}: expected on or off") from None


def _webhook(variables: _Variables) -> Entry:
    entry = variables.given(url="ENDPOINT", auth_token="AUTH_TOKEN")
    if str(entry.get("url")).startswith("https:"):
        entry |= variables.given(cert_file="CLIENT_CERT", key_file="CLIENT_KEY")
    return {"type": "webhook", **entry}


def _redis(variables: _Variables) -> Entry:
    entry = variables.given(key="KEY", format="FORMAT", username="USER", password="PASSWORD")
    return {"type": "redis", "url": _url("redis", variables.text("ADDRESS")), "format": "namespace", **entry}


def _amqp(variables: _Variables) -> Entry:
    entry = variables.given(url="URL", exchange="EXCHANGE")
    if "exchange" in entry:
        entry |= variables.given(exchange_type="EXCHANGE_TYPE")
    return {
        "type": "rabbitmq",
        "routing_key": variables.text("ROUTING_KEY"),
        "durable": variables.is_on("DURABLE"),
        **entry,
    }


def _kafka(variables: _Variables) -> Entry:
    entry = variables.given(brokers="BROKERS", topic="TOPIC", compression="PRODUCER_COMPRESSION_CODEC")
    if variables.is_on("TLS"):
        entry |= {"tls": True, **variables.given(cert_file="CLIENT_TLS_CERT", key_file="CLIENT_TLS_KEY")}
    if variables.is_on("SASL"):
        entry["sasl_mechanism"] = _SASL_MECHANISMS.get(variables.text("SASL_MECHANISM").lower(), "plain")
        entry |= variables.given(username="SASL_USERNAME", password="SASL_PASSWORD")
    return {"type": "kafka", "message_key": "object", **entry}


def _nats(variables: _Variables) -> Entry:
    if variables.is_on("STREAMING") or variables.text("USER_CREDENTIALS"):
        raise ValueError("STREAMING and USER_CREDENTIALS are not supported")
    files = variables.given(ca_file="CERT_AUTHORITY", cert_file="CLIENT_CERT", key_file="CLIENT_KEY")
    url = _url("tls" if variables.is_on("TLS") or files else "nats", variables.text("ADDRESS"))
    entry = variables.given(subject="SUBJECT", username="USERNAME", password="PASSWORD", token="TOKEN")
    return {"type": "nats", "url": url, "jetstream": variables.is_on("JETSTREAM"), **entry, **files}


def _url(scheme: str, address: str) -> str:
    return address if "://" in address else f"{scheme}://{address}"


_KINDS: Final[dict[str, Callable[[_Variables], Entry]]] = {
    "WEBHOOK": _webhook,
    "REDIS": _redis,
    "AMQP": _amqp,
    "KAFKA": _kafka,
    "NATS": _nats,
}
