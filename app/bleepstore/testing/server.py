"""Starts a server in another process, and controls it through a socket pair that nothing else can reach."""

from __future__ import annotations

import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cached_property
from tempfile import TemporaryFile
from typing import Any, Final, Self

from bleepstore.testing.client_clock import reporting_time
from bleepstore.util import extras
from bleepstore.util.child_python import start_module

ANSWER_MAX_S: Final = 300.0

# These would send a client to another service, or give it other credentials.
_UNSET: Final = (
    "AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION",
    "AWS_ENDPOINT_URL_IAM", "AWS_ENDPOINT_URL_STS", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
)  # fmt: skip


@dataclass(frozen=True)
class Fault:
    """A fault that `Server.fail` has injected."""

    _server: Server
    _number: int

    @property
    def hits(self) -> int:
        """The number of requests that it has affected."""
        return int(self._server._call("hits", self._number))

    def remove(self) -> None:
        self._server._call("remove", self._number)


class Server:
    """A context manager that runs BleepStore in memory, on a free port of 127.0.0.1.

    `state` is the path of a state file, and `settings` has settings by name. Unless `sets_environ` is false, the AWS_
    variables point to the server within the block. Entering raises RuntimeError if the server cannot start.
    """

    def __init__(
        self,
        state: str | os.PathLike[str] | None = None,
        settings: Mapping[str, object] | None = None,
        *,
        sets_environ: bool = True,
    ) -> None:
        given = {name: each if isinstance(each, str) else json.dumps(each) for name, each in (settings or {}).items()}
        self._settings = {"auth.access_key": "testing", "auth.secret_key": secrets.token_hex(20), **given}
        if state is not None:
            self._settings["server.state_file"] = os.path.abspath(state)
        self._sets_environ = sets_environ
        self._calling = threading.Lock()
        self.access_key, self.secret_key = self._settings["auth.access_key"], self._settings["auth.secret_key"]
        self.region = self._settings.get("server.region") or "us-east-1"
        self.endpoint = ""

    def __enter__(self) -> Self:
        with ExitStack() as self._resources:
            self._launch()
            with suppress(ImportError):
                _ = self.s3  # this takes about as long as the server's start, so both happen at once
            self._call("restore")
            if self._sets_environ:
                self._resources.enter_context(self._exported())
            self._resources = self._resources.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._resources.close()
        vars(self).pop("s3", None)

    @property
    def environ(self) -> dict[str, str]:
        """The variables that point the AWS SDKs and the AWS CLI to this server."""
        return {
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_ENDPOINT_URL_S3": self.endpoint,
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_REGION": self.region,
            "AWS_DEFAULT_REGION": self.region,
        }

    @cached_property
    def s3(self) -> Any:
        """A boto3 client for S3, which all tests share."""
        return self.client()

    def client(self, service: str = "s3", **options: Any) -> Any:
        """Return a new boto3 client for "s3", "iam" or "sts". `options` go to `boto3.client`."""
        with self._exported():
            session = self._session
            from botocore.config import Config

            config = Config(signature_version="s3v4" if service == "s3" else "v4", proxies={})
            config = config.merge(options.pop("config", None) or Config())
            client = session.client(service, endpoint_url=self.endpoint, config=config, **options)
        self._resources.callback(client.close)
        return client

    def create_bucket(self, name: str) -> str:
        self._call("create_bucket", name)
        return name

    def fail(
        self,
        operation: str = "*",
        error: str | None = None,
        *,
        bucket: str = "*",
        key: str = "*",
        count: int | None = 1,
        cut_after: int | None = None,
        delay_s: float = 0.0,
    ) -> Fault:
        """Disturb the next `count` matching requests, or all of them if it is None. In the names, * matches any text.

        A request first waits for `delay_s`. It then fails with the S3 code `error`, or it is carried out and the
        connection breaks after `cut_after` bytes of the response's body. Without any of these, it gets InternalError.

        Raises: ValueError for an unknown operation or code.
        """
        return Fault(self, self._call("inject", operation, bucket, key, count, error, cut_after, delay_s))

    def advance(self, by: timedelta = timedelta(), /, **units: float) -> None:
        """Move the clock forward, as in `advance(days=31)`, and return once the lifecycle rules have been applied."""
        if not isinstance(by, timedelta):
            raise TypeError(f"advance needs a timedelta or a unit, as in advance(days=31), not {by!r}")
        self._call("advance", (by + timedelta(**units)) // timedelta(milliseconds=1))

    @property
    def now(self) -> datetime:
        """The time on the clock of objects and locks."""
        return datetime.fromtimestamp(self._call("now_ms") / 1_000, UTC)

    @property
    def log(self) -> str:
        return os.pread(self._log.fileno(), os.fstat(self._log.fileno()).st_size, 0).decode(errors="replace")

    @contextmanager
    def isolated(self) -> Iterator[None]:
        """Set the AWS_ variables for one test, and afterwards undo what the test has done to the server."""
        self._call("begin_test")
        try:
            with self._exported():
                yield
        finally:
            self._call("end_test")

    @cached_property
    def _session(self) -> Any:
        try:
            import boto3
        except ImportError:
            raise ImportError(extras.needs("A boto3 client", "aws")) from None
        return boto3.Session(self.access_key, self.secret_key, region_name=self.region)

    def _launch(self) -> None:
        enter = self._resources.enter_context
        self._log = enter(TemporaryFile())  # noqa: SIM115 - the stack closes it
        self._control, theirs = socket.socketpair()
        enter(self._control).settimeout(ANSWER_MAX_S)
        self._answers = enter(self._control.makefile("rb"))
        with theirs, socket.create_server(("127.0.0.1", 0)) as listener:
            self.endpoint = f"http://127.0.0.1:{listener.getsockname()[1]}"
            passed = listener.fileno(), theirs.fileno(), enter(reporting_time()).fileno()
            process = start_module(
                "bleepstore.testing.process",
                *map(str, passed),
                environ=os.environ,
                stdin=subprocess.DEVNULL,
                stdout=self._log,
                stderr=self._log,
                pass_fds=passed,
                start_new_session=True,  # Ctrl-C in a debugger must not end it
            )
        self._resources.callback(_kill, process)
        self._control.sendall(json.dumps(self._settings).encode() + b"\n")

    def _call(self, *command: object) -> Any:
        with self._calling, suppress(OSError):
            number = secrets.token_hex(4)  # the answer to an interrupted call may still be on its way
            self._control.sendall(json.dumps([number, *command]).encode() + b"\n")
            for answered, result, error in map(json.loads, self._answers):
                if answered == number and error is None:
                    return result
                if answered == number:
                    raise (RuntimeError if command[0] == "restore" else ValueError)(error)
        raise RuntimeError(f"BleepStore is not running: {'' if self._log.closed else self.log}")

    @contextmanager
    def _exported(self) -> Iterator[None]:
        before = {name: os.environ.pop(name, None) for name in (*_UNSET, *self.environ)}
        os.environ.update(self.environ)
        # The session behind `boto3.client` keeps the first keys that it has found.
        boto3 = vars(sys.modules["boto3"]) if "_session" in vars(self) else {}
        default, boto3["DEFAULT_SESSION"] = boto3.get("DEFAULT_SESSION"), vars(self).get("_session")
        try:
            yield
        finally:
            boto3["DEFAULT_SESSION"] = default
            for name, value in before.items():
                os.environ.pop(name, None)
                if value is not None:
                    os.environ[name] = value


def _kill(process: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError, PermissionError):  # macOS gives EPERM if only zombies are left
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
