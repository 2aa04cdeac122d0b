"""Translates between the keys of `mc admin config set notify_KIND` and the entry of a notification target.

Source: the output of `mc admin config get` from a MinIO server. Errors name keys, but never their values.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from bleepstore.config.minio.targets import Entry, entry_of, is_on
from bleepstore.config.values.targets import SECRET_MASK, TargetSettings, parse_target
from bleepstore.domain.names import shown


class Kind(NamedTuple):
    """The keys of one kind of target."""

    type: str
    options: Mapping[str, str]  # our option for each key, or "" if the key only affects other options
    needless: tuple[str, ...] = ()  # these tune MinIO's client, or ask for no more than we always do
    unsupported: tuple[str, ...] = ()  # accepted only if they are off or empty
    files: tuple[str, ...] = ()  # likewise


KINDS: Final = {
    "webhook": Kind("webhook", {"endpoint": "url", "auth_token": "auth_token"}, files=("client_cert", "client_key")),
    "redis": Kind(
        "redis", {"address": "url", "key": "key", "format": "format", "user": "username", "password": "password"}
    ),
    "amqp": Kind(
        "rabbitmq",
        {key: key for key in ("url", "exchange", "exchange_type", "routing_key", "durable")},
        needless=("mandatory", "delivery_mode", "publisher_confirms", "no_wait"),
        unsupported=("internal", "auto_deleted"),
    ),
    "kafka": Kind(
        "kafka",
        {key: key for key in ("brokers", "topic", "tls", "sasl_mechanism")}
        | {"sasl": "", "sasl_username": "username", "sasl_password": "password", "compression_codec": "compression"},
        needless=("version", "batch_size", "batch_commit_timeout", "compression_level"),
        unsupported=("tls_skip_verify", "tls_client_auth"),
        files=("client_tls_cert", "client_tls_key"),
    ),
    "nats": Kind(
        "nats",
        {"address": "url", "tls": ""} | {key: key for key in ("subject", "username", "password", "token", "jetstream")},
        needless=("ping_interval", "streaming_async", "streaming_cluster_id", "streaming_max_pub_acks_in_flight"),
        unsupported=("tls_skip_verify", "streaming"),
        files=("cert_authority", "client_cert", "client_key", "user_credentials"),
    ),
}

_NEEDLESS: Final = ("comment", "queue_dir", "queue_limit")  # events always wait in the change feed
_ADDRESS_OPTIONS: Final = ("url", "brokers", "tls")
_SECRET_KEYS: Final = ("auth_token", "password", "sasl_password", "token")


def changed(kind: str, name: str, old: Entry | None, given: Mapping[str, str]) -> Entry:
    """Return the entry that results from setting some keys. A masked value stays as it is. Raises: ValueError."""
    kept = {} if old is None else _keys(kind, old)
    for key, value in given.items():
        if key != "tls_skip_verify" or _may_use_tls(kind, {**kept, **given}):
            _check(KINDS[kind], key, value)
    before = _entry(kind, name, kept)
    if old is not None:
        _require_same(old, before)
    given = {key: value for key, value in given.items() if value != SECRET_MASK or key not in kept}
    entry = _entry(kind, name, {**kept, **given})
    if any(entry.get(option) != before.get(option) for option in _ADDRESS_OPTIONS):
        for key in _SECRET_KEYS:
            if key in kept and key not in given:
                raise ValueError(f"give {key} again, because a stored secret is never sent to a new address")
    try:
        parse_target(entry)
    except ValueError as error:
        message = str(error)
        for key, option in KINDS[kind].options.items():
            message = re.sub(rf"^{re.escape(name)}\.{option}(?=[: ])", key, message)
        raise ValueError(message) from None
    return entry


def public_keys(kind: str, target: TargetSettings) -> dict[str, str]:
    """Return the keys of a target, with its secrets masked."""
    masked = {option for option, value in target.described().items() if value == SECRET_MASK}
    keys = _keys(kind, dict(target.options))
    return {key: SECRET_MASK if KINDS[kind].options[key] in masked else value for key, value in keys.items()}


def _may_use_tls(kind: str, keys: Mapping[str, str]) -> bool:
    """Return False only for a kind that has the key `tls`, if neither that key nor the address asks for TLS."""
    return "tls" not in KINDS[kind].options or is_on("tls", keys.get("tls", "")) or "://" in keys.get("address", "")


def _check(kind: Kind, key: str, value: str) -> None:
    if key == "enable":
        if value and not is_on(key, value):
            raise ValueError("enable=off is not supported; remove the target with `mc admin config reset`")
    elif key in kind.files:
        if value:
            raise ValueError(f"{key} names a file of the server; define such a target in the server's configuration")
    elif key in kind.unsupported:
        if value.lower() not in ("", "off", "false", "0"):
            raise ValueError(f"{key} is not supported")
    elif key not in (*kind.options, *kind.needless, *_NEEDLESS):
        raise ValueError(f"the key {shown(key)} is unknown; the keys are {', '.join(kind.options)}")
    elif key == "sasl_mechanism" and value.lower() not in ("", "plain", "sha256", "sha512"):
        raise ValueError(f"{key}: expected plain, sha256 or sha512")


def _require_same(old: Entry, translated: Entry) -> None:
    """Check that MinIO's keys can express an entry. One from a state file may have other options and defaults."""
    lost = {key for key in old.keys() | translated.keys() if _text(old.get(key)) != _text(translated.get(key))}
    if lost := lost - {"name"}:
        raise ValueError(f"mc cannot keep the target's {', '.join(sorted(lost))}; change it with a state file")


def _entry(kind: str, name: str, keys: Mapping[str, str]) -> Entry:
    options = {key: keys.get(key, "") for key in KINDS[kind].options}
    if kind == "kafka":
        options["producer_compression_codec"] = options.pop("compression_codec")
    elif kind == "nats":
        options["address"] = options["address"].removeprefix("nats://")  # this scheme would override tls=on
    return {"name": name, **entry_of(kind, options)}


def _keys(kind: str, entry: Entry) -> dict[str, str]:
    """The inverse of `_entry`."""
    keys = {key: _text(entry[option]) for key, option in KINDS[kind].options.items() if option in entry}
    if kind == "nats":
        scheme, _, keys["address"] = keys["address"].partition("://")
        keys["tls"] = _text(scheme == "tls")
    elif "sasl_username" in keys:
        keys |= {"sasl": "on", "sasl_mechanism": keys.get("sasl_mechanism", "plain").replace("scram-sha-", "sha")}
    return keys


def _text(value: object) -> str:
    if isinstance(value, bool):
        return "on" if value else "off"
    return ",".join(value) if isinstance(value, list | tuple) else str(value)
