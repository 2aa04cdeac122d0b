"""A request pipeline that fails, delays or cuts the requests that a test has chosen."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any, Final

from bleepstore import runtime
from bleepstore.config.kinds import nearest
from bleepstore.core.hooks import GatewayRoot
from bleepstore.core.lookup import find_bucket
from bleepstore.domain import errors
from bleepstore.domain.errors import S3Error
from bleepstore.s3.outcome import Outcome
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import S3Response
from bleepstore.s3.response import SentBody
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.views import all_rules
from bleepstore.server.http.receiver import Disconnected

DRAINED_BYTES: Final = 1 << 18


@dataclass(eq=False)
class Injection:
    """The arguments of `Server.fail`. Raises: ValueError."""

    operation: str
    bucket: str
    key: str
    count: int | None
    error: str | None
    cut_after: int | None
    delay_s: float
    hits: int = 0

    def __post_init__(self) -> None:
        operations = sorted({rule.operation for rule in all_rules()})
        if not any(_matches(self.operation, each) for each in operations):
            raise _unknown("operation", self.operation, operations)
        if self.error is not None and self.cut_after is not None:
            raise ValueError("give either error or cut_after")
        if min(self.count or 0, self.cut_after or 0, self.delay_s) < 0:
            raise ValueError("count, cut_after and delay_s must not be negative")
        if self.cut_after is None and not self.delay_s:
            self.error = self.error or "InternalError"
        if self.error is not None and str(self.error) not in _errors():
            raise _unknown("error code", str(self.error), sorted(_errors()))

    def takes(self, *names: str) -> bool:
        is_spent = self.count is not None and self.hits >= self.count
        return not is_spent and all(map(_matches, (self.operation, self.bucket, self.key), names))


class FaultyPipeline(Pipeline):
    """A pipeline that injects faults. `written` names the buckets that requests may have changed.

    `created` has the ids of the buckets whose folders CreateBucket has made in a gateway.
    """

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.injections: list[Injection] = []
        self.written: set[str] = set()
        self.created: set[int] = set()

    def look_up(self, routed: Routed) -> None:
        """A delayed request must see the object as it is after the delay."""

    def _dispatch(self, incoming: Incoming, outcome: Outcome, routed: Routed | None, page: Any) -> S3Response:
        fault = self._fault_for(incoming, routed) if self.injections else None
        if fault is not None:
            fault.hits += 1
            runtime.sleep(fault.delay_s)
            if fault not in self.injections:  # its test has ended
                raise errors.RequestTimeout
            if fault.error is not None:
                # A client that is still sending would see a broken connection instead of the error.
                while not incoming.wire.awaits_continue and incoming.wire.receive(DRAINED_BYTES):
                    pass
                raise _errors()[str(fault.error)]
        is_creation = self._is_creation(incoming)
        response = super()._dispatch(incoming, outcome, routed, page)
        if is_creation and response.status == 200:
            self.created.add(self._store.metadata.bucket(outcome.bucket).id)
        if incoming.method not in ("GET", "HEAD"):
            self.written.add(outcome.bucket)
        return response if fault is None or fault.cut_after is None else _cut(response, fault.cut_after)

    def _is_creation(self, incoming: Incoming) -> bool:
        """Only CreateBucket can succeed with a bucket that does not exist."""
        if incoming.method == "PUT" and self._store.features.get(GatewayRoot) is not None:
            with suppress(S3Error):
                name = self.parse(incoming)[0].bucket
                return bool(name and find_bucket(self._store.metadata, name) is None)
        return False

    def _fault_for(self, incoming: Incoming, routed: Routed | None) -> Injection | None:
        with suppress(S3Error):  # the pipeline reports what is wrong with the request
            target, query = self.parse(incoming)
            rule = routed.rule if routed else self.router.match(incoming.method, target, query, incoming.headers)
            names = rule.operation, target.bucket or "", target.key or ""
            return next((each for each in self.injections if each.takes(*names)), None)
        return None


def _cut(response: S3Response, size_bytes: int) -> S3Response:
    """Announce more bytes than the body has, so that the server closes the connection. An empty response is lost."""
    with closing(SentBody(response, lambda _: None)) as chunks:
        body = b"".join(chunks)

    def beginning() -> Iterator[bytes]:
        if not body:
            raise Disconnected
        yield body[: min(size_bytes, len(body) - 1)]

    response.body, response.content_length = beginning(), response.content_length or len(body)
    response.status = 200 if response.status == 204 else response.status  # or the server would not ask for a body
    return response


def _matches(pattern: str, name: str) -> bool:
    return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), name, re.DOTALL) is not None


def _errors() -> dict[str, type[S3Error]]:
    classes = [each for each in vars(errors).values() if isinstance(each, type) and issubclass(each, S3Error)]
    by_code = {each.code: each for each in sorted(classes, key=lambda each: each.code == each.__name__)}
    return by_code | {"500": errors.InternalError, "503": errors.SlowDown}


def _unknown(kind: str, name: str, known: list[str]) -> ValueError:
    near = nearest(name.title().replace("_", "") if "_" in name else name, known)
    return ValueError(f"S3 has no {kind} {name}" + (f"; did you mean {near}?" if near else ""))
