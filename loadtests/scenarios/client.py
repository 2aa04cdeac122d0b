"""The HTTP client of the scenarios, and the base class of their Locust users."""

from __future__ import annotations

import hashlib
import os
import random
import re
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple, TypeVar

import gevent
from gevent.pool import Group
from geventhttpclient.client import HTTPClient
from locust import FastHttpUser, tag
from locust.contrib.fasthttp import FAILURE_EXCEPTIONS, insecure_ssl_context_factory
from locust.exception import CatchResponseError, RescheduleTask

from loadtests.presigner import NOTHING
from loadtests.scenarios.ground import Ground
from loadtests.scenarios.options import size_text

RECEIVE_BYTES = 64 << 10
PAUSE_S = 0.5  # after a broken connection, so that a stopped server does not get a thousand attempts a second
ETAG_SAMPLE = 1 / 64  # the share of small writes whose ETag is compared with their MD5

Pairs = Sequence[tuple[str, str]]


class Answer(NamedTuple):
    """An HTTP response. If none arrived, `status` is 0 and `error` has the reason."""

    status: int
    headers: Mapping[str, Any]
    content: bytes
    error: BaseException | None = None

    @property
    def refusal(self) -> str:
        """The status and S3's error code, such as "404 NoSuchKey"."""
        code = re.search(rb"<Code>(\w+)</Code>", self.content)
        return f"{self.status} {code[1].decode()}" if code else str(self.error or self.status)

    def texts(self, tag: str) -> list[str]:
        """Return the text of each XML element with this name. Entities are not decoded, so use simple keys."""
        return re.findall(f"<{tag}>([^<]*)</{tag}>", self.content.decode())


def tls_context() -> Any:
    """Return a context that trusts any server, and presents the client certificate from the environment, if any."""
    context = insecure_ssl_context_factory()
    if cert_file := os.environ.get("BLEEPSTORE_CLIENT_CERT_FILE"):
        context.load_cert_chain(cert_file, os.environ.get("BLEEPSTORE_CLIENT_KEY_FILE") or None)
    return context


def exchange(http: HTTPClient, method: str, target: str, headers: Mapping[str, str], body: bytes) -> Answer:
    """Send one request and return its response. If the connection breaks, the response has status 0."""
    try:
        response = http.request(method, target, body, headers)
        return Answer(response.get_code(), response.info(), response.read())
    except FAILURE_EXCEPTIONS as error:
        return Answer(0, {}, b"", error)


Check = Callable[[Answer], bool]


def _anything(_: Answer) -> bool:
    return True


class S3User(FastHttpUser):
    """A Locust user that sends one request at a time. Similar requests share a name in the statistics.

    Requests use the connection pool of `FastHttpUser` but not its session. The session parses URLs, keeps cookies and
    follows redirects, which takes a third of a small request's processor time.
    """

    abstract = True
    ssl_context_factory = staticmethod(tls_context)
    ground: ClassVar[Ground]  # set before users are created

    def __init__(self, environment: Any) -> None:
        super().__init__(environment)
        number = next(self.ground.users)
        self.folder = f"{self.ground.run}{number}/"
        self.dice = random.Random(f"{self.ground.settings.seed}/{number}")
        self.http: HTTPClient = self.client.client.clientpool.get_client(self.ground.settings.endpoint)
        self.http.block_size = RECEIVE_BYTES
        self.http.default_headers["Host"] = self.ground.presigner.host

    def ask(
        self,
        method: str,
        name: str,
        key: str = "",
        *,
        query: Pairs = (),
        headers: Mapping[str, str] = NOTHING,
        body: bytes = b"",
        target: str = "",
        expect: int = 200,
        check: Check = _anything,
    ) -> Answer:
        """Send a presigned request for `key`, or for the bucket if there is no key, and report it to Locust.

        If `target` is given, it must already be signed and is sent as it is. `check` returns False for a wrong
        response. Raises: RescheduleTask after a failure, which ends the task.
        """
        if not target:
            path = f"/{self.ground.settings.bucket}/{key}" if key else f"/{self.ground.settings.bucket}"
            target = self.ground.presigner.target(method, path, query, headers)
        began_s = time.perf_counter()
        answer = exchange(self.http, method, target, headers, body)
        taken_s = time.perf_counter() - began_s
        exception: BaseException | None = answer.error
        if exception is None and answer.status != expect:
            exception = CatchResponseError(answer.refusal)
        elif exception is None and not check(answer):
            exception = CatchResponseError(f"{answer.status}, but not the answer that was expected")
        self.report(method, name, taken_s, length=len(answer.content), error=exception)
        if exception is not None:
            if answer.error is not None:
                gevent.sleep(PAUSE_S)
            raise RescheduleTask
        return answer

    def report(
        self, kind: str, name: str, taken_s: float, *, length: int = 0, error: BaseException | None = None
    ) -> None:
        """Add a finished request to Locust's statistics."""
        self.environment.events.request.fire(
            request_type=kind, name=name, response_time=taken_s * 1e3, response_length=length, exception=error,
            context={}, start_time=time.time() - taken_s, response=None, url=None,
        )  # fmt: skip

    def together(self, calls: Sequence[Callable[[], object]]) -> None:
        """Run the calls concurrently, each over its own connection. Raises: RescheduleTask if one fails."""

        def made(call: Callable[[], object]) -> bool:
            try:
                call()
            except RescheduleTask:
                return False
            return True

        group = Group()
        try:
            if not all(group.map(made, calls)):
                raise RescheduleTask
        finally:
            group.kill()  # in case Locust stops this user meanwhile

    # Requests that most scenarios use. A GET compares the whole body, which is cheaper than computing a digest.

    def put(self, what: str, key: str, size: int) -> None:
        body = self.ground.body(key, size)
        sampled = self.dice.random() < ETAG_SAMPLE
        self.ask("PUT", f"{what} {size_text(size)}", key, body=body, check=_has_md5_of(body) if sampled else _anything)

    def get(self, what: str, key: str, size: int) -> Answer:
        body = self.ground.body(key, size)
        return self.ask("GET", f"{what} {size_text(size)}", key, check=lambda answer: answer.content == body)

    def head(self, what: str, key: str, size: int) -> None:
        self.ask("HEAD", what, key, check=lambda answer: answer.headers.get("content-length") == str(size))

    def delete(self, what: str, key: str) -> None:
        self.ask("DELETE", what, key, expect=204)

    def random_seeded(self) -> str:
        return self.ground.seeded_key(self.dice.randrange(self.ground.settings.keys))


UserClass = TypeVar("UserClass", bound=type[S3User])


def scenario(name: str) -> Callable[[UserClass], UserClass]:
    """Tag all tasks of a user class, so that it can be chosen with --tags as well as by its name."""

    def tagged(user: UserClass) -> UserClass:
        tasks: list[Any] = user.tasks
        user.tasks = [tag(name)(task) for task in tasks]
        return user

    return tagged


def _has_md5_of(body: bytes) -> Check:
    return lambda answer: answer.headers.get("etag") == f'"{hashlib.md5(body).hexdigest()}"'
