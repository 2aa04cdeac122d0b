"""Servers with an event queue, and readers of what they publish."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache, cached_property
from typing import Any

import pytest

from tests import ROOT
from tests.api.admin.api import Admin
from tests.conftest import StartServer
from tests.support.brokers import Broker, Kafka, RabbitMq, RedisStreams
from tests.support.components import require_python
from tests.support.plain_http import ask
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until

TOKEN = "token-of-the-operator-0123456789"

Event = dict[str, Any]


@dataclass
class Node:
    """A server, with the operator's ways to look at it."""

    server: RunningServer

    @cached_property
    def s3(self) -> Any:
        return self.server.client()

    @cached_property
    def admin(self) -> Admin:
        return Admin(int(self.server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)

    def command(self, *arguments: str) -> list[str]:
        return [sys.executable, "-m", "bleepstore", "admin", *arguments]

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.command(*arguments), env=self.server.environment(), cwd=self.server.data_dir.parent,
            capture_output=True, text=True, timeout=PATIENCE_S, check=False,
        )  # fmt: skip

    def restart(self, **settings: object) -> None:
        self.server.environ = {**self.server.environ, **variables(settings)}
        self.server.restart()
        vars(self).pop("s3", None)

    def feed(self) -> Any:
        return self.admin.ask("GET", "/admin/feed").body

    def queue(self) -> Any:
        """Return the status of the queue's consumer."""
        return wait_until(lambda: [each for each in self.feed()["consumers"] if each["name"] == "queue"], "the queue")[
            0
        ]

    def replayed(self, bucket: str) -> list[Event]:
        events: list[Event] = []
        page = {"more": True, "position": ""}
        while page["more"]:
            page = self.admin.ask("GET", f"/admin/events?after={page['position']}").body
            events += [checked(each) for each in page["events"] if each["data"]["bucket"] == bucket]  # type: ignore[attr-defined]
        return events

    def health(self) -> Any:
        return json.loads(ask(self.server.port, "/health")[2])["checks"]["queue"]

    def metric(self, series: str) -> float | None:
        lines = ask(self.server.port, "/metrics")[2].decode().splitlines()
        return next((float(line.split()[-1]) for line in lines if line.startswith(f"bleepstore_{series} ")), None)


StartNode = Callable[..., Node]


def variables(settings: Mapping[str, object]) -> dict[str, str]:
    """Translate `redis_url=…` into BLEEPSTORE_QUEUE_REDIS_URL."""
    return {f"BLEEPSTORE_QUEUE_{name.upper()}": str(value) for name, value in settings.items()}


def environment(**settings: object) -> dict[str, str]:
    admin = {"BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN, "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    return admin | variables({"enabled": True, "retry_delay_ms": 20, "sync_timeout_ms": NEVER_S * 1_000} | settings)


@dataclass
class Channel:
    """The stream, queue or topic to which the queue publishes if its prefix is `prefix`."""

    broker: Broker
    prefix: str

    @property
    def name(self) -> str:
        return f"{self.prefix}:events" if isinstance(self.broker, RedisStreams) else f"{self.prefix}.events"

    @cached_property
    def settings(self) -> dict[str, object]:
        """The queue's settings. This creates the RabbitMQ queue or the Kafka topic."""
        entry, prefix = self.broker.target(self.name), self.prefix
        if isinstance(self.broker, Kafka):
            login = {"kafka_username": entry["username"], "kafka_password": entry["password"]}
            return {"backend": "kafka", "kafka_brokers": entry["brokers"][0], "kafka_topic_prefix": prefix, **login}
        if isinstance(self.broker, RabbitMq):
            names = {"rabbitmq_exchange": prefix, "rabbitmq_queue_prefix": prefix}
            return {"backend": "rabbitmq", "rabbitmq_url": self.broker.url, **names}
        return {"backend": "redis", "redis_url": self.broker.url, "redis_stream_prefix": prefix}

    def events(self) -> list[Event]:
        """Return what has arrived, without the repetitions that a reader would recognise by their ids."""
        return list({each["id"]: each for each in map(json.loads, self.broker.received(self.name))}.values())

    def created(self) -> list[str]:
        return [each["data"]["key"] for each in self.events() if each["type"] == "object.created"]

    def wait_for(self, key: str) -> list[str]:
        """Wait for the creation of `key`, and return the keys of all created objects."""
        return wait_until(lambda: key in (keys := self.created()) and keys, f"the event of {key}") or []


def checked(event: Event) -> Event:
    _validator().validate(event)
    return event


@cache
def _validator() -> Any:
    schema = json.loads((ROOT / "schemas/queue-event.schema.json").read_text())
    return require_python("jsonschema", "openapi-spec-validator").Draft202012Validator(schema)


@pytest.fixture
def start_node(start_server: StartServer) -> StartNode:
    """Provide a function that starts a server. Its keyword arguments are the settings of the queue."""

    def start(*flags: str, workers: int = 1, **settings: object) -> Node:
        return Node(start_server(*flags, workers=workers, environ=environment(**settings)))

    return start


@pytest.fixture
def redis(tmp_path: Any) -> Iterator[Channel]:
    with RedisStreams.running(tmp_path) as broker:
        yield Channel(broker, "bleepstore")
