"""A reader that remembers its position misses no event in silence after a restore."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.commands import command
from tests.system.server.queue.conftest import Channel, Node, environment

pytestmark = pytest.mark.full


@pytest.mark.parametrize("load", ["restore", "import"])
def test_positions_are_never_reused(start_server: StartServer, redis: Channel, tmp_path: Path, load: str) -> None:
    node, saved = Node(start_server(environ=environment(**redis.settings))), tmp_path / "saved"
    node.s3.create_bucket(Bucket="photos")
    command(node.server, "backup" if load == "restore" else "export", saved)
    node.s3.put_object(Bucket="photos", Key="lost")
    redis.wait_for("lost")
    handled = node.replayed("photos")[-1]["position"]
    node.server.kill9()

    node.server.data_dir = tmp_path / "restored"
    command(node.server, load, saved, "--confirm")
    node = Node(node.server.start())
    for key in "abcde":
        node.s3.put_object(Bucket="photos", Key=key)
    refused = node.run("events", "--after", str(handled))
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "restored or imported" in refused.stderr

    new = node.replayed("photos")[-5:]
    assert new[0]["position"] > handled
    assert list(map(json.loads, node.run("events", "--after", str(new[0]["position"])).stdout.splitlines())) == new[1:]
    assert node.feed()["head"] == new[-1]["position"]
    redis.wait_for("e")
    assert redis.events()[-5:] == new
