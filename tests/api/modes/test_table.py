"""Sends every route in every state, and compares what is refused with the table in docs/operate/modes.md.

The kind of each route comes from the manual's description, not from the effect that the route declares.
"""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from bleepstore.admin.minio.operations import OPERATIONS, name_of
from bleepstore.core import mode
from bleepstore.core.mode import STATES, Effect, State
from bleepstore.iam.actions import ACTIONS
from bleepstore.iceberg import operations as iceberg
from bleepstore.s3 import views
from bleepstore.s3.batch import views as jobs
from bleepstore.s3.routing.router import REPLICATION_REQUEST
from bleepstore.s3.routing.rule import Rule
from bleepstore.s3.views.buckets import resource_tags
from bleepstore.s3.views.objects import replicas
from tests import ROOT
from tests.api.admin.api import operations
from tests.api.console.site import ConsoleServer, settings as console_settings
from tests.api.modes import forced_states
from tests.api.s3 import raw
from tests.support.commands import administered, command
from tests.support.ports import free_port
from tests.support.servers import RunningServer

COLUMNS = {"Reads": Effect.READ, "Changes": Effect.CHANGE, "Sending": Effect.SEND, "Purging": Effect.PURGE,
           "Background tasks": Effect.TASK}  # fmt: skip
QUERIES_BY_POST = {"SelectObjectContent", "DownloadListedObjects", "GetToken", "ReportMetrics"}
ABOUT_THE_SERVER = re.compile(r"/admin/(status|config|metrics|storage/status|cluster/.*|requests/.*)")
CONTROL = {"x-amz-account-id": "000000000000"}


class Route(NamedTuple):
    name: str
    kinds: Effect
    method: str
    target: str
    headers: dict[str, str]
    place: str = "server"


def refused_by(state: State) -> Effect:
    """Return the kinds of work that the manual says a state refuses."""
    lines = (ROOT / "docs/operate/modes.md").read_text().splitlines()
    head, row = ([cell.strip() for cell in next(each for each in lines if each.startswith(f"| {name} |")).split("|")]
                 for name in ("State", state.name))  # fmt: skip
    return Effect(sum(COLUMNS[title] for title, cell in zip(head, row, strict=True) if cell == "refused"))


def by_method(method: str) -> Effect:
    return Effect.READ if method in ("GET", "HEAD") else Effect.WRITE


def s3_route(rule: Rule, headers: dict[str, str], bucket: str = "bucket") -> Route:
    path = rule.path.replace("<bucket>", bucket).replace("<key:key>", "k").replace("<id>", "no-such-job")
    query = [f"{rule.subresource}=none"] if rule.subresource else []
    query += ["=".join(rule.query)] if rule.query else []
    query += ["partNumber=1"] if (rule.method, rule.subresource) == ("PUT", "uploadId") else []
    kinds = Effect.READ if rule.operation in QUERIES_BY_POST else by_method(rule.method)
    copies = {"x-amz-copy-source": "bucket/k"} if rule.copies else {}
    return Route(rule.operation, kinds, rule.method, f"{path}?{'&'.join(query)}".rstrip("?"), headers | copies)


def routes() -> Iterator[Route]:
    yield from (s3_route(rule, {}) for rule in views.all_rules())
    yield from (s3_route(rule, {REPLICATION_REQUEST: "true"}) for rule in replicas.bp.rules)
    yield from (s3_route(rule, CONTROL) for rule in jobs.bp.rules)
    yield from (s3_route(rule, CONTROL, "arn%3Aaws%3As3%3A%3A%3Abucket") for rule in resource_tags.bp.rules)
    for name, action in ACTIONS.items():
        kinds = Effect.READ if name.startswith(("Assume", "Get", "List", "Simulate")) else Effect.WRITE
        is_about_caller = action.service == "sts" and not name.startswith("Assume")
        yield Route(name, Effect.NONE if is_about_caller else kinds, "GET", f"/?Action={name}&Version=1", {}, "iam")
    for path, each in OPERATIONS.items():
        kinds = Effect.NONE if path in ("info", "trace") else by_method(each.method)
        yield Route(name_of(path), kinds, each.method, f"/minio/admin/v3/{path}", {}, "minio")
    for each in iceberg.OPERATIONS:
        kinds = Effect.READ if each.name in QUERIES_BY_POST else by_method(each.method)
        yield Route(each.name, kinds, each.method, f"/_iceberg/v1/{re.sub(r'{[a-z]+}', 'bucket', each.path)}", {})
    for each in operations().values():
        kinds = by_method(each.method) | (Effect.SEND if each.name == "ResendDeadLetter" else 0)
        kinds &= ~Effect.READ if ABOUT_THE_SERVER.fullmatch(each.path) else kinds
        yield Route(each.name, kinds, each.method, re.sub(r"{\w+}", "none", each.path), {}, "admin")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SimpleNamespace]:
    folder, port = tmp_path_factory.mktemp("modes"), free_port()
    forced = folder / "states"
    forced.touch()
    environ = {
        forced_states.VARIABLE: str(forced),
        "BLEEPSTORE_SERVER_EXTENSION": forced_states.__file__,
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{port}",
    }
    server = RunningServer(folder / "data", workers=1, environ=environ)
    try:
        server.start().client().create_bucket(Bucket="bucket")
        keys = {"access_key": server.access_key, "secret_key": server.secret_key}
        admin = SimpleNamespace(host="127.0.0.1", port=port, **keys)
        minio = SimpleNamespace(endpoint=server.endpoint, region="", **keys)
        iam = SimpleNamespace(endpoint=server.endpoint, region="us-east-1", service="iam", **keys)
        yield SimpleNamespace(server=server, admin=admin, iam=iam, minio=minio, forced=forced)
    finally:
        server.kill9()


