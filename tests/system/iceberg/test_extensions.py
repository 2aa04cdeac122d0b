"""An extension's hooks and middleware see the S3 requests that the catalogue makes for a caller."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support import comparer
from tests.system.iceberg.lake import Table, expect, key_of

PROLOGUE = """\
import flask
from flask import request
from bleepstore.domain.errors import AccessDenied

def guard(method, path):
    with open(__file__ + ".log", "a") as log:
        print(method, path, file=log)
    is_guarded = "/staff/" in path or (method == "DELETE" and path.endswith(("/kept", ".keep")))
    if is_guarded and not path.startswith("/_iceberg"):
        raise AccessDenied("Guarded.")

def init_app(app):
"""
GUARDS = {
    "after_auth": """
    @app.after_auth
    def check():
        assert request.caller.name == "root" and "seen" not in flask.g
        flask.g.seen = True
        guard(request.method, "/" + request.view_args.get("key", ""))
""",
    "before_request of a blueprint": """
    app.blueprints["object"].before_request(lambda: guard(request.method, request.path))
""",
    "middleware": """
    inner = app.wsgi_app
    def middleware(environ, start_response):
        guard(environ["REQUEST_METHOD"], environ["PATH_INFO"])
        yield from inner(environ, start_response)
    app.wsgi_app = lambda environ, start: [*middleware(environ, start)]
""",
}


@pytest.mark.parametrize("kind", [pytest.param("after_auth", marks=pytest.mark.ci), *list(GUARDS)[1:]])
def test_a_guard_of_keys_holds_for_the_catalogue(start_server: StartServer, tmp_path: Path, kind: str) -> None:
    (tmp_path / "guard.py").write_text(PROLOGUE + GUARDS[kind])
    server = start_server("--server.extension", str(tmp_path / "guard.py"))
    s3 = server.client()
    s3.create_bucket(Bucket="lake")
    table = Table.created(server)
    table.append()
    expect(200, table.set_property("large", "x" * (2 << 20)))
    table.assert_whole(1)
    kept = table.named("kept")
    expect(200, kept.create())
    s3.put_object(Bucket="lake", Key=f"{key_of(kept.metadata()['location'])}/z.keep")
    before = comparer.snapshot(s3, "lake")
    for answer in (
        table.send("GET", "namespaces/staff/tables/pay"),
        kept.drop(purges=True),
        kept.drop(),
        kept.rename("free"),
    ):
        assert "Guarded." in expect(403, answer)["error"]["message"]
    assert comparer.snapshot(s3, "lake") == before

    s3.put_object(Bucket="lake", Key=f"{key_of(table.metadata()['location'])}/z.parquet")
    current = key_of(expect(200, table.load())["metadata-location"])
    expect(204, table.drop(purges=True))
    deleted = [line for line in (tmp_path / "guard.py.log").read_text().splitlines() if line.startswith("DELETE")]
    files = deleted[max(at for at, line in enumerate(deleted) if line.endswith(".iceberg/sales/orders")) + 1 :]
    assert ["/metadata/" in each for each in files] == [False] * 2 + [True] * 4, "the metadata goes last"
    assert files[-1].endswith(current)
    assert not s3.list_objects_v2(Bucket="lake", Prefix="sales/orders-")["KeyCount"]
