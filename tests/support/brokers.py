"""Runs real message brokers, each on a free port of 127.0.0.1. A test can kill one and restart it with its data.

    with RabbitMq.running(tmp_path) as broker:
        target = broker.target("photos")    # an entry for notifications.targets; creates what stores its messages
        ...
        broker.kill9(); broker.start()
        bodies = broker.received("photos")  # everything that has arrived so far, in order

Every broker requires a login. RabbitMQ and Kafka take about ten seconds to start, so share them within a file.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import signal
import socket
import ssl
import subprocess
import sys
import warnings
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Self

from tests.support.components import TOOLS, WITH_CONDA, require, require_database, require_path, require_python
from tests.support.ports import free_port
from tests.support.process_tree import is_stopped, tree
from tests.support.waiting import PATIENCE_S, attempts
from tests.system.server.certificates import LOOPBACK, self_signed

USER, PASSWORD = "tester", "password-of-a-test"
MESSAGE_MAX_BYTES = 100_000  # RabbitMQ, Kafka and NATS are set up to refuse larger messages

Entry = dict[str, Any]


class Broker(ABC):
    url: str

    def __init__(self, folder: Path) -> None:
        self.folder = folder / type(self).__name__
        self.folder.mkdir()
        self.port, self.tls_port = free_port(), free_port()
        self.certificate = self_signed(self.folder, LOOPBACK)  # for `tls_port`, which Redis, RabbitMQ and Kafka have
        self._process: subprocess.Popen[bytes] | None = None

    @classmethod
    @contextlib.contextmanager
    def running(cls, folder: Path) -> Iterator[Self]:
        broker = cls(folder)
        try:
            broker.start()
            yield broker
        finally:
            broker.close()

    def start(self) -> None:
        """Start the broker unless it is running, and wait until it serves clients."""
        if self._process is not None:
            return
        self._process = process = self._launch()
        failure = None
        for _ in attempts(2 * PATIENCE_S, pause_s=0.1):
            if process.poll() is not None:
                break
            try:
                self._ping()
                return
            except Exception as error:
                failure = error
        raise AssertionError(f"the broker does not start: {failure!r}\n{(self.folder / 'log').read_text()[-3000:]}")

    def kill9(self) -> None:
        if self._process is not None:
            self._signal(signal.SIGKILL)
            self._process.wait()
            self._process = None

    def close(self) -> None:
        self.kill9()

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspend the broker. The kernel still accepts connections, so clients get neither a reply nor an error."""
        assert self._process is not None, "not started"
        try:
            for _ in attempts(PATIENCE_S):
                self._signal(signal.SIGSTOP)  # repeated for any child that has just started
                if is_stopped(self._process.pid):
                    break
            yield
        finally:
            self._signal(signal.SIGCONT)

    @abstractmethod
    def target(self, name: str) -> Entry:
        """Create a stream, queue or topic with this name, and return the settings of a target that writes to it."""

    @abstractmethod
    def received(self, name: str) -> list[bytes]:
        """Return the bodies of all messages that have arrived in a stream, queue or topic."""

    @abstractmethod
    def _launch(self) -> subprocess.Popen[bytes]: ...

    @abstractmethod
    def _ping(self) -> None:
        """Raise an error unless every listener is ready for clients."""

    def _spawn(self, command: Sequence[object], **environ: object) -> subprocess.Popen[bytes]:
        with (self.folder / "log").open("ab") as log:
            return subprocess.Popen(
                list(map(str, command)), stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder,
                env=os.environ | {name: str(value) for name, value in environ.items()}, start_new_session=True,
            )  # fmt: skip

    def _signal(self, number: int) -> None:
        assert self._process is not None, "not started"
        for pid in tree(self._process.pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)


