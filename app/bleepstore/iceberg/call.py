"""One request to the catalogue."""

from __future__ import annotations

from codecs import BOM_UTF8
from functools import cached_property
from typing import Final

from bleepstore.auth.authz.resource import might_permit
from bleepstore.core import lookup
from bleepstore.domain.errors import AccessDenied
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
        request = self.request
        if request.principal.is_anonymous and request.enforces_access:  # a stranger must not make us hold megabytes
            bucket = lookup.bucket(request.store, self._parameters["prefix"])
            if not might_permit(request.principal, "s3:PutObject", bucket):
                raise AccessDenied
        data = read_all(request.payload, BODY_MAX_BYTES).removeprefix(BOM_UTF8)
        return files.sized(
            16 * len(data), lambda: shapes.checked(shapes.decode(data, "The request"), shape, "The request")
        )


def json_response(value: Json | bytes, status: int = 200, headers: tuple[tuple[str, str], ...] = ()) -> S3Response:
    """No response may be cached, because many carry credentials."""
    body = value if isinstance(value, bytes) else shapes.encode(value)
    return S3Response(status, [*headers, ("Content-Type", "application/json"), ("Cache-Control", "no-store")], body)
