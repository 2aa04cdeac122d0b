"""Namespaces, and listings of what is in them.

A namespace exists while its own object does, or any key below it. A drop that races with the creation of a table
therefore hides nothing.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore.iceberg import names, pointers, shapes
from bleepstore.iceberg.errors import (
    AlreadyExistsException,
    BadRequestException,
    CommitFailedException,
    NamespaceNotEmptyException,
    NoSuchNamespaceException,
    ServiceFailureException,
    UnprocessableEntityException,
)
from bleepstore.iceberg.names import Name, Namespace
from bleepstore.iceberg.objects import PAGE_MAX, Objects
from bleepstore.iceberg.pointers import Kind
from bleepstore.iceberg.shapes import PROPERTIES, Json
from bleepstore.runtime.back_off import give_way

PROPERTIES_MAX_BYTES: Final = 1 << 20
ATTEMPTS_MAX: Final = 20


class Paging(NamedTuple):
    """A page begins after the part of a key in `token`. Without a `size`, it has all entries."""

    token: str = ""
    size: int | None = None


class Page(NamedTuple):
    names: list[str]
    next_token: str | None


def create(objects: Objects, namespace: Namespace, properties: Json) -> None:
    data = _encode(properties)
    if _first_keys(objects, namespace) or not objects.replace(names.key_of(namespace), None, data):
        raise AlreadyExistsException(f"Namespace already exists: {names.dotted(namespace)}")


def load(objects: Objects, namespace: Namespace) -> tuple[Json, str | None]:
    """Return the properties, and the ETag of their object if there is one. Raises: NoSuchNamespaceException."""
    key = names.key_of(namespace)
    stored = objects.get(key, PROPERTIES_MAX_BYTES)
    if stored is not None:
        properties, _ = objects.memory.parse("namespace", stored.data, key, 2 * PROPERTIES_MAX_BYTES)
        return shapes.checked(properties, PROPERTIES, key), stored.etag
    if not _first_keys(objects, namespace):
        raise _missing(namespace)
    return {}, None


def update(objects: Objects, namespace: Namespace, updates: Json, removals: list[str]) -> Json:
    removed = dict.fromkeys(removals)
    if both := updates.keys() & removed.keys():
        raise UnprocessableEntityException(f"The property {names.dotted((min(both),))} is both set and removed.")
    for conflicts in range(ATTEMPTS_MAX):
        give_way(conflicts)
        before, etag = load(objects, namespace)
        after = {name: value for name, value in before.items() if name not in removed} | updates
        result = {
            "updated": list(updates),
            "removed": [name for name in removed if name in before],
            "missing": [name for name in removed if name not in before],
        }
        shapes.encode(result)  # a response that cannot be sent must not follow a change
        if after == before or objects.replace(names.key_of(namespace), etag, _encode(after)):
            return result
    raise CommitFailedException("Other requests keep changing the namespace. Try again.")


def drop(objects: Objects, namespace: Namespace) -> None:
    keys = _first_keys(objects, namespace)
    if not keys:
        raise _missing(namespace)
    if others := set(keys) - {names.folder_of(namespace), names.key_of(namespace)}:
        raise NamespaceNotEmptyException(f"Namespace {names.dotted(namespace)} is not empty. It has {min(others)}.")
    objects.require_deletable(keys)
    for key in keys:
        objects.send("DELETE", key).read()


def contents(objects: Objects, namespace: Namespace, kind: Kind | None, paging: Paging) -> Page:
    """List the tables or views that the caller may read, or with None the namespaces. Raises: NoSuchNamespaceException."""
    folder, found = names.folder_of(namespace), list[str]()
    query = [("delimiter", "/"), ("max-keys", str(min(paging.size or PAGE_MAX, PAGE_MAX - 1) + 1))]
    query += [("metadata", "true")] * (kind is not None) + [("start-after", folder + paging.token)] * bool(paging.token)
    last, exists = "", not namespace or bool(paging.token)
    for page in objects.pages(folder, *query):
        exists = exists or bool(page.folders() or next(page.items(), None))
        for key, content_type in dict.fromkeys(page.folders(), "").items() if kind is None else page.content_types():
            part = key.removeprefix(folder)
            name = None if part == paging.token else names.name_in(part.removesuffix("/"))
            if name is None or (kind and _kind(objects, Name(namespace, name), content_type) is not kind):
                continue
            if len(found) == paging.size:
                return Page(found, last)
            found.append(name)
            last = part
    if not exists:
        raise _missing(namespace)
    return Page(found, None)


def _kind(objects: Objects, name: Name, content_type: str) -> Kind | None:
    """A pointer that has been copied through a file system has lost its content type, and must be read."""
    kind = pointers.kind_of(content_type)
    if kind.content_type == content_type:
        return kind
    with suppress(ServiceFailureException):
        found = pointers.find(objects, name)
        return found and found.kind
    return None


def _first_keys(objects: Objects, namespace: Namespace) -> list[str]:
    return [item.key for item in next(objects.pages(names.folder_of(namespace), ("max-keys", "3"))).items()]


def _encode(properties: Json) -> bytes:
    data = shapes.encode(properties)
    if len(data) > PROPERTIES_MAX_BYTES:
        raise BadRequestException(f"A namespace's properties must not exceed {PROPERTIES_MAX_BYTES >> 20} MiB.")
    return data


def _missing(namespace: Namespace) -> NoSuchNamespaceException:
    return NoSuchNamespaceException(f"Namespace does not exist: {names.dotted(namespace)}")