class RedisStreams(Broker):
    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.url = f"redis://:{PASSWORD}@127.0.0.1:{self.port}/0"

    def client(self) -> Any:
        return require_python("redis").Redis.from_url(self.url, protocol=2)

    def target(self, name: str) -> Entry:
        return {"name": name, "type": "redis", "url": self.url, "key": name}

    def received(self, name: str) -> list[bytes]:
        with self.client() as client:
            return [fields[b"body"] for _, fields in client.xrange(name)]

    def _launch(self) -> subprocess.Popen[bytes]:
        require_python("redis")
        return self._spawn([
            require_database("redis-server"), "--bind", "127.0.0.1", "--port", self.port, "--requirepass", PASSWORD,
            "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--tls-port", self.tls_port,
            "--tls-cert-file", self.certificate, "--tls-key-file", self.certificate, "--tls-auth-clients", "no",
        ])  # fmt: skip

    def _ping(self) -> None:
        with self.client() as client:
            client.ping()


class RabbitMq(Broker):
    """`target` makes a durable classic queue, bound to a topic exchange. `received` consumes the queue."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._pika = require_python("pika")
        logging.getLogger("pika").setLevel(logging.CRITICAL)
        self._program = Path(require("rabbitmq-server", "rabbitmq/bin", WITH_CONDA))
        self.url = f"amqp://{USER}:{PASSWORD}@127.0.0.1:{self.port}/%2F"
        self._taken: dict[str, list[bytes]] = defaultdict(list)
        (self.folder / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = 127.0.0.1:{self.port}\ndistribution.listener.interface = 127.0.0.1\n"
            f"default_user = {USER}\ndefault_pass = {PASSWORD}\nmax_message_size = {MESSAGE_MAX_BYTES}\n"
            f"listeners.ssl.1 = 127.0.0.1:{self.tls_port}\nssl_options.verify = verify_none\n"
            f"ssl_options.certfile = {self.certificate}\nssl_options.keyfile = {self.certificate}\n"
            "heartbeat = 1\nlog.console = true\nlog.console.level = warning\n"
        )
        (self.folder / "plugins").write_text("[].")
        # Erlang would otherwise leave a port mapper behind, which listens on all addresses.
        self._erlang = {
            "ERL_EPMD_PORT": free_port(),
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "RABBITMQ_DIST_PORT": free_port(),
        }
        self._mapper = self._spawn([require("epmd", "rabbitmq/bin", WITH_CONDA)], **self._erlang)

    def close(self) -> None:
        super().close()
        self._mapper.kill()
        self._mapper.wait()

    @contextlib.contextmanager
    def channel(self) -> Iterator[Any]:
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # it is removed in pika 2
            connection = self._pika.BlockingConnection(self._pika.URLParameters(f"{self.url}?heartbeat=0"))
        with connection:
            yield connection.channel()

    def target(self, name: str) -> Entry:
        with self.channel() as channel:
            channel.queue_declare(name, durable=True)
        options = {"exchange": name, "exchange_type": "topic", "queue": name}
        return {"name": name, "type": "rabbitmq", "url": self.url, **options}

    def received(self, name: str) -> list[bytes]:
        with self.channel() as channel:
            count = channel.queue_declare(name, passive=True).method.message_count
            deliveries = channel.consume(name, inactivity_timeout=PATIENCE_S)
            for _, (method, _, body) in zip(range(count), deliveries, strict=False):
                self._taken[name].append(body)
                channel.basic_ack(method.delivery_tag)
        return list(self._taken[name])

    def _launch(self) -> subprocess.Popen[bytes]:
        folder = self.folder
        return self._spawn(
            [self._program], HOME=folder, PATH=f"{self._program.parent}:{os.environ['PATH']}", **self._erlang,
            RABBITMQ_NODENAME=f"rabbit{self.port}@localhost", RABBITMQ_CONFIG_FILE=folder / "rabbitmq.conf",
            RABBITMQ_MNESIA_BASE=folder / "data", RABBITMQ_LOG_BASE=folder / "logs",
            RABBITMQ_ENABLED_PLUGINS_FILE=folder / "plugins",
            RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+S 2 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false",
        )  # fmt: skip

    def _ping(self) -> None:
        with self.channel():
            _connect_to(self.tls_port)  # the listeners open one after another


class Kafka(Broker):
    """One node in KRaft mode. `address` needs no login, and `target` uses a second listener with SASL."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._kafka = require_python("confluent_kafka", "confluent-kafka")
        require_path(str(TOOLS / "kafka/libs"), "make test-deps, with Maven and Java 25")
        self._java = [
            require("java"), "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", TOOLS / "kafka/libs/*",
        ]  # fmt: skip
        self.url = self.address = f"127.0.0.1:{self.port}"
        self._login_port = free_port()
        self._with_login, controller = f"127.0.0.1:{self._login_port}", f"127.0.0.1:{free_port()}"
        settings = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@{controller}",
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.address},LOGIN://{self._with_login},CONTROLLER://{controller},"
            f"SSL://127.0.0.1:{self.tls_port}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.certificate,
            "listener.name.login.sasl.enabled.mechanisms": "PLAIN",
            "listener.name.login.plain.sasl.jaas.config": (
                f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}="{PASSWORD}";'
            ),
            "log.dirs": self.folder / "data",
            "log.cleaner.dedupe.buffer.size": 4_000_000,
            "message.max.bytes": MESSAGE_MAX_BYTES,
            "num.partitions": 3,
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 1,
            "broker.heartbeat.interval.ms": 500,
            "broker.session.timeout.ms": 3_000,  # a restarted node waits until its former session has expired
        }
        (self.folder / "server.properties").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        command = ["kafka.tools.StorageTool", "format", "-t", "bleepstore-test-clustw", "-c", "server.properties"]
        assert self._spawn([*self._java, *command]).wait() == 0, (self.folder / "log").read_text()

    def target(self, name: str) -> Entry:
        module = require_python("confluent_kafka.admin")
        admin = module.AdminClient({"bootstrap.servers": self.address, "log_level": 0})
        admin.create_topics([module.NewTopic(name)])[name].result()
        login = {"username": USER, "password": PASSWORD}
        return {"name": name, "type": "kafka", "brokers": [self._with_login], "topic": name, **login}

    def received(self, name: str) -> list[bytes]:
        """The messages are in order within each partition, and therefore within each bucket."""
        return [record.value() for record in self.records(name)]

    def records(self, name: str) -> list[Any]:
        settings = {"bootstrap.servers": self.address, "group.id": "test", "log_level": 0, "fetch.wait.max.ms": 10}
        settings |= {"enable.auto.commit": False, "enable.partition.eof": True}
        with contextlib.closing(self._kafka.Consumer(settings)) as consumer:
            unread = set(consumer.list_topics(name, PATIENCE_S).topics[name].partitions)
            consumer.assign([self._kafka.TopicPartition(name, each, self._kafka.OFFSET_BEGINNING) for each in unread])
            records = []
            while unread:
                record = consumer.poll(PATIENCE_S)
                assert record is not None, "Kafka does not answer"
                if record.error() is None:
                    records.append(record)
                elif record.error().code() == self._kafka.KafkaError._PARTITION_EOF:
                    unread.discard(record.partition())
            return records

    def _launch(self) -> subprocess.Popen[bytes]:
        return self._spawn([*self._java, "kafka.Kafka", "server.properties"])

    def _ping(self) -> None:
        producer = self._kafka.Producer({"bootstrap.servers": self.address, "log_level": 0, "error_cb": lambda _: None})
        assert producer.list_topics(timeout=1).brokers
        _connect_to(self._login_port, self.tls_port)


