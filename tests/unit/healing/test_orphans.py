"""The survey and the sweep must agree on which blobs are remnants of deleted ones, and which are orphans."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bleepstore.core.store import Limits
from bleepstore.healing.repairs import Repairs
from bleepstore.healing.survey import Survey
from bleepstore.storage.erasure.calls import DiskCalls
from tests.unit.core.gc.orphans import GRACE_S, MANY, WEEK_S, assert_suspended
from tests.unit.healing.rig import Process

pytestmark = pytest.mark.ci


class JustStarted:
    """The delete gate in the first minute after any node has started."""

    def rejection(self, backend: str) -> str:
        return "the server that previously used the storage location may still be running elsewhere"


def test_the_return_of_a_node_does_not_bring_deleted_blobs_back(new_rig) -> None:
    rig = new_rig(1, 2)
    ref = rig.put()
    rig.unplug(0)
    rig.sweep_away(ref)
    rig.plug(0)
    store = replace(rig.world.store, ownership=JustStarted())
    Process(rig).finish(Survey(Repairs(store, rig.pool, DiskCalls(rig.pool)), store.limits.orphan_grace_s))
    assert len(rig.codes(ref)) == 1


def test_blobs_whose_rows_were_lost_survive_the_replacement_of_a_disk(new_rig) -> None:
    rig = new_rig(1, 1)
    store = rig.world.store = replace(rig.world.store, limits=Limits(orphan_keep_s=WEEK_S))
    refs = [rig.put(is_published=False) for _ in range(MANY)]
    rig.world.later(GRACE_S)
    assert_suspended(store)
    rig.wipe(1)
    rig.replace_disk(1)
    assert_suspended(store)  # each blob has only one copy, as a remnant has
    Process(rig).finish()
    assert_suspended(store)
    assert all(map(rig.is_in_place, refs))
