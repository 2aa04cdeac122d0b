"""Checks that the admin API's OpenAPI document matches its routes and responses.

The client in tests/api/admin/api.py validates every response.
"""

from __future__ import annotations

import re
from typing import Any

import flask
import pytest

from bleepstore.admin.api import BLUEPRINTS
from bleepstore.version import __version__
from tests.api.admin.api import METHODS, Admin, document, operations
from tests.api.s3.report_files import put_inventory
from tests.support.components import require_python
from tests.support.iceberg import Catalog, path_of
from tests.support.replication import put_rules, rule as replication_rule, versioned
from tests.support.servers import RunningServer
from tests.support.signing import Keys

POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}


def routes() -> dict[str, tuple[str, str, Any]]:
    """Return the method, path and view of every route, keyed by operation name."""
    application = flask.Flask("routes", static_folder=None)
    for blueprint in BLUEPRINTS:
        application.register_blueprint(blueprint, url_prefix=f"/admin{blueprint.url_prefix or ''}")
    found = {}
    for rule in application.url_map.iter_rules():
        view = application.view_functions[rule.endpoint]
        (method,) = (rule.methods or set()) & {each.upper() for each in METHODS}
        path = re.sub(r"<(\w+)>", r"{\1}", rule.rule)
        found[view.__name__.title().replace("_", "")] = method, path, view
    return found


def test_documented_operations_match_the_routes() -> None:
    described = {name: (each.method, each.path) for name, each in operations().items()}
    assert described == {name: (method, path) for name, (method, path, _) in routes().items()}


def test_documented_actions_match_those_that_each_view_requires() -> None:
    assert {name: tuple(each.node["x-iam-action"]) for name, each in operations().items()} == {
        name: view.actions for name, (_, _, view) in routes().items()
    }


@pytest.mark.ci
def test_the_document_is_valid_and_has_the_current_version() -> None:
    require_python("openapi_spec_validator", "openapi-spec-validator").validate(document())
    assert document()["info"]["version"] == __version__
    tags = {tag["name"] for tag in document()["tags"]}
    for each in operations().values():
        assert set(each.node["tags"]) <= tags
        assert each.node["summary"] == each.name
        assert each.node["description"].endswith(".")


