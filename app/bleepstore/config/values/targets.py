"""Parses and checks the entries of `notifications.targets`. Error messages never show a secret or a URL.

targets:
  - {name: primary, type: webhook, url: "https://example.com/events", signing_secret_file: webhook.secret}
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable, Mapping
from importlib.util import find_spec
from typing import Final, NamedTuple
from urllib.parse import SplitResult, urlsplit

from bleepstore.config.kinds import (
    Choice,
    Flag,
    Integer,
    Kind,
    Text,
    TextList,
    errors_in,
    from_json,
    host_and_port,
    unknown,
    without_logins,
)
from bleepstore.config.paths.relative import FilePath
from bleepstore.util import extras
from bleepstore.util.text_files import read_bytes, read_secret
from bleepstore.util.tls_client import tls_context

TARGETS_MAX: Final = 100
SIGNING_KEY_MIN_BYTES: Final = 24  # Source: the Standard Webhooks specification.

_NAME = re.compile(r"[A-Za-z0-9_.-]{1,80}")
SECRET_MASK: Final = "********"


class TargetSettings(NamedTuple):
    """One entry of `notifications.targets`. `options` are the keyword arguments of the driver, including secrets."""

    name: str
    type: str  # webhook, redis, rabbitmq, kafka, nats, sqs or sns
    options: tuple[tuple[str, object], ...]

    @property
    def id(self) -> str:
        """NAME:TYPE in lower case, such as "primary:webhook". No two targets have the same id."""
        return self.arn("").split(":", 4)[4].lower()

    def arn(self, region: str) -> str:
        """Return the ARN that MinIO would print for this target. MinIO calls the type `rabbitmq` "amqp"."""
        return f"arn:minio:sqs:{region}:{self.name}:{'amqp' if self.type == 'rabbitmq' else self.type}"

    def described(self) -> dict[str, object]:
        """Return the target as `config show` prints it. URLs are masked too, because they often hold credentials."""
        kinds = TYPES[self.type].options
        options = {
            name: SECRET_MASK if _is_secret(kinds[name]) or _has_login(value) else value for name, value in self.options
        }
        return {"name": self.name, "type": self.type, **options}

    def __repr__(self) -> str:
        """Describe the target without its options, because the result may be logged."""
        return f"TargetSettings({self.id!r})"


class TargetType(NamedTuple):
    """The options of one type of target. Their defaults are in the driver's constructor."""

    options: Mapping[str, Kind[object]]
    required: tuple[str, ...]
    module: str = ""  # the client library
    extra: str = ""  # the extra that installs it


def _url(*schemes: str, is_secret: bool = True) -> Text:
    def check(text: str) -> str | None:
        try:
            parts = urlsplit(text)
            is_valid = parts.scheme in schemes and parts.hostname and parts.hostname.encode("idna") and parts.port != 0
        except ValueError:
            is_valid = False
        if is_valid and text.isascii() and " " not in text and "#" not in text:
            return None
        return f"expected a URL that starts with {':// or '.join(schemes)}://, with special characters percent-encoded"

    return Text(check, is_secret)


def _matching(pattern: str, expected: str) -> Text:
    return Text(lambda text: None if re.fullmatch(pattern, text, re.ASCII) else f"expected {expected}")


def _signing_secrets(text: str) -> str | None:
    try:
        sizes = [len(base64.b64decode(each.removeprefix("whsec_"), validate=True)) for each in text.split()]
    except ValueError:
        sizes = []
    if sizes and min(sizes) >= SIGNING_KEY_MIN_BYTES:
        return None
    return f"expected whsec_ and at least {SIGNING_KEY_MIN_BYTES} random bytes in base64"


def _broker(text: str) -> str | None:
    try:
        return None if "@" not in text and "/" not in text and host_and_port(text)[0] else "expected HOST:PORT"
    except ValueError:
        return "expected HOST:PORT"


_SECRET: Final = Text(is_secret=True)
_AMQP_NAME: Final = _matching(r"[ -~]{1,255}", "up to 255 ASCII characters")
_ROUTING_KEY: Final = _matching(r"[ -~]{0,255}", "up to 255 ASCII characters")
_COMMON: Final[dict[str, Kind[object]]] = {
    "timeout_s": Integer(1, 3_600),
    "batch_max": Integer(1, 1_000),
    "ca_file": FilePath(),
}
_TLS: Final = _COMMON | {"cert_file": FilePath(), "key_file": FilePath()}
_LOGIN: Final = _TLS | {"username": Text(), "password": _SECRET}
_AWS: Final[dict[str, Kind[object]]] = _COMMON | {
    "batch_max": Integer(1, 10),
    "region": _matching(r"[a-z0-9]+(-[a-z0-9]+)*", "a region such as eu-west-1"),
    "access_key_id": Text(),
    "secret_access_key": _SECRET,
}

