"""Keeps a client from timing out during a long operation, as AWS does: the status is 200, and spaces precede the XML."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from bleepstore import runtime
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.core.objects.read import Chunks
from bleepstore.domain.errors import S3Error
from bleepstore.domain.xml_text import HEAD
from bleepstore.s3 import xml
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.writes import call_writing

SILENCE_MAX_S: Final = 10.0


def respond(request: S3Request, view: Callable[[S3Request], S3Response]) -> S3Response:
    """Return the response of a writing view whose body is XML. If it is late, its status and headers are lost."""
    wait = runtime.begin_greenlet(lambda: call_writing(request, view))
    if (response := wait(SILENCE_MAX_S)) is not None:
        return response

    def rest() -> Iterator[OpenBody]:
        try:
            while (late := wait(SILENCE_MAX_S)) is None:
                yield OpenBody(b" ")
            document = late.body
        except S3Error as error:
            document = xml.results.error(
                error, resource=request.target.raw_path, request_id=request.request_id, host_id=""
            )
        assert isinstance(document, bytes)
        yield OpenBody(document.removeprefix(HEAD.encode()))

    return S3Response(200, [("Content-Type", "application/xml")], Chunks(OpenBody(HEAD.encode()), rest()))
