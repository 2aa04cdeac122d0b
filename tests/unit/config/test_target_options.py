"""The options of `notifications.targets`, on their way from the configuration into the drivers. Nothing connects."""

from __future__ import annotations

import base64
import hmac
import json
from pathlib import Path

import boto3
import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import Choice, Flag, Integer, Kind
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.values.targets import TYPES
from bleepstore.events.targets.factory import DRIVERS, build_target
from tests.system.server.certificates import LOOPBACK, signed

# With TLS, because the certificate options need it.
SCHEMES = {"webhook": "https", "redis": "rediss", "rabbitmq": "amqps", "nats": "tls"}
# Two values for each option whose text must have a particular form.
PAIRS = {
    "acks": ("all", "1"),
    "brokers": ("127.0.0.1:1", "127.0.0.1:2"),
    "endpoint_url": ("https://127.0.0.1:1", "https://127.0.0.1:2"),
    "queue_url": ("https://127.0.0.1:1/1/q", "https://127.0.0.1:2/1/q"),
    "signing_secret": tuple(f"whsec_{base64.b64encode(each * 32).decode()}" for each in (b"a", b"b")),
    "topic_arn": ("arn:aws:sns:eu-west-1:1:one", "arn:aws:sns:eu-west-1:1:two"),
}
# The options that a change of another option rules out.
EXCLUDED = {"format": ("maxlen", "consumer_group"), "tls": ("ca_file", "cert_file", "key_file")}


@pytest.mark.full
@pytest.mark.parametrize("type_name", DRIVERS)
def test_every_option_reaches_the_driver(type_name: str, tmp_path: Path) -> None:
    """A driver that is built with another value for one option must differ."""
    first = signed(tmp_path / "first", LOOPBACK, None)
    second = tmp_path / "second"
    second.write_bytes(first.read_bytes())  # a key fits the certificate in either file
    pairs = {
        name: (str(first), str(second)) if isinstance(kind, FilePath) else two_values(type_name, name, kind)
        for name, kind in TYPES[type_name].options.items()
    }
    ignored = []
    for name, (_, changed) in pairs.items():
        usual = {each: pair[0] for each, pair in pairs.items() if each not in EXCLUDED.get(name, ())}
        before = driver_state(type_name, usual)
        assert driver_state(type_name, usual) == before, "equal drivers look different, so any change would pass"
        if driver_state(type_name, usual | {name: changed}) == before:
            ignored.append(name)
    assert ignored == []


def two_values(type_name: str, name: str, kind: Kind[object]) -> tuple[object, ...]:
    if name == "url":
        return tuple(f"{SCHEMES[type_name]}://127.0.0.1:{port}" for port in (1, 2))
    if isinstance(kind, Flag):
        return True, False
    if isinstance(kind, Integer):
        return 2, 3
    if isinstance(kind, Choice):
        return tuple(kind.names[:2])
    return PAIRS.get(name, ("one", "two"))


def driver_state(type_name: str, options: dict[str, object]) -> object:
    """Configure a target, build its driver, and return the driver's attributes."""
    entries = json.dumps([{"name": "name", "type": type_name, **options}])
    (settings,) = load_config({"notifications.targets": entries}, {}).notifications.targets
    return comparable(vars(build_target(settings)))


def comparable(value: object) -> object:
    """Replace the objects that compare by identity with what they hold."""
    match value:
        case dict():
            return {name: comparable(each) for name, each in value.items() if not callable(each)}
        case list():
            return [comparable(each) for each in value]
        case hmac.HMAC():
            return value.digest()
        case boto3.Session():
            return value.region_name, value.get_credentials().get_frozen_credentials()
    return value
