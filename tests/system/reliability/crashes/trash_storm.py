"""R-36: the kill storm on buckets whose trash is on. Each acknowledged version must be in its bucket or in the trash."""

from __future__ import annotations

from base64 import b64encode
from collections import Counter
from collections.abc import Callable
from functools import partial
from hashlib import md5

from bleepstore.domain.trash import trash_name
from tests.api.s3.raw import Reply
from tests.support.commands import administered
from tests.support.guard import no_safety_net
from tests.support.servers import RunningServer
from tests.system.reliability.caller import Caller
from tests.system.reliability.crashes.history import ABSENT, State
from tests.system.reliability.crashes.storm import Plan, Storm
from tests.system.reliability.crashes.writers import BUCKET, Writer, _good, path, read_target
from tests.system.reliability.ticks import tick

KEYS = 40  # few, so that most writes destroy a version


def environ() -> dict[str, str]:
    return administered(BLEEPSTORE_TRASH_KEEP="1d", BLEEPSTORE_STORAGE_GARBAGE_GRACE_S="0", **no_safety_net.ENVIRON)


class TrashStorm(Storm):
    def __init__(self, server: RunningServer, plan: Plan) -> None:
        super().__init__(server, plan)
        self.written: list[tuple[str, str]] = []  # the path and the SHA-256 of each acknowledged version

    def writer(self, caller: Caller, seed: int) -> Writer:
        return Destroyer(self, caller, seed)

    def complaints_of_trash(self) -> list[str]:
        """Read every version in the buckets and their trashes. A copy can give a key the same bytes several times."""
        found, pages = Counter[tuple[str, str]](), self._server.client().get_paginator("list_object_versions")
        with Caller(self._server) as caller:
            for bucket in self.buckets:
                for name in (bucket, trash_name(bucket)):
                    if caller.call("HEAD", f"/{name}").status == 404:
                        continue
                    for each in filter(None, pages.paginate(Bucket=name).search("Versions[]")):
                        state = read_target(caller, f"/{name}/{each['Key']}?versionId={each['VersionId']}")
                        found[f"/{bucket}/{each['Key']}", state.sha256] += 1
        return [f"not kept: {where} had {digest}" for where, digest in Counter(self.written) - found]


class Destroyer(Writer):
    """A writer that also renames, deletes several keys at once, and deletes versions."""

    def __init__(self, storm: TrashStorm, caller: Caller, seed: int) -> None:
        super().__init__(caller, storm.history, storm.report.tally, seed)
        self._written = storm.written
        self._operations |= {self.rename: 10, self.delete_two: 5, self.delete_version: 3}

    def rename(self) -> None:
        source, target = self._key(), self._key()
        state = self._history.latest(source)
        if source == target or state == ABSENT:
            return
        headers = {"x-amz-rename-source": path(source), "x-amz-rename-source-if-match": f'"{state.etag}"'}
        send = partial(self._caller.call, "PUT", f"{path(target)}?renameObject", headers=headers)
        self._also_removing(source, lambda: self._write("conditional", target, state, send, bool))

    def delete_two(self) -> None:
        first, second = self._key(), self._key()
        body = f"<Delete><Object><Key>{first}</Key></Object><Object><Key>{second}</Key></Object></Delete>".encode()
        headers = {"content-md5": b64encode(md5(body).digest()).decode()}
        send = partial(self._caller.call, "POST", f"/{BUCKET}?delete", body, headers)
        self._also_removing(
            first, lambda: self._write("delete two", second, ABSENT, send, lambda reply: b"<Error>" not in reply.body)
        )

    def delete_version(self) -> None:
        with self._tally.lock:
            if not self._tally.versions:
                return
            target, state = self._tally.versions.popitem()
        self._written.append((target.partition("?")[0], state.sha256))
        _good(self._caller.call("DELETE", target))

    def _also_removing(self, key: str, write: Callable[[], bool]) -> None:
        """Run a write that also removes `key`."""
        attempt = self._history.begin(key, ABSENT, tick())
        try:
            is_acknowledged = write()
        finally:
            self._history.cut_off(attempt, tick())
        if is_acknowledged:
            self._history.acknowledge(attempt, tick())
        else:
            self._history.refuse(key, attempt)

    def _write(
        self, kind: str, key: str, state: State, send: Callable[[], Reply], is_right: Callable[[Reply], bool]
    ) -> bool:
        is_acknowledged = super()._write(kind, key, state, send, is_right)
        if is_acknowledged and state != ABSENT:
            self._written.append((path(key), state.sha256))
        return is_acknowledged

    def _key(self) -> str:
        return f"key/{self._dice.randrange(KEYS)}"
