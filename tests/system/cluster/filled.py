"""A cluster with objects, which the tests of one file share."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.cluster.node.state import raft_id
from tests.support.cluster import Cluster, RunningNode
from tests.system.cluster.operating import (
    Objects,
    assert_serves,
    copies_on,
    healthy,
)


class Filled(NamedTuple):
    cluster: Cluster
    objects: Objects

    @property
    def nodes(self) -> list[RunningNode]:
        return self.cluster.nodes

    def assert_whole(self) -> None:
        """Check that each of the three nodes is a voter, has a copy of every blob, and serves every object."""
        assert [each["id"] for each in healthy(self.nodes[0])["nodes"]] == [node.name for node in self.nodes]
        members = {each.id for each in self.cluster.leader().raft_members() if each.is_voter}
        assert members == {raft_id(node.state()) for node in self.nodes}
        for node in self.nodes:
            assert len(copies_on(node)) == sum(len(body) > 4_096 for body in self.objects.values())
            assert_serves(node, self.objects)