@pytest.mark.ci
def test_every_operation_responds_as_documented(admin: Admin, administered: RunningServer, name: str) -> None:
    """Every operation must return a successful response at least once."""
    admin.answered.clear()
    ask = admin.ask
    administered.client().create_bucket(Bucket=name)
    for path in ("status", "config", "metrics", "storage/status", "storage/stats", f"buckets/{name}"):
        assert ask("GET", f"/admin/{path}").status == 200
    administered.client().create_bucket(Bucket=f"to-{name}")
    put_inventory(administered.client(), name, f"to-{name}")
    assert ask("POST", f"/admin/buckets/{name}/reports/inventory/all/run").status == 202
    assert ask("GET", "/admin/reports").body["reports"]
    assert ask("PUT", f"/admin/policies/{name}", POLICY).status == 200
    assert ask("POST", "/admin/groups", {"name": name}).status == 201
    assert ask("POST", "/admin/users", {"name": name, "policies": [name]}).status == 201
    key = ask("POST", "/admin/credentials", {"user": name, "policy": POLICY, "expires": "2099-01-01T00:00:00Z"}).body
    for kind, each in (("users", name), ("groups", name), ("credentials", key["access_key"])):
        assert ask("GET", f"/admin/{kind}/{each}").status == 200
        assert ask("PATCH", f"/admin/{kind}/{each}", {"enabled": False}).body["enabled"] is False
        assert ask("GET", f"/admin/{kind}?limit=1").status == 200
    assert ask("GET", "/admin/policies?limit=1").body["next"]
    assert ask("GET", f"/admin/buckets?prefix={name}").body["next"] is None
    assert ask("PUT", f"/admin/groups/{name}/members/{name}").body["member_count"] == 1
    assert [each["name"] for each in ask("GET", f"/admin/groups/{name}/members").body["members"]] == [name]
    for kind in ("users", "groups"):
        assert ask("PUT", f"/admin/{kind}/{name}/policies/readonly").status == 200
        assert ask("DELETE", f"/admin/{kind}/{name}/policies/readonly").status == 200
    assert ask("GET", f"/admin/users/{name}/access?bucket={name}&key=a").status == 200
    for path in ("audit", "roles", "requests/running", f"requests/finished?watcher={name}{name}"):
        assert ask("GET", f"/admin/{path}").status == 200
    for path in (f"buckets/{name}/quota", f"users/{name}/quota"):
        limits = {"max_bytes": 5_000_000, "max_objects": None}
        unused = dict.fromkeys(("objects", "size_bytes", "uploads", "reserved_bytes"), 0)
        assert ask("PUT", f"/admin/{path}", limits).body == limits | unused
        assert ask("GET", f"/admin/{path}").body["max_bytes"] == 5_000_000
    assert ask("DELETE", f"/admin/users/{name}/sessions").status == 204
    assert ask("GET", f"/admin/policies/{name}").body["document"] == POLICY
    assert ask("GET", f"/admin/policies/{name}/attachments").body == {"users": [name], "groups": [], "roles": []}
    assert ask("DELETE", f"/admin/groups/{name}/members/{name}").body["member_count"] == 0
    for path in (f"credentials/{key['access_key']}", f"users/{name}", f"groups/{name}", f"policies/{name}"):
        assert ask("DELETE", f"/admin/{path}").status == 204
        assert ask("GET", f"/admin/{path}").status == 404
    for each in (source := versioned(administered.client()), remote := versioned(administered.client())):
        assert ask("GET", f"/admin/buckets/{each}/targets").body == {"targets": []}
    keys = {"access_key": administered.access_key, "secret_key": administered.secret_key}
    target = {"endpoint": administered.endpoint, "bucket": remote, **keys}
    arn = ask("POST", f"/admin/buckets/{source}/targets", target).body["arn"]
    put_rules(administered.client(), source, replication_rule(arn))
    assert ask("POST", f"/admin/buckets/{source}/resync").body == {"destinations": [arn]}
    assert ask("GET", "/admin/replication").body["destinations"]
    administered.client().delete_bucket_replication(Bucket=source)
    assert ask("DELETE", f"/admin/buckets/{source}/targets/{arn}").status == 204
    assert ask("GET", "/admin/state").body["state"]["buckets"]
    assert ask("POST", "/admin/state", {"state": {"buckets": [{"name": name, "versioning": True}]}}).body["changes"]
    assert [ask("PUT", f"/admin/state/seeds/{name}?key=a").body["created"] for _ in range(2)] == [True, False]
    assert ask("POST", f"/admin/state/seeds/{name}", {"keys": ["a", "b"]}).body == {"keys": ["b"]}
    lake = Catalog(administered.port, source, Keys(administered.access_key, administered.secret_key))
    lake.create_namespace("sales")
    lake.create_table("sales", "orders")
    assert lake.send("DELETE", path_of("sales", "orders")).status == 204
    undrop = {"namespace": ["sales"], "name": "orders"}
    assert ask("POST", f"/admin/buckets/{source}/tables/undrop", undrop).body["undropped"]
    of_cluster = {name: each for name, each in operations().items() if each.node["tags"] == ["Cluster"]}
    for each in of_cluster.values():  # tests/system/cluster/test_operation.py calls them on a node
        assert "not a node of a cluster" in ask(each.method, each.path).body["message"]
    # See tests/system/server/queue, tests/api/origins/test_administration.py, and test_commands.py in history and trash.
    tags = (["Events"], ["Origins"], ["Rewind and fork"], ["Trash"])
    elsewhere = {name for name, each in operations().items() if each.node["tags"] in tags}
    assert admin.answered == set(operations()) - set(of_cluster) - elsewhere


@pytest.mark.parametrize("path", ["/docs/admin.json", "/openapi.json"])
def test_the_admin_listener_serves_both_openapi_documents(admin: Admin, path: str) -> None:
    answer = admin.ask("GET", path, headers={})
    assert (answer.status, answer.body["openapi"]) == (200, "3.1.0")
