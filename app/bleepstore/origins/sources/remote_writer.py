"""What the writers of all services share: names, conditions, the mark, the probe and folders (specs/origin-services.md).

Writers run on the hub, where they read an object's chunks, and send whatever may block to their source's threads.
"""

from __future__ import annotations

import re
import secrets
from abc import abstractmethod
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from itertools import chain, islice
from typing import Final

from bleepstore import runtime
from bleepstore.domain.config.origins import Conditions
from bleepstore.domain.errors import AccessDenied, S3Error
from bleepstore.domain.names import KEY_MAX_BYTES
from bleepstore.domain.types import Attributes, Tags
from bleepstore.origins.sources import remote
from bleepstore.origins.sources.attributes import headers_of
from bleepstore.origins.sources.base import ObjectChanged
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.writing import OWN_FOLDER, Outgoing, Unwritable, Writer
from bleepstore.storage.remote.retry import JOIN_DEADLINE_S, Kind, Trouble

ABSENT: Final = ""  # in place of a version: the name must be unused. None stands for no condition
PROBE_MAX_MS: Final = 3_600_000  # an older object of a probe has been left behind
OWN_ENTRIES_MAX: Final = 1_000  # marks and objects of probes

EMPTY_SEGMENT: Final = re.compile(r"^/|//"), "its name has an empty segment"
BACKSLASH: Final = re.compile(r"\\"), "its name has a backslash"

_DOT_SEGMENT: Final = re.compile(r"(^|/)\.\.?(/|\Z)")
_PROBE: Final = f"{OWN_FOLDER}/probe-"
_NO_VERSION: Final = "1"  # no object has this ETag or generation


class Unsupported(Unwritable):
    def __init__(self) -> None:
        super().__init__("the service does not implement such a request")


def denied() -> AccessDenied:
    return AccessDenied("The bucket's origin denies this change to the server.")


def refused(code: str) -> Unwritable:
    return Unwritable(f"the service answers {code}")


def condition_headers(version: str | None) -> dict[str, str]:
    if version is None:
        return {}
    return {"if-none-match": "*"} if version == ABSENT else {"if-match": f'"{version}"'}


