"""A pointer is the small object that names the current metadata file of a table or view. Replacing it is the commit."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from bleepstore.iceberg import shapes, table_steps, tables, views
from bleepstore.iceberg.commits import Rules
from bleepstore.iceberg.errors import (
    BadRequestException,
    IcebergError,
    NoSuchTableException,
    NoSuchViewException,
    ServiceFailureException,
)
from bleepstore.iceberg.names import Name
from bleepstore.iceberg.objects import Objects
from bleepstore.iceberg.shapes import COUNT, FLAG, NAME, Json, Shape, one_of, record

POINTER_MAX_BYTES: Final = 16 << 10


class Kind(NamedTuple):
    """What differs between tables and views. The functions are those of `tables` or `views`."""

    title: str
    content_type: str  # of the pointer
    uuid_field: str
    absent: type[IcebergError]
    rules: Rules
    create_shape: Shape
    creation: Callable[[Json], Json]
    create: Callable[[Json, int, Callable[[str], str]], Json]
    commit: Callable[[Json, Json, int, str], Json]
    read: Callable[[Json], Json]

    def missing(self, name: Name) -> IcebergError:
        return self.absent(f"{self.title} does not exist: {name}")


TABLE: Final = Kind(
    title="Table", content_type="application/vnd.bleepstore.iceberg-table+json", uuid_field="table-uuid",
    absent=NoSuchTableException, rules=table_steps.RULES, create_shape=tables.CREATE, creation=tables.creation,
    create=tables.create, commit=tables.commit, read=tables.read,
)  # fmt: skip
VIEW: Final = Kind(
    title="View", content_type="application/vnd.bleepstore.iceberg-view+json", uuid_field="view-uuid",
    absent=NoSuchViewException, rules=views.RULES, create_shape=views.CREATE, creation=views.creation,
    create=views.create, commit=views.commit, read=views.read,
)  # fmt: skip
_FIELDS: Final = {"metadata-location": NAME, "number": COUNT, "location": NAME, "bucket": NAME, "is-managed": FLAG}
_KINDS: Final = {"table": TABLE, "view": VIEW}
_SHAPE: Final = record({**_FIELDS, "type": one_of(*_KINDS)})


def kind_of(content_type: str) -> Kind:
    """Tell the kind from a listing. A copy may have lost its content type, and is then more likely a table."""
    return VIEW if content_type == VIEW.content_type else TABLE


class Pointer(NamedTuple):
    file: str  # the location of the metadata file
    number: int  # of commits so far; it begins the file's name
    location: str
    bucket: str  # the bucket's name when the pointer was written. A fork or a replica may have another
    is_managed: bool  # the server has chosen `location`, so nothing else is there
    kind: Kind
    etag: str | None = None  # None until it is stored

    def encode(self) -> bytes:
        """Raises: BadRequestException."""
        data = shapes.encode(dict(zip(_FIELDS, self, strict=False)) | {"type": self.kind.title.lower()})
        if len(data) > POINTER_MAX_BYTES:
            raise BadRequestException("The location is too long.")
        return data


def find(objects: Objects, name: Name) -> Pointer | None:
    """Return the pointer of the table or view with this name. Raises: ServiceFailureException if it is damaged."""
    key = name.key
    try:
        stored = objects.get(key, POINTER_MAX_BYTES)
        return stored and decode(stored.data, key, stored.etag)
    except BadRequestException as error:
        raise ServiceFailureException(f"The pointer of {name} is damaged. {error.message}") from None


def decode(data: bytes, key: str, etag: str) -> Pointer:
    """Raises: BadRequestException."""
    fields = shapes.checked(shapes.decode(data, key), _SHAPE, key)
    return Pointer._make((*(fields[each] for each in _FIELDS), _KINDS[fields["type"]], etag))


def require(objects: Objects, name: Name, kind: Kind) -> Pointer:
    """Raises: NoSuchTableException, NoSuchViewException."""
    found = find(objects, name)
    if found is None or found.kind is not kind:
        raise kind.missing(name)
    return found
