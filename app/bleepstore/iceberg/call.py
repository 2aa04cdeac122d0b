"""One request to the catalogue."""

from __future__ import annotations

from codecs import BOM_UTF8
from collections.abc import Iterator
from functools import cached_property
from typing import Final

from bleepstore.domain.errors import S3Error
from bleepstore.iceberg import shapes
from bleepstore.iceberg.catalog import Catalog
from bleepstore.iceberg.memory import Memory, sized
from bleepstore.iceberg.names import SEPARATOR, Name, Namespace
from bleepstore.iceberg.objects import Objects
from bleepstore.iceberg.pointers import Kind
from bleepstore.iceberg.shapes import Json, Shape
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response

BODY_MAX_BYTES: Final = 16 << 20
VALUES_MAX: Final = 1_000_000  # enough for 100,000 columns, or 20,000 snapshots
WORK_PER_BYTE: Final = 16  # checking and applying a request takes so much longer than parsing a file of its size
_WHAT: Final = "The request"


class Call:
    """`parameters` are the decoded variable parts of the path, by their names in the specification."""

    def __init__(self, request: S3Request, parameters: dict[str, str], kind: Kind) -> None:
        self.request, self.kind = request, kind
        self._parameters = parameters
        self.memory = Memory()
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
        return Objects(self.request, self._parameters["prefix"], self.memory)

    @property
    def catalog(self) -> Catalog:
        return Catalog(self.objects, self.kind, self.request.store.now_ms(), self.work_bytes)

    @property
    def work_bytes(self) -> int:
        """The size of the request, as `sized` counts it."""
        return WORK_PER_BYTE * self.request.received_bytes

    @property
    def namespace(self) -> Namespace:
        return tuple(self._parameters["namespace"].split(SEPARATOR))

    @property
    def name(self) -> Name:
        return Name(self.namespace, self._parameters[self.kind.title.lower()])

    def body(self, shape: Shape, max_bytes: int = BODY_MAX_BYTES) -> Json:
        """Read the description of a change. Raises: AccessDenied, BadRequestException, SlowDown."""
        if self._body is None:
            self.objects.require_writer()
            body, _ = self.memory.parse("body", self.read(max_bytes).removeprefix(BOM_UTF8), _WHAT, VALUES_MAX)
            sized(self.work_bytes, shapes.check_depth, body, _WHAT)
            self._body = sized(self.work_bytes, shapes.checked, body, shape, _WHAT)
        return self._body

    def read(self, max_bytes: int) -> bytes:
        """Raises: MaxMessageLengthExceeded, SlowDown."""
        payload = self.request.payload
        size_bytes = max_bytes if payload.size_bytes is None else payload.size_bytes
        if size_bytes <= max_bytes:
            self.memory.hold("body", 2 * size_bytes)
        return read_all(payload, max_bytes)


def json_response(
    value: Json | bytes | Iterator[bytes], status: int = 200, headers: tuple[tuple[str, str], ...] = ()
) -> S3Response:
    """No response may be cached, because many carry credentials."""
    body = shapes.encode(value) if isinstance(value, dict) else value
    return S3Response(status, [*headers, ("Content-Type", "application/json"), ("Cache-Control", "no-store")], body)
