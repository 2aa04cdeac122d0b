"""S-21 behind a proxy that reuses upstream connections: proxy and server agree on where each request ends.

The test is known to fail with a server that reads a GET's body as the next request.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

import pytest

from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.waiting import eventually
from tests.system.server.fast_path.ways import stream_of
from tests.system.server.http.smuggling import BUCKET, ambiguous
from tests.system.server.nginx import Nginx, running_nginx
from tests.system.server.wire import ask, get

pytestmark = pytest.mark.full

WAYS = {"short": "true", "long": "false"}


@pytest.fixture(params=WAYS)
def server(request: pytest.FixtureRequest, start_server: StartServer) -> RunningServer:
    """Start a server with one worker, so that all of nginx's connections reach the same process."""
    environ = {"BLEEPSTORE_SERVER_SHORT_WAY": WAYS[request.param]}
    started = start_server("--server.log_format", "json", environ=environ)
    started.client().create_bucket(Bucket=BUCKET)
    started.client().put_bucket_acl(Bucket=BUCKET, ACL="public-read-write")
    return started


@pytest.fixture(params=["whole bodies", "bodies as they come"])
def nginx(request: pytest.FixtureRequest, server: RunningServer, tmp_path: Path) -> Iterator[Nginx]:
    with running_nginx(tmp_path / "nginx", server.port, buffers=request.param == "whole bodies") as proxy:
        yield proxy


def test_server_and_proxy_never_disagree_on_where_a_request_ends(server: RunningServer, nginx: Nginx) -> None:
    """S-21: each forwarded request is served once, and nothing else is served.

    The next client gets its own response.
    """
    for number, (name, sent) in enumerate(ambiguous()):
        stream_of(nginx.port, sent)
        answer = ask(nginx.port, get(f"/{BUCKET}/marker-{number}"))
        assert (answer.status, b"<Key>marker-%d</Key>" % number in answer.body) == (404, True), name
    assert eventually(lambda: not _unlike(server, nginx)), _unlike(server, nginx)


def _unlike(server: RunningServer, nginx: Nginx) -> list[str]:
    """Return a message for each object request that the server served but nginx did not forward in that form."""
    asked = {request_id: path_of(target) for target, request_id in nginx.asked() if request_id != "-"}
    given_up = Counter(path_of(target) for target, request_id in nginx.asked() if request_id == "-")
    found = []
    for line in server.log().splitlines():
        event = json.loads(line) if line.startswith("{") else {}
        if event.get("event") != "request.finished" or not event.get("key"):
            continue
        served, wanted = f"/{event['bucket']}/{event['key']}", asked.pop(event["request_id"], "")
        if not wanted:  # nginx disconnected in the middle of a body that it found malformed
            given_up[served] -= 1
        if wanted not in ("", served) or given_up[served] < 0:
            found.append(f"{served} was served, {wanted or 'nothing'} was asked for")
    return found


def path_of(target: str) -> str:
    """Return the decoded path of a request target, which may be an absolute URL."""
    path = target.partition("?")[0]
    return unquote(path if path.startswith("/") else "/" + path.split("/", 3)[-1])
