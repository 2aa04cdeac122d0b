"""`notifications.targets`, and MinIO's variables for the same purpose."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config import Config, ConfigError, load_config, load_with_sources
from bleepstore.config.display import shown
from bleepstore.config.values import targets
from bleepstore.server.startup_log import config_warnings

VARIABLE = "BLEEPSTORE_NOTIFICATIONS_TARGETS"
HOOK = {"name": "hook", "type": "webhook", "url": "http://127.0.0.1:1/hunter2"}
KAFKA = {"name": "k", "type": "kafka", "brokers": "127.0.0.1:1", "topic": "events"}
RABBIT = {"name": "r", "type": "rabbitmq", "url": "amqp://u:hunter2@127.0.0.1:1"}
REDIS = {"name": "r", "type": "redis", "url": "redis://:hunter2@127.0.0.1:1", "key": "events"}
SQS = {"name": "q", "type": "sqs", "queue_url": "http://127.0.0.1:1/1/q"}


@pytest.fixture
def installed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Pretend that all client libraries are installed, which `make test` does not do."""
    monkeypatch.setattr(targets, "find_spec", lambda _: True)


def with_targets(*entries: object) -> Config:
    return load_config({}, {VARIABLE: json.dumps(entries)})


def minio(kind: str, suffix: str = "", **options: str) -> dict[str, str]:
    return {f"MINIO_NOTIFY_{kind}_{name}{suffix}": value for name, value in {"ENABLE": "on", **options}.items()}