@pytest.mark.parametrize("state", STATES, ids=lambda state: state.name)
def test_a_state_refuses_exactly_the_routes_that_the_manual_says(site: SimpleNamespace, state: State) -> None:
    # A tiered store in one of the first two states is also fenced.
    states = [state, mode.FENCED] if state in (mode.UNREAD, mode.AWAITS_REBUILD) else [state]
    assert Effect(sum(each.refuses for each in states)) == refused_by(state)

    def put_object() -> None:
        site.forced.write_text("")
        assert raw.request(site.server, "PUT", "/bucket/k", b"data").status == 200
        site.forced.write_text("\n".join(each.name for each in states))

    put_object()
    wrong = []
    for route in routes():
        place = getattr(site, route.place)
        reply = raw.request(place, route.method, route.target, headers=route.headers)
        says_so = route.method == "HEAD" or any(each.reason[:40].encode() in reply.body for each in states)
        is_mc = route.place == "minio" and state is not mode.RESTORED
        is_refused = says_so and reply.status == (409 if is_mc else 400 if state is mode.RESTORED else 503)
        needs_session = route.name == "GetToken" and state is mode.SALVAGED  # which serves only root's own key
        if is_refused != (needs_session or bool(route.kinds & refused_by(state))):
            wrong.append(f"{route.method} {route.target}: {reply.status} {reply.body[:200]!r}")
        if not is_refused and (route.method, route.target) == ("DELETE", "/bucket/k"):
            put_object()
    assert not wrong, "\n".join(wrong)


def test_the_table_covers_every_api() -> None:
    names = {route.name for route in routes()}
    assert {"PutObject", "CreateJob", "TagResource", "CreateUser", "MinioAddUser", "ApplyState"} <= names
    assert names >= QUERIES_BY_POST


@pytest.mark.full
def test_commands_show_and_obey_a_read_only_store(start_server) -> None:
    server = start_server(environ=administered(BLEEPSTORE_SERVER_READ_ONLY="true"))
    assert mode.READ_ONLY.reason in command(server, "admin", "status")[0]
    assert mode.READ_ONLY.reason in command(server, "fsck", "--adopt", status=1)[1]


@pytest.mark.full
def test_the_status_and_the_console_name_each_state_and_its_remedy(start_server, tmp_path) -> None:
    (forced := tmp_path / "states").write_text("")
    extension = {forced_states.VARIABLE: str(forced), "BLEEPSTORE_SERVER_EXTENSION": forced_states.__file__}
    server = start_server(environ=console_settings(tmp_path) | administered(**extension))
    browser = ConsoleServer(server).client()
    assert ">Healthy<" in browser.get("/overview").text
    for state in (mode.AWAITS_REBUILD, mode.READ_ONLY, mode.SALVAGED, mode.FENCED, mode.DELETES_SUSPENDED):
        forced.write_text(f"{state.name}\n{mode.FENCED.name}" if state is mode.AWAITS_REBUILD else state.name)
        assert state.message in " ".join(command(server, "admin", "status")[0].split())
        page = html.unescape(browser.get("/overview").text)
        assert (">Degraded<" in page, state.message in page) == (True, True), state.name
