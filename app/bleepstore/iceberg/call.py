"""One request to the catalogue."""

from __future__ import annotations

from codecs import BOM_UTF8
from functools import cached_property
from typing import Final

from bleepstore.domain.errors import S3Error
from bleepstore.iceberg import files, shapes
from bleepstore.iceberg.catalog import Catalog
from bleepstore.iceberg.names import SEPARATOR, Name, Namespace
from bleepstore.iceberg.objects import Objects
from bleepstore.iceberg.pointers import Kind
from bleepstore.iceberg.shapes import Json, Shape
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response

BODY_MAX_BYTES: Final = 16 << 20


class Call:
    """`parameters` are the decoded variable parts of the path, by their names in the specification."""

    def __init__(self, request: S3Request, parameters: dict[str, str], kind: Kind) -> None:
        self.request, self.kind = request, kind
        self._parameters = parameters
        self._body: Json | None = None
        self._absence: S3Error | None = None

    def reinterpret(self, parameters: dict[str, str], absence: S3Error) -> None:
        """Take the path to mean other names, because the literal ones have led to `absence`."""
        self._parameters, self._absence = parameters, absence

    def require_literal(self) -> None:
        """Call this before a change that would do harm if the path had been misunderstood."""
        if self._absence is not None:
            raise self._absence

    @cached_property
    def objects(self) -> Objects:
        return Objects(self.request, self._parameters["prefix"])

    @property
    def catalog(self) -> Catalog:
        return Catalog(self.objects, self.kind, self.request.store.now_ms(), self.request.received_bytes)

    @property
    def namespace(self) -> Namespace:
        return tuple(self._parameters["namespace"].split(SEPARATOR))

    @property
    def name(self) -> Name:
        return Name(self.namespace, self._parameters[self.kind.title.lower()])

    def body(self, shape: Shape) -> Json:
        """Read the description of a change. Raises: AccessDenied, BadRequestException, MaxMessageLengthExceeded."""
        if self._body is None:
            self.objects.require_writer()
            data = read_all(self.request.payload, BODY_MAX_BYTES).removeprefix(BOM_UTF8)
            self._body = files.sized(
                16 * len(data), lambda: shapes.checked(shapes.decode(data, "The request"), shape, "The request")
            )
        return self._body


def json_response(value: Json | bytes, status: int = 200, headers: tuple[tuple[str, str], ...] = ()) -> S3Response:
    """No response may be cached, because many carry credentials."""
    body = value if isinstance(value, bytes) else shapes.encode(value)
    return S3Response(status, [*headers, ("Content-Type", "application/json"), ("Cache-Control", "no-store")], body)
