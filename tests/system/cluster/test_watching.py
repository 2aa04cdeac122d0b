"""`admin top`, `admin trace` and the last use of keys in a cluster, with a node that is old, upgraded and then away."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from tests.api.admin.callers import done
from tests.support.cluster import Cluster
from tests.support.ports import free_port
from tests.support.releases import unpack_release
from tests.support.servers import GUARD
from tests.support.waiting import wait_until
from tests.support.watchers import Trace, root_of, stalled_upload, top

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

BEFORE_WATCHING = "fc179847"  # 0.36.0


def test_every_node_is_shown_or_named(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, workers=2)
    for node in cluster.nodes:
        node.environ = {**node.environ, "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}"}
    first, second, third = cluster.nodes
    upgraded, app = third.environ, unpack_release(BEFORE_WATCHING, tmp_path / "old")
    third.environ = {**upgraded, "PYTHONPATH": f"{app}:{GUARD}"}
    with cluster.running():
        root = root_of(first)
        done(root.s3("PUT", "/bucket"))
        user = root.user()

        def last_use() -> str:
            return str(done(root.admin("GET", f"credentials/{user.keys.access_key}")).json["last_use"]["state"])

        with stalled_upload(root_of(second), "bucket") as key:
            found = top(first, "--bucket", "bucket")
        assert [(each["key"], each["node"]) for each in found["requests"]] == [(key, "node2")]
        assert found["problems"] == ["Node node3 runs an older release, which cannot show its requests."]
        assert last_use() == "unknown"

        assert third.terminate() == 0
        third.environ = upgraded
        cluster.start(third)
        wait_until(lambda: last_use() == "not_since_tracked", "tracking to begin")
        trace = Trace(root, "operation=GetObject", workers=6)
        for node in cluster.nodes:
            assert root_of(node).s3("GET", f"/bucket/{node.name}").status == 404
        assert {(each["key"], each["node"]) for each in trace.wait_for(3)} == {
            (each.name,) * 2 for each in cluster.nodes
        }
        assert replace(user, port=third.port).is_valid
        wait_until(lambda: last_use() == "used", "the use on another node")

        second.freeze()
        third.kill9()  # there is no quorum now
        found = top(first)
        assert found["workers"] == 2
        assert [each[:27] for each in found["problems"]] == [f"Node node{number} does not answer." for number in (2, 3)]