class Nats(Broker):
    """A server with JetStream. Publishing to the subject "forbidden" is denied."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._nats = require_python("nats", "nats-py")
        self.url = f"nats://{USER}:{PASSWORD}@127.0.0.1:{self.port}"
        user = {"user": USER, "password": PASSWORD, "permissions": {"publish": {"deny": ["forbidden"]}}}
        self.settings: Entry = {
            "listen": f"127.0.0.1:{self.port}",
            "max_payload": MESSAGE_MAX_BYTES,
            "jetstream": {"store_dir": str(self.folder)},
            "authorization": {"users": [user]},
        }

    def run(self, work: Callable[[Any], Awaitable[Any]]) -> Any:
        """Call an asynchronous function with a connected client, and return its result."""

        async def ignore(_: Exception) -> None:
            pass

        async def connected() -> Any:
            options = {"max_reconnect_attempts": 1, "reconnect_time_wait": 0, "allow_reconnect": False}
            options |= {"tls": ssl.create_default_context(cafile=self.certificate)} if "tls" in self.settings else {}
            async with await self._nats.connect(
                self.url, error_cb=ignore, connect_timeout=PATIENCE_S, **options
            ) as client:
                return await work(client)

        return asyncio.run(connected())

    def target(self, name: str, **stream: object) -> Entry:
        self.run(lambda client: client.jetstream(timeout=PATIENCE_S).add_stream(name=name, subjects=[name], **stream))
        return {"name": name, "type": "nats", "url": self.url, "subject": name}

    def received(self, name: str) -> list[bytes]:
        async def read(client: Any) -> list[bytes]:
            streams = client.jetstream(timeout=PATIENCE_S)
            count = (await streams.stream_info(name)).state.messages
            return [(await streams.get_msg(name, number + 1)).data for number in range(count)]

        return list(self.run(read))

    def _launch(self) -> subprocess.Popen[bytes]:
        (self.folder / "nats.conf").write_text(json.dumps(self.settings, indent=1))
        return self._spawn([require("nats-server", "nats-server/usr/sbin"), "--config", "nats.conf"])

    def _ping(self) -> None:
        self.run(lambda client: client.jetstream().account_info())


class Sqs(Broker):
    """moto, with FIFO queues. It accepts any credentials, and a restart empties its queues."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.url = f"http://127.0.0.1:{self.port}"
        self._login = {"region": "us-east-1", "access_key_id": USER, "secret_access_key": PASSWORD}
        self._taken: dict[str, list[bytes]] = defaultdict(list)
        self._queues: dict[str, str] = {}
        self._names: dict[str, bool] = {}
        session = require_python("boto3").Session(USER, PASSWORD, region_name="us-east-1")
        self.sqs, self.sns = (session.client(service, endpoint_url=self.url) for service in ("sqs", "sns"))

    def start(self) -> None:
        super().start()
        for name, is_fifo in list(self._names.items()):
            self.target(name, is_fifo=is_fifo)

    def kill9(self) -> None:
        """Save the messages first, which a real service would keep."""
        if self._process is not None:
            for name in self._queues:
                self.received(name)
        super().kill9()

    def target(self, name: str, *, is_fifo: bool = True) -> Entry:
        self._names[name] = is_fifo
        options = {"QueueName": f"{name}.fifo", "Attributes": {"FifoQueue": "true"}} if is_fifo else {"QueueName": name}
        self._queues[name] = self.sqs.create_queue(**options)["QueueUrl"]
        return {"name": name, "type": "sqs", "queue_url": self._queues[name], **self._login}

    def received(self, name: str) -> list[bytes]:
        url = self._queues[name]
        while messages := self.sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages"):
            self._taken[name] += [message["Body"].encode() for message in messages]
            entries = [{"Id": each["MessageId"], "ReceiptHandle": each["ReceiptHandle"]} for each in messages]
            self.sqs.delete_message_batch(QueueUrl=url, Entries=entries)
        return list(self._taken[name])

    def _launch(self) -> subprocess.Popen[bytes]:
        require_python("moto.server", "moto[server]")
        return self._spawn([sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", self.port])

    def _ping(self) -> None:
        _connect_to(self.port)


class Sns(Sqs):
    """moto, with topics that each pass their messages to a queue."""

    def target(self, name: str, *, is_fifo: bool = True) -> Entry:
        url = super().target(name, is_fifo=is_fifo)["queue_url"]
        queue = self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        options = {"Name": f"{name}.fifo", "Attributes": {"FifoTopic": "true"}} if is_fifo else {"Name": name}
        topic = self.sns.create_topic(**options)["TopicArn"]
        self.sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue, Attributes={"RawMessageDelivery": "true"})
        return {"name": name, "type": "sns", "topic_arn": topic, "endpoint_url": self.url, **self._login}


def _connect_to(*ports: int) -> None:
    for port in ports:
        socket.create_connection(("127.0.0.1", port)).close()
