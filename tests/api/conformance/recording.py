"""Records which operations and parameters each test uses successfully, by observing the test process's requests.

BLEEPSTORE_TEST_RECORD=DIR pytest …        writes DIR/PROCESS.json
python -m tests.api.conformance DIR            writes the table
"""

from __future__ import annotations

import http.client
import json
import os
from collections import defaultdict
from pathlib import Path
from typing import Any

from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import HOST_ID
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.target import parse_target
from bleepstore.s3.views import rules_for
from tests.api.conformance.model import LISTED_WITHOUT, operations

VARIABLE = "BLEEPSTORE_TEST_RECORD"


class Recording:
    def __init__(self) -> None:
        self._router = Router(rules_for)
        self.used: dict[str, set[tuple[str, str]]] = defaultdict(set)  # (operation, parameter) by test

    def start(self) -> None:
        """Observe all connections of Python's HTTP client, which boto3, minio-py and tests/api/s3/raw.py are built on."""
        connection: Any = http.client.HTTPConnection
        put_request, put_header, get_response = connection.putrequest, connection.putheader, connection.getresponse

        def putrequest(self: Any, method: str, url: str, *rest: Any, **options: Any) -> None:
            self.asked = (method, url, [])
            put_request(self, method, url, *rest, **options)

        def putheader(self: Any, header: Any, *values: Any) -> None:
            self.asked[2].append((_text(header), ",".join(map(_text, values))))
            put_header(self, header, *values)

        def getresponse(connection: Any, *rest: Any, **options: Any) -> Any:
            answer = get_response(connection, *rest, **options)
            if answer.status < 400 and answer.getheader("x-amz-id-2") == HOST_ID:
                self._note(*connection.asked)
            return answer

        connection.putrequest, connection.putheader, connection.getresponse = putrequest, putheader, getresponse

    def _note(self, method: str, url: str, items: list[tuple[str, str]]) -> None:
        headers = Headers(items)
        try:
            target, query = parse_target(url, "", ())
            headers = headers.added(query.in_headers) if query.in_headers else headers
            name = self._router.match(method, target, query, headers).operation
        except S3Error:
            return
        parameter, listing = LISTED_WITHOUT.get(name, ("", ""))
        operation = operations().get(listing if listing and parameter not in query else name)
        if operation is None:  # PostObject
            return
        length = headers.get("content-length")
        has_body = length not in (None, "0") or "transfer-encoding" in headers
        test = os.environ.get("PYTEST_CURRENT_TEST", "").partition(" ")[0].partition("[")[0]
        used = self.used[test]
        used.add((operation.name, ""))
        used.update((operation.name, each) for each in operation.sent(headers.values, query, has_body=has_body))

    def save(self, folder: str) -> None:
        path = Path(folder, f"{os.getpid()}.json")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps({test: sorted(used) for test, used in self.used.items()}))


def _text(value: Any) -> str:
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)