def test_a_file_may_refer_to_variables_and_to_secret_files_beside_it(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("hunter2\n")
    (tmp_path / "c.yaml").write_text(
        "notifications: {targets: [{name: Hook, type: webhook, url: 'http://${HOST}/x', auth_token_file: token}]}"
    )
    notifications = load_config({}, {"HOST": "127.0.0.1"}, str(tmp_path / "c.yaml")).notifications
    target = notifications.target("HOOK:webhook")
    assert target is not None
    assert dict(target.options) == {"url": "http://127.0.0.1/x", "auth_token": "hunter2"}
    assert target.arn("eu-west-1") == "arn:minio:sqs:eu-west-1:Hook:webhook"
    assert notifications.target("hook:redis") is None


@pytest.mark.usefixtures("installed")
@pytest.mark.parametrize(
    ("entries", "message"),
    [
        (["hunter2"], "expected a list such as"),
        ([HOOK | {"name": "a:b"}], "needs a name"),
        ([HOOK | {"type": "mqtt"}], "hook.type: expected one of webhook, redis"),
        ([HOOK, HOOK | {"name": "HOOK"}], "two targets of the type webhook"),
        ([HOOK | {"name": f"n{n}"} for n in range(101)], "at most 100"),
        ([{"name": "hook", "type": "webhook"}], "hook.url is missing"),
        ([HOOK | {"auth_tokn": "hunter2"}], "did you mean auth_token?"),
        ([HOOK | {"url": "ftp://u:hunter2@host"}], "hook.url: expected a URL that starts with http:// or https://"),
        ([HOOK | {"url": "http://u:hunter2@host:port"}], "hook.url: expected a URL"),
        ([HOOK | {"url": "http://a..b/hunter2"}], "hook.url: expected a URL"),
        ([HOOK | {"auth_token": "hunter2\r\nX: y"}], "without control characters"),
        ([HOOK | {"auth_token": ""}], "hook.auth_token: must not be empty"),
        ([HOOK | {"auth_token": "********"}], "is the mask"),
        ([HOOK | {"auth_token": "hunter2", "auth_token_file": "x"}], "auth_token is given as well"),
        ([HOOK | {"signing_secret": "whsec_hunter2="}], "at least 24 random bytes"),
        ([HOOK | {"ca_file": "/missing.pem"}], "hook.ca_file: cannot read /missing.pem"),
        ([HOOK | {"ca_file": __file__}], "need an address with TLS"),
        ([HOOK | {"url": "https://host", "ca_file": __file__}], "hook: cannot load"),
        ([REDIS | {"format": "access", "maxlen": 5}], "only to the format stream"),
        ([REDIS | {"url": "redis://:hunter2@host/events"}], "expected a database number"),
        ([RABBIT], "expected an exchange, a routing_key or a queue"),
        ([RABBIT | {"url": "amqp://hunter2@host", "queue": "q"}], "both a user and a password"),
        ([KAFKA | {"brokers": "u:hunter2@host:1"}], "k.brokers: expected HOST:PORT"),
        ([KAFKA | {"password": "hunter2"}], "SASL needs both"),
        ([SQS | {"secret_access_key": "hunter2"}], "give both access_key_id"),
        ([SQS | {"batch_max": 11}], "from 1 to 10"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_wrong_target_is_refused_without_showing_a_secret(entries: list[Any], message: str) -> None:
    with pytest.raises(ConfigError) as raised:
        with_targets(*entries)
    assert message in str(raised.value)
    assert "hunter2" not in str(raised.value)


def test_a_missing_package_names_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "confluent_kafka", None)
    with pytest.raises(ConfigError, match=r"k: kafka needs the extra .* install 'confluent-kafka"):
        with_targets(KAFKA)


@pytest.mark.usefixtures("installed")
def test_secrets_are_neither_shown_nor_logged() -> None:
    config = with_targets(HOOK | {"auth_token": "hunter2"}, REDIS, KAFKA | {"username": "u", "password": "hunter2"})
    printed = json.dumps([each.value for each in shown(config, {})])
    assert '"topic": "events"' in printed
    assert "hunter2" not in printed + repr(config)


@pytest.mark.usefixtures("installed")
@pytest.mark.parametrize(
    ("environ", "arn", "options"),
    [
        (
            minio("WEBHOOK", ENDPOINT="http://host/x", AUTH_TOKEN="t"),
            "arn:minio:sqs::_:webhook",
            {"url": "http://host/x", "auth_token": "t"},
        ),
        (
            minio("REDIS", "_My_Id", ADDRESS="host:6379", KEY="k", PASSWORD="p@"),
            "arn:minio:sqs::My_Id:redis",
            {"url": "redis://host:6379", "format": "namespace", "key": "k", "password": "p@"},
        ),
        (
            minio("AMQP", "_1", URL="amqp://host", EXCHANGE="e", EXCHANGE_TYPE="fanout"),
            "arn:minio:sqs::1:amqp",
            {"url": "amqp://host", "exchange": "e", "exchange_type": "fanout", "routing_key": "", "durable": False},
        ),
        (
            minio("KAFKA", BROKERS="a:1,b:2", TOPIC="t", TLS="on", SASL="on", SASL_MECHANISM="sha512")
            | minio("KAFKA", SASL_USERNAME="u", SASL_PASSWORD="p"),
            "arn:minio:sqs::_:kafka",
            {"brokers": ("a:1", "b:2"), "topic": "t", "message_key": "object", "tls": True}
            | {"sasl_mechanism": "scram-sha-512", "username": "u", "password": "p"},
        ),
        (
            minio("NATS", ENABLE="true", ADDRESS="host:4222", SUBJECT="s", TLS="on"),
            "arn:minio:sqs::_:nats",
            {"url": "tls://host:4222", "subject": "s", "jetstream": False},
        ),
    ],
    ids=["webhook", "redis", "amqp", "kafka", "nats"],
)
def test_minios_variables_become_a_target(environ: dict[str, str], arn: str, options: dict[str, object]) -> None:
    config, sources = load_with_sources({}, environ)
    assert [(each.arn(""), dict(each.options)) for each in config.notifications.targets] == [(arn, options)]
    assert sources["notifications.targets"] == "MINIO_NOTIFY_*"
    assert list(config_warnings(config)) == []


def test_minios_other_variables_are_reported() -> None:
    environ = minio("WEBHOOK", ENDPOINT="http://host", QUEUE_DIR="/q") | minio("MQTT")
    config = load_config({}, environ | minio("WEBHOOK", "_B", ENABLE="off", ENDPOINT="http://other"))
    assert [each.id for each in config.notifications.targets] == ["_:webhook"]
    assert config.ignored_variables == (
        "MINIO_NOTIFY_MQTT_ENABLE",
        "MINIO_NOTIFY_WEBHOOK_ENDPOINT_B",
        "MINIO_NOTIFY_WEBHOOK_QUEUE_DIR",
    )


@pytest.mark.parametrize(
    ("environ", "reason"),
    [
        (minio("WEBHOOK"), "MINIO_NOTIFY_WEBHOOK_ENABLE: _.url is missing"),
        (minio("WEBHOOK", ENABLE="maybe"), "expected on or off"),
        (minio("WEBHOOK", "_HOOK", ENDPOINT="http://other"), "hook:webhook is configured already"),
        (minio("KAFKA", BROKERS="a:1", TOPIC="t"), "install 'confluent-kafka"),
        (minio("NATS", ADDRESS="a:1", SUBJECT="s", STREAMING="on"), "not supported"),
    ],
)
def test_an_unusable_minio_target_is_only_a_warning(
    environ: dict[str, str], reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Earlier releases ignored these variables, and a server that started then must still start."""
    monkeypatch.setitem(sys.modules, "confluent_kafka", None)
    config = load_config({}, environ | {VARIABLE: json.dumps([HOOK])})
    assert [dict(each.options) for each in config.notifications.targets] == [{"url": HOOK["url"]}]
    assert reason in dict(config_warnings(config))["config.target_ignored"]["reason"]