TYPES: Final = {
    "webhook": TargetType(
        _TLS | {"url": _url("http", "https"), "auth_token": _SECRET, "signing_secret": Text(_signing_secrets, True)},
        ("url",),
    ),
    "redis": TargetType(
        _LOGIN
        | {
            "url": _url("redis", "rediss"),
            "key": Text(),
            "format": Choice(("stream", "namespace", "access")),
            "maxlen": Integer(0, 1 << 40),
            "consumer_group": Text(),
        },
        ("url", "key"),
        "redis",
        "redis",
    ),
    "rabbitmq": TargetType(
        _TLS
        | {
            "url": _url("amqp", "amqps"),
            "exchange": _AMQP_NAME,
            "exchange_type": Choice(("direct", "fanout", "topic", "headers")),
            "routing_key": _ROUTING_KEY,
            "queue": _AMQP_NAME,
            "binding_keys": TextList(_AMQP_NAME),
            "durable": Flag(),
        },
        ("url",),
        "pika",
        "rabbitmq",
    ),
    "kafka": TargetType(
        _LOGIN
        | {
            "brokers": TextList(Text(_broker)),
            "topic": _matching(r"[\w.-]{1,249}", "up to 249 letters, digits and any of ._-"),
            "acks": Text(lambda text: None if text in ("all", "1", "0") else "expected all, 1 or 0"),
            "message_key": Choice(("bucket", "object")),
            "compression": Choice(("none", "gzip", "snappy", "lz4", "zstd")),
            "tls": Flag(),
            "sasl_mechanism": Choice(("plain", "scram-sha-256", "scram-sha-512")),
        },
        ("brokers", "topic"),
        "confluent_kafka",
        "kafka",
    ),
    "nats": TargetType(
        _LOGIN
        | {
            "url": _url("nats", "tls"),
            "subject": _matching(r"[^\s.*>]+(\.[^\s.*>]+)*", "a subject without spaces or wildcards"),
            "jetstream": Flag(),
            "token": _SECRET,
        },
        ("url", "subject"),
        "nats",
        "nats",
    ),
    "sqs": TargetType(_AWS | {"queue_url": _url("http", "https", is_secret=False)}, ("queue_url",), "boto3", "aws"),
    "sns": TargetType(
        _AWS
        | {
            "topic_arn": _matching(r"arn:[\w-]+:sns:[a-z0-9-]+:\w*:[\w.-]+", "arn:aws:sns:REGION:ACCOUNT:TOPIC"),
            "endpoint_url": _url("http", "https", is_secret=False),
        },
        ("topic_arn",),
        "boto3",
        "aws",
    ),
}

Options = Mapping[str, object]

# Combinations of options that cannot work: the type ("" for all), a test that is true for a mistake, and the message.
_MISTAKES: Final[tuple[tuple[str, Callable[[Options], object], str], ...]] = (
    ("", lambda given: "key_file" in given and "cert_file" not in given, "key_file needs cert_file as well"),
    (
        "",
        lambda given: given.keys() & {"ca_file", "cert_file"} and not _uses_tls(given),
        "ca_file and cert_file need an address with TLS",
    ),
    (
        "",
        lambda given: ("access_key_id" in given) != ("secret_access_key" in given),
        "give both access_key_id and secret_access_key, or neither",
    ),
    (
        "redis",
        lambda given: given.get("format", "stream") != "stream" and given.keys() & {"maxlen", "consumer_group"},
        "maxlen and consumer_group apply only to the format stream",
    ),
    (
        "redis",
        lambda given: not re.fullmatch(r"/?\d*", _address(given).path) or _address(given).query,
        "expected a database number or nothing after the host in url",
    ),
    (
        "rabbitmq",
        lambda given: _address(given).username is not None and _address(given).password is None,
        "url needs both a user and a password, or neither",
    ),
    (
        "rabbitmq",
        lambda given: not any(map(given.get, ("exchange", "routing_key", "queue"))),
        "expected an exchange, a routing_key or a queue",
    ),
    (
        "rabbitmq",
        lambda given: "binding_keys" in given and not given.keys() >= {"exchange", "queue"},
        "binding_keys needs exchange and queue as well",
    ),
    ("rabbitmq", lambda given: "exchange_type" in given and "exchange" not in given, "exchange_type needs an exchange"),
    (
        "kafka",
        lambda given: (
            given.keys() & {"username", "password", "sasl_mechanism"} and not given.keys() >= {"username", "password"}
        ),
        "SASL needs both username and password",
    ),
)