class RemoteWriter[S: remote.RemoteSource](Writer):
    """Changes an origin at a storage service. The abstract methods take names, which include the prefix."""

    _bad_names: Sequence[tuple[re.Pattern[str], str]] = ()  # with the reason for each

    def __init__(self, source: S, mark: str) -> None:
        super().__init__(mark)
        self._source = source
        self._calls = remote.OriginCalls(source.settings.name, source.trouble, "written")
        self._final_calls = _FinalCalls(source.settings.name, source.trouble, "written")

    def check_key(self, key: str) -> None:
        name = self._source.prefix + key
        if not key:  # the request would be about the whole bucket
            raise Unwritable("its name is empty")
        if _DOT_SEGMENT.search(key) or _DOT_SEGMENT.search(name):
            raise Unwritable('its name has the segment "." or ".."')
        if self._is_too_long(name):
            raise Unwritable("its name is too long" + (" with the origin's prefix" if name != key else ""))
        for pattern, reason in self._bad_names:
            if pattern.search(name):
                raise Unwritable(reason)

    def put(self, new: Outgoing, token: str | None, *, is_conditional: bool) -> Entry:
        self.check_key(new.key)
        version = self._version(new.key, token) if is_conditional else None
        new = new if self._source.can_hold_tags(new.tags) else new._replace(tags=())
        send = self._put_whole if self._fits_request(new) else self._put_pieces
        return send(self._source.prefix + new.key, new, version)._replace(key=new.key)

    def delete(self, key: str, token: str, *, is_conditional: bool) -> None:
        self.check_key(key)
        self._delete(self._source.prefix + key, self._version(key, token) if is_conditional else None)

    def set_tags(self, key: str, tags: Tags) -> None:
        if not self._source.can_hold_tags(()):
            return
        self.check_key(key)
        # This also finds out if the service lacks tagging. One that ignores the query would store the tags as the object.
        if (found := self._source.describe(key)) is None:
            raise ObjectChanged
        held = tuple(sorted(tags)) if self._source.can_hold_tags(tags) else ()
        if held != found.tags:
            self._set_tags(self._source.prefix + key, held)

    def is_marked(self) -> bool:
        return self._find(f"{OWN_FOLDER}/{self.mark}") is not None

    def create_mark(self) -> None:
        if self.is_marked():
            return
        mark = _in_memory(f"{OWN_FOLDER}/{self.mark}", b"")
        try:
            with suppress(ObjectChanged):
                self.put(mark, None, is_conditional=True)  # a bucket's policy may require a condition
        except Unsupported:
            self.put(mark, None, is_conditional=False)

    def probe(self) -> Conditions:
        key = _PROBE + self.mark  # so that a service which refuses deletions keeps only one such object
        if (left := self._find(key)) and not _outcome(
            partial(self._delete, self._source.prefix + key, self._version(key, left.token))
        ):
            self._remove(key)
        try:
            found = self._try_conditions(key)
        except S3Error:
            with suppress(S3Error):
                self._remove(key)
            raise
        if not found.delete:
            self._remove(key)
        return found

    def tidy(self) -> Sequence[str]:
        for entry in list(islice(self._entries(_PROBE), OWN_ENTRIES_MAX)):
            if entry.modified_ms < runtime.now_ms() - PROBE_MAX_MS:
                self._remove(entry.key)
        return ()

    def folders(self, limit: int) -> Sequence[Entry]:
        names = (each.key[:-1] for each in self._entries("", delimiter="/") if each.key.endswith("/"))
        return [Entry(name) for name in islice((each for each in names if each not in ("", OWN_FOLDER)), limit)]

    def is_taken(self, folder: str) -> bool:
        # Some services cannot have an object and a folder of the same name.
        return any(self._entries(f"{folder}/", remote.PROBE_ENTRIES_MAX)) or self._find(folder) is not None

    def create_folder(self, folder: str) -> bool:
        self.check_key(f"{folder}/{OWN_FOLDER}/{self.mark}")
        return not self.is_taken(folder)

    def remove_folder(self, folder: str) -> bool:
        self.check_key(f"{folder}/{OWN_FOLDER}/{self.mark}")
        is_ours = re.compile(rf"{re.escape(folder)}/({re.escape(OWN_FOLDER)}/[\w-]+)?").fullmatch
        keys: list[str] = []
        for entry in islice(self._entries(f"{folder}/", remote.PROBE_ENTRIES_MAX), OWN_ENTRIES_MAX + 1):
            if entry.size_bytes or not is_ours(entry.key) or len(keys) == OWN_ENTRIES_MAX:
                return False
            keys.append(entry.key)
        for key in keys:
            self._remove(key)
        return not any(self._entries(f"{folder}/", remote.PROBE_ENTRIES_MAX))

    @abstractmethod
    def _fits_request(self, new: Outgoing) -> bool:
        """Return whether to send an object in one request."""

    @abstractmethod
    def _put_whole(self, name: str, new: Outgoing, version: str | None) -> Entry: ...

    @abstractmethod
    def _put_pieces(self, name: str, new: Outgoing, version: str | None) -> Entry: ...

    @abstractmethod
    def _delete(self, name: str, version: str | None) -> None: ...

    def _set_tags(self, name: str, tags: Tags) -> None:
        """A service that can hold tags overrides this."""
        raise Unsupported

    @abstractmethod
    def _refusal(self, error: Exception) -> S3Error | None:
        """Translate an answer which proves that nothing has changed, and is about one object. Otherwise return None."""

    def _is_too_long(self, name: str) -> bool:
        return len(name.encode()) > KEY_MAX_BYTES

    def _run[T](self, request: Callable[[], T], *, is_final: bool) -> T:
        """Call `request` with retries. It `is_final` if it may change what readers see."""
        assert self._source.settings.writable, "I19"

        def attempt() -> T:
            try:
                return request()
            except Exception as error:
                if (refusal := self._refusal(error)) is None:
                    raise
            raise refusal  # without the error as its context, which `classify` would inspect

        return (self._final_calls if is_final else self._calls).run("write", attempt, deadline_s=JOIN_DEADLINE_S)

    def _held(self, attributes: Attributes) -> list[tuple[str, str]]:
        return [each for each in headers_of(attributes) if self._source.can_hold(*each)]

    def _version(self, key: str, token: str | None) -> str:
        """Return the version that a token names. Raises: ObjectChanged."""
        if token is None:
            return ABSENT
        if token == remote.EMPTY:
            found = self._source.describe(key)
            if found is None or found.entry.token != token:
                raise ObjectChanged
            if not (token := found.exact_token):
                raise Unwritable("it has no usable ETag")
        size, _, version = token.partition(":")
        if not (size.isdecimal() and version):  # the token is from a time when the origin was a directory
            raise ObjectChanged
        return version

    def _try_conditions(self, key: str) -> Conditions:
        """A condition works if the service accepts it when it holds, and refuses it otherwise, in each kind of upload."""
        name = self._source.prefix + key

        def write(version: str | None, send: Callable[..., Entry] = self._put_whole) -> Entry:
            return send(name, _in_memory(key, secrets.token_bytes(8)), version)

        def current() -> str:
            return self._version(key, (self._find(key) or write(None)).token)

        def is_enforced(holding: str, failing: str) -> bool:
            uploads = (partial(write, failing, send) for send in (self._put_whole, self._put_pieces))
            return _outcome(partial(write, holding)) is True and all(_outcome(each) is False for each in uploads)

        can_create = is_enforced(ABSENT, ABSENT)
        can_replace = is_enforced(current(), _NO_VERSION)
        wrong, right = (partial(self._delete, name, each) for each in (_NO_VERSION, current()))
        return Conditions(can_create, can_replace, _outcome(wrong) is False and _outcome(right) is True)

    def _entries(self, start: str, limit: int = 0, delimiter: str = "") -> Iterator[Entry]:
        with closing(self._source.listing(start, limit, delimiter)) as pages:
            yield from chain.from_iterable(pages)

    def _find(self, key: str) -> Entry | None:
        """Look for a key in a listing, which unlike a HEAD tells a missing object from a missing bucket."""
        first = next(self._entries(key, remote.PROBE_ENTRIES_MAX), None)
        return first if first and first.key == key else None

    def _remove(self, key: str) -> None:
        with suppress(ObjectChanged):
            self._delete(self._source.prefix + key, None)


class _FinalCalls(remote.OriginCalls):
    """Repeats a request only if the service has said that it did not carry it out."""

    def trouble(self, error: Exception) -> Trouble | None:
        found = super().trouble(error)
        if found is None or found.kind in (Kind.THROTTLED, Kind.EXPIRED):
            return found
        return replace(found, kind=Kind.REFUSED)


def _outcome(change: Callable[[], object]) -> bool | None:
    """Return whether a change was made or its condition failed, or None if the service lacks that condition."""
    try:
        change()
    except ObjectChanged:
        return False
    except Unsupported:
        return None
    return True


def _in_memory(key: str, content: bytes) -> Outgoing:
    def chunks(start: int, length: int) -> Generator[bytes]:
        yield content[start : start + length]

    return Outgoing(key, len(content), chunks)
