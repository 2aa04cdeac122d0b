"""Creates, loads, commits to, renames and drops tables and views. Each change takes effect in one conditional request."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final, NamedTuple
from urllib.parse import quote
from weakref import WeakValueDictionary

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.names import shown
from bleepstore.iceberg import expiry, files, locations, moves, names, namespaces, pointers, shapes, tables
from bleepstore.iceberg.errors import (
    AlreadyExistsException,
    BadRequestException,
    CommitFailedException,
    CommitStateUnknownException,
    ServiceFailureException,
)
from bleepstore.iceberg.files import File
from bleepstore.iceberg.memory import sized
from bleepstore.iceberg.names import Name
from bleepstore.iceberg.objects import IF_UNKNOWN, PAGE_MAX, Objects
from bleepstore.iceberg.pointers import TABLE, Kind, Pointer
from bleepstore.iceberg.shapes import Json
from bleepstore.runtime.turns import Turns
from bleepstore.s3.internal_client import Refused

ATTEMPTS_MAX: Final = 30
URI_SHOWN_CHARS: Final = 1_100
_COLLECTS: Final = "gc.enabled"  # the property that allows deleting a table's files

_turns: Final = WeakValueDictionary[tuple[str, Name], Turns]()  # of the tables that this worker is changing


class Loaded(NamedTuple):
    pointer: Pointer
    file: File


class Catalog:
    """The tables, or the views, of one bucket. `request_bytes` weighs the request that is being served."""

    def __init__(self, objects: Objects, kind: Kind, now_ms: int, request_bytes: int = 0) -> None:
        self._objects, self._bucket, self._kind = objects, objects.bucket, kind
        self._now_ms, self._request_bytes = now_ms, request_bytes

    def load(self, name: Name) -> Loaded:
        return self._open(name, pointers.require(self._objects, name, self._kind))

    def show(self, name: Name, *, only_referenced: bool) -> Loaded:
        """Load for a client. With `only_referenced`, a table has only the snapshots that branches and tags name."""
        pointer = pointers.require(self._objects, name, self._kind)
        loaded = self._open(name, pointer, is_only_sent=not only_referenced and pointer.bucket == self._bucket)
        return self._as_shown(name, loaded, only_referenced=only_referenced)

    def _as_shown(self, name: Name, loaded: Loaded, *, only_referenced: bool) -> Loaded:
        pointer, file = loaded
        is_copy = pointer.bucket != self._bucket
        if self._kind is not TABLE or not (only_referenced or is_copy):
            return loaded
        with _stored(name, pointer):
            table = tables.only_referenced(file.metadata(TABLE)) if only_referenced else file.metadata(TABLE)
            if is_copy:  # Spark would otherwise delete the original's files itself, to purge or tidy up the copy
                table = table | {"properties": table.get("properties", {}) | {_COLLECTS: "false"}}
            return Loaded(pointer, sized(len(file.text), File.of, table, TABLE, file))

    def stage(self, name: Name, commit: Json) -> Loaded:
        """Return a new table or view, without storing anything. Its pointer names no file yet."""
        kind, default = self._kind, partial(name.default_location, self._bucket)
        namespaces.load(self._objects, name.namespace)
        self._require_free(name)
        metadata = sized(self._request_bytes, kind.create, commit, self._now_ms, default)
        location = metadata["location"]
        names.check_location(self._bucket, location)
        is_managed = location == default(metadata[kind.uuid_field])
        pointer = Pointer("", 0, location, self._bucket, is_managed, kind)
        # Unless the location is in the bucket, the metadata files are in the default one.
        in_bucket = location if names.key_in(self._bucket, location) else default(metadata[kind.uuid_field])
        self._require_unreached(name, pointer._replace(location=in_bucket))
        return Loaded(pointer, sized(self._request_bytes, File.of, metadata, kind))

    def create(self, name: Name, commit: Json) -> Loaded:
        pointer, file = self.stage(name, commit)
        default = name.default_location(self._bucket, file.metadata(self._kind)[self._kind.uuid_field])
        folder = files.folder_for(self._bucket, pointer.location, files.folder_for(self._bucket, default, ""))
        created = self._publish(name, pointer, folder, file)
        if created is None:
            self._require_free(name)
            raise _busy(name)
        return created

    def register(self, name: Name, uri: str, *, overwrite: bool, former: Pointer | None = None) -> Loaded:
        """Adopt a metadata file. With `overwrite`, a table that has this name is dropped in the same step.

        `former` is the pointer that the table had before it was dropped.
        """
        namespaces.load(self._objects, name.namespace)
        if not overwrite:
            self._require_free(name)
        key = names.key_in(self._bucket, uri)
        if key is None or names.is_reserved(key):
            raise BadRequestException(f"The metadata file must be in s3://{self._bucket}/, and not below {names.ROOT}.")
        file = files.read(self._objects, key)
        if file is None:
            raise BadRequestException(f"The metadata file {shown(uri, URI_SHOWN_CHARS)} does not exist.")
        metadata = file.metadata(self._kind)
        sized(len(file.text), shapes.check_depth, metadata, "The metadata file")
        location = metadata["location"].rstrip("/") or "/"
        names.check_location(self._bucket, location)
        bucket = names.bucket_of_original(key, location) or self._bucket
        digits = key.rpartition("/")[2].partition("-")[0]
        number = int(digits) if digits.isascii() and digits.isdigit() and len(digits) < 10 else 0
        for _ in self._attempts(name):
            current = pointers.find(self._objects, name)
            if current is not None and not (overwrite and current.kind is self._kind):
                raise self._taken(name, current)
            # Going back to an earlier file of the same table leaves the location as safe to purge as it was.
            earlier = current or former
            is_managed = earlier is not None and earlier.is_managed and earlier.location == location
            pointer = Pointer(
                f"s3://{bucket}/{key}", number, location, bucket, is_managed, self._kind, current and current.etag
            )
            if not locations.managed_folder(name, pointer):
                self._require_unreached(name, pointer)
            if self._swap(name, pointer):
                return self._as_shown(name, Loaded(pointer, file), only_referenced=False)
        raise _busy(name)

    def commit(self, name: Name, request: Json) -> Loaded:
        """Raises: CommitFailedException only if nothing was committed, and CommitStateUnknownException in doubt."""
        for _ in self._attempts(name):
            if committed := self._try_commit(name, request):
                return committed
            self._objects.memory.release(files.HELD)
        raise _busy(name)

    def _try_commit(self, name: Name, request: Json) -> Loaded | None:
        kind = self._kind
        pointer, earlier = loaded = self.load(name)
        self._require_own(name, pointer)
        with _stored(name, pointer):
            base = earlier.metadata(kind)
        size_bytes = self._request_bytes + len(earlier.text)
        metadata = sized(size_bytes, kind.commit, base, request, self._now_ms, pointer.file)
        if metadata is base:
            return loaded
        location = metadata["location"]
        folder = files.folder_for(self._bucket, location, self._key_of(name, pointer).rpartition("/")[0])
        is_managed = pointer.is_managed and location == pointer.location
        following = pointer._replace(number=pointer.number + 1, location=location, is_managed=is_managed)
        if location != pointer.location:
            self._require_unreached(name, following._replace(file=""), is_new=False)
        committed = self._publish(name, following, folder, sized(size_bytes, File.of, metadata, kind, earlier))
        if committed and kind is TABLE:
            self._tidy(folder, tables.obsolete_files(base, metadata))
        return committed

    def rename(self, source: Name, target: Name) -> None:
        for _ in self._attempts(source):
            pointer = pointers.require(self._objects, source, self._kind)
            namespaces.load(self._objects, target.namespace)
            if (other := pointers.find(self._objects, target)) is not None:
                raise AlreadyExistsException(f"Cannot rename {source} to {target}. {other.kind.title} already exists")
            if self._kind is TABLE and source.namespace != target.namespace:
                self._objects.require_replaceable(target.key)  # before the caller learns anything about other users
                self._require_unreached(target, pointer, is_new=False)  # rules would no longer spare its location
                moves.require_closed(self._objects.as_request(), source, target, pointer)
            if self._objects.has_hooks:  # they see only the target of a rename
                self._objects.attempt("DELETE", source.key, "", [IF_UNKNOWN])
            headers = {
                "x-amz-rename-source": quote(source.key),
                "x-amz-rename-source-if-match": pointer.etag or "",
                "if-none-match": "*",
            }
            with _in_doubt(source):
                if self._objects.attempt("PUT", target.key, "renameObject", headers.items()):
                    return
        raise _busy(source)

    def drop(self, name: Name) -> None:
        for _ in self._attempts(name):
            if self._remove(name, pointers.require(self._objects, name, self._kind)):
                return
        raise _busy(name)

    def unregister(self, name: Name) -> Loaded:
        """Drop a table, and return its last state."""
        for _ in self._attempts(name):
            loaded = self.load(name)
            if self._remove(name, loaded.pointer):
                return loaded
        raise _busy(name)

    def purge(self, name: Name) -> None:
        """Drop a table, and then delete everything in its location. A denial comes before the first change."""
        for _ in self._attempts(name):
            pointer, file = self.load(name)
            folder = self._purgeable(name, pointer, file)
            for keys in self._keys_in(folder):
                self._objects.require_deletable(keys)
            if not self._remove(name, pointer):
                continue
            try:
                reason = self._delete_files(folder, self._key_of(name, pointer))
            except Refused as error:
                reason = error.message
            if reason:  # a client takes any status below 500 to mean that nothing has changed
                raise ServiceFailureException(f"{name} was dropped, but files remain in {pointer.location}: {reason}")
            return
        raise _busy(name)

    def _delete_files(self, folder: str, current: str) -> str:
        """Delete the metadata last, which alone can tell what the other files are. Return why files remain, or ""."""
        metadata = f"{folder}metadata/"
        for prefix, kept in ((folder, metadata), (metadata, current)):
            for page in self._keys_in(prefix):
                keys = [key for key in page if not key.startswith(kept)]
                if keys and (reason := self._objects.delete_all(keys)):
                    return reason
        remaining = next(self._keys_in(current)) if current.startswith(metadata) else []
        return self._objects.delete_all(remaining) if remaining else ""

    def _keys_in(self, prefix: str) -> Iterator[list[str]]:
        return ([item.key for item in page.items()] for page in self._objects.pages(prefix))

    def _purgeable(self, name: Name, pointer: Pointer, file: File) -> str:
        """Return the prefix of a table's files. Raises: BadRequestException if more than that table may be there."""
        self._require_own(name, pointer)
        folder = locations.managed_folder(name, pointer)
        with _stored(name, pointer):
            properties = file.metadata(self._kind).get("properties", {})
        if not folder:
            reason = "the catalogue has not chosen its location for this namespace, so other data may be there"
        elif properties.get(_COLLECTS, "").lower() == "false":
            reason = f"its property {_COLLECTS} is false"
        elif locations.is_shared(self._objects.store, self._bucket, folder, name.key):
            reason = "another table or view has files in its location"
        else:
            return folder
        raise BadRequestException(
            f"{name} cannot be purged, because {reason}. Drop it without purging, which keeps its files."
        )

    def _open(self, name: Name, pointer: Pointer, *, is_only_sent: bool = False) -> Loaded:
        def is_outdated() -> bool:
            return pointers.require(self._objects, name, self._kind).file != pointer.file

        for _ in range(ATTEMPTS_MAX):
            with _stored(name, pointer):
                key = self._key_of(name, pointer)
                file = files.read(self._objects, key, is_only_sent=is_only_sent, is_outdated=is_outdated)
            if file is not None:
                return Loaded(pointer, file)
            former, pointer = pointer, pointers.require(self._objects, name, self._kind)
            if pointer.file == former.file:  # otherwise later commits have replaced the file
                break
        raise ServiceFailureException(f"The metadata file of {name} is missing: {shown(pointer.file, URI_SHOWN_CHARS)}")

    def _key_of(self, name: Name, pointer: Pointer) -> str:
        key = names.key_in(pointer.bucket, pointer.file)
        if key is None:
            raise ServiceFailureException(f"The pointer of {name} is damaged: it names a file in another bucket.")
        return key

    def _publish(self, name: Name, pointer: Pointer, folder: str, file: File) -> Loaded | None:
        """Write a file, and make the pointer name it. Return None if another change came first."""
        key = files.new_key(folder, pointer.number)
        pointer = pointer._replace(file=f"s3://{self._bucket}/{key}")
        pointer.encode()  # it may be too long
        etag, version_id = self._objects.put(key, file.text)
        try:
            is_swapped = self._swap(name, pointer)
        except Refused:
            self._objects.withdraw(key, version_id)
            raise
        if not is_swapped and not self._has_happened(name, pointer):
            self._objects.withdraw(key, version_id)
            return None
        files.remember(self._objects, key, etag, file)
        return Loaded(pointer, file)

    def _has_happened(self, name: Name, pointer: Pointer) -> bool:
        """Return whether a swap took effect although its condition was reported to have failed.

        A gateway repeats a request whose response was lost, and the repetition then conflicts with the original.
        """
        with _in_doubt(name):
            current = pointers.find(self._objects, name)
            if current is None or current.number <= pointer.number or current.kind is not TABLE:
                return current is not None and current.file == pointer.file
            file = files.read(self._objects, self._key_of(name, current), is_only_sent=True)
        return file is not None and pointer.file.rpartition("/")[2].encode() in file.text  # in the metadata log

    def _swap(self, name: Name, pointer: Pointer) -> bool:
        with _in_doubt(name):
            return self._objects.replace(name.key, pointer.etag, pointer.encode(), self._kind.content_type)

    def _remove(self, name: Name, pointer: Pointer) -> bool:
        with _in_doubt(name):
            return self._objects.attempt("DELETE", name.key, "", [("if-match", pointer.etag or "")])

    def _tidy(self, folder: str, uris: list[str]) -> None:
        """Try to delete metadata files that nothing refers to. Anything else is left, whatever a table's log says."""
        keys = (names.key_in(self._bucket, uri) or "" for uri in uris)
        own = [key for key in keys if key.rpartition("/")[0] == folder and key.endswith(".metadata.json")]
        if own:
            with suppress(Refused):
                self._objects.delete_all(own[:PAGE_MAX])

    def _attempts(self, name: Name) -> Iterator[None]:
        """Loop over the result directly, so that leaving the loop ends the turn."""
        turns = _turns.setdefault((self._bucket, name), Turns())
        yield from turns.attempts(ATTEMPTS_MAX)

    def _require_own(self, name: Name, pointer: Pointer) -> None:
        if pointer.bucket != self._bucket:
            raise BadRequestException(
                f"{name} is read-only here. It was copied from the bucket {shown(pointer.bucket)}, and its metadata "
                "still refers to the files there."
            )

    def _require_unreached(self, name: Name, pointer: Pointer, *, is_new: bool = True) -> None:
        expiry.require_unreached(self._objects.store, self._bucket, name, pointer, is_new=is_new)

    def _require_free(self, name: Name) -> None:
        if (found := pointers.find(self._objects, name)) is not None:
            raise self._taken(name, found)

    def _taken(self, name: Name, by: Pointer) -> AlreadyExistsException:
        return AlreadyExistsException(
            f"{by.kind.title}{'' if by.kind is self._kind else ' with same name'} already exists: {name}",
            taken_by=by.kind.title,
        )


def _busy(name: Name) -> CommitFailedException:
    return CommitFailedException(f"Other requests keep changing {name}. Try again.")


@contextmanager
def _in_doubt(name: Name) -> Iterator[None]:
    """Report a failure of the server as an unknown outcome (I9). Clients would repeat the request after a 503."""
    try:
        yield
    except (Refused, SlowDown) as error:
        if error.status < 500 or error.code == "NotImplemented":
            raise
        raise CommitStateUnknownException(
            f"The change to {name} may or may not have happened: {error.message}"
        ) from None


@contextmanager
def _stored(name: Name, pointer: Pointer) -> Iterator[None]:
    """Blame an invalid metadata file on the file, and not on the request."""
    try:
        yield
    except BadRequestException as error:
        file = shown(pointer.file, URI_SHOWN_CHARS)
        raise ServiceFailureException(f"{name} is damaged. {error.message} The file is {file}.") from None