def parse_targets(value: object) -> tuple[TargetSettings, ...]:
    """Parse a list of targets, or its JSON text. Raises: ValueError."""
    example = '[{"name": "primary", "type": "webhook", "url": "…"}]'
    entries = from_json(value, example) if isinstance(value, str) else value
    if not isinstance(entries, list | tuple) or not all(isinstance(entry, dict) for entry in entries):
        raise ValueError(f"expected a list such as {example}")
    if len(entries) > TARGETS_MAX:
        raise ValueError(f"expected at most {TARGETS_MAX} targets")
    targets: dict[str, TargetSettings] = {}
    for entry in entries:
        target = parse_target(entry)
        if targets.setdefault(target.id, target) is not target:
            raise ValueError(f"two targets of the type {target.type} have the name {target.name}")
    return tuple(targets.values())


def parse_target(entry: Mapping[str, object]) -> TargetSettings:
    """Parse one target, and read its secrets from their files. Raises: ValueError, also if its library is missing."""
    name = entry.get("name")
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise ValueError("every target needs a name of up to 80 letters, digits and any of ._-")
    type_name = str(entry.get("type"))
    if type_name not in TYPES:
        raise ValueError(f"{name}.type: expected one of {', '.join(TYPES)}")
    options = _options(name, TYPES[type_name], entry)
    for option in TYPES[type_name].required:
        if option not in options:
            raise ValueError(f"{name}.{option} is missing")
    for applies_to, is_mistake, message in _MISTAKES:
        if applies_to in ("", type_name) and is_mistake(options):
            raise ValueError(f"{name}: {message}")
    if complaint := missing_package(type_name) or _unusable_certificates(options):
        raise ValueError(f"{name}: {complaint}")
    return TargetSettings(name, type_name, tuple(options.items()))


def missing_package(type_name: str) -> str | None:
    """Return an error message if the client library for this type of target is not installed. Imports nothing."""
    _, _, module, extra = TYPES[type_name]
    if not module or find_spec(module):
        return None
    return extras.needs(type_name, extra)


def _options(name: str, target_type: TargetType, entry: Mapping[str, object]) -> dict[str, object]:
    kinds = target_type.options
    secret_files = {f"{option}_file": option for option, kind in kinds.items() if _is_secret(kind)}
    options: dict[str, object] = {}
    for key, value in entry.items():
        if key in ("name", "type"):
            continue
        option = secret_files.get(key, key)
        if option not in kinds:
            raise ValueError(str(unknown(name, str(key), [*kinds, *secret_files])))
        with errors_in(f"{name}.{key}"):
            if option != key and option in entry:
                raise ValueError(f"{option} is given as well; leave one of them out")
            options[option] = _value(kinds[option], read_secret(FilePath().parse(value)) if option != key else value)
    return options


def _value(kind: Kind[object], value: object) -> object:
    if value == SECRET_MASK:
        raise ValueError(f"{SECRET_MASK} is the mask that `config show` prints; replace it with the secret")
    parsed = kind.parse(value)
    if parsed in ("", ()) and kind is not _ROUTING_KEY:  # Compose passes an unset variable as an empty one
        raise ValueError("must not be empty")
    if isinstance(kind, FilePath):
        try:
            read_bytes(str(parsed))
        except OSError as error:
            raise ValueError(f"cannot read {parsed}: {error.strerror}") from None
    return parsed


def _unusable_certificates(options: Options) -> str | None:
    ca_file, cert_file, key_file = (str(options.get(name, "")) for name in ("ca_file", "cert_file", "key_file"))
    try:
        if ca_file or cert_file:
            tls_context(ca_file, cert_file, key_file)
    except OSError as error:
        return f"cannot load the certificates or the key, which must be unencrypted PEM files: {error}"
    return None


def _is_secret(kind: Kind[object]) -> bool:
    return isinstance(kind, Text) and kind.is_secret


def _has_login(value: object) -> bool:
    return isinstance(value, str) and without_logins(value) != value


def _uses_tls(options: Options) -> bool:
    if "brokers" in options:
        return bool(options.get("tls"))
    return _address(options).scheme in ("https", "rediss", "amqps", "tls")


def _address(options: Options) -> SplitResult:
    return urlsplit(str(options.get("url") or options.get("queue_url") or options.get("endpoint_url") or "https:"))
