"""The rules by which a node decides to form a cluster, or to take part in one. tests/system/cluster has them at work."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bleepstore import __version__
from bleepstore.cluster.greetings import admission
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.greetings.neighbours import Rejection
from bleepstore.cluster.node.state import NodeState, Refusal, Waiting
from bleepstore.runtime.back_off import STABLE_S, BackOff

A, B, C = (Hello(name, name * 32, f"{name}:9300", run=f"run-{name}") for name in "abc")
OF_FIVE = NodeState("a", A.incarnation, voters=tuple(f"{name}-{name * 8}" for name in "abcde"))


def test_a_node_that_answers_at_two_addresses_is_one_founder() -> None:
    answers = {"c:9300": C, "10.0.0.1:9300": A, "a:9300": A}
    assert admission.founders(A, answers, 2) == [A, C]
    with pytest.raises(Waiting, match="DNS lists 2"):
        admission.founders(A, answers, 3)


@pytest.mark.parametrize("silence", [None, "Cannot reach d."])
def test_no_cluster_forms_while_any_address_is_silent(silence: str | None) -> None:
    with pytest.raises(Waiting, match="waiting for all nodes"):
        admission.founders(A, {"a:9300": A, "b:9300": B, "c:9300": C, "d:9300": silence}, 3)


def test_founders_must_find_the_same_nodes() -> None:
    agreeing = replace(B, founders=(A.incarnation, B.incarnation))
    admission.check_agreement([A, agreeing])
    with pytest.raises(Waiting, match="node b finds other nodes"):
        admission.check_agreement([A, agreeing, C])
    with pytest.raises(Waiting, match="node b to be ready"):
        admission.check_agreement([A, B])


def test_another_node_at_the_advertised_address_is_refused() -> None:
    admission.check_address(A, {"a:9300": A})
    with pytest.raises(Refusal, match="node b answers at a:9300"):
        admission.check_address(A, {"a:9300": B})
    with pytest.raises(Refusal, match="two nodes have the id a and the address"):
        admission.check_address(A, {"a:9300": replace(A, run="other")})


def test_a_node_needs_a_majority_of_the_voters_or_a_node_with_a_leader() -> None:
    admission.check_witnesses(OF_FIVE, [B, C], {})
    admission.check_witnesses(OF_FIVE, [replace(B, has_leader=True)], {})
    for peers in ([B], [B, replace(C, incarnation="0" * 32)]):
        with pytest.raises(Waiting, match="a majority of the 5 voters"):
            admission.check_witnesses(OF_FIVE, peers, {})


def test_a_rejection_holds_a_node_back_only_if_no_member_accepts_it() -> None:
    answers = {"b:9300": Rejection("The secrets differ."), "c:9300": "Cannot reach c."}
    admission.check_answers([C], answers)
    admission.check_answers([], {"c:9300": "Cannot reach c."})
    with pytest.raises(Waiting, match="The secrets differ"):
        admission.check_answers([], answers)


def test_restarts_slow_down_until_a_run_is_stable() -> None:
    now_s = 0.0
    back_off = BackOff(lambda: now_s)
    assert [back_off.failed() for _ in range(8)] == [0.25, 0.5, 1, 2, 4, 8, 10, 10]
    assert not back_off.is_due
    now_s += 10
    assert back_off.is_due
    back_off.started()
    now_s += STABLE_S
    assert back_off.failed() == 0.25


def test_only_releases_from_0_28_on_may_serve_beside_this_one() -> None:
    admission.check_releases(replace(A, release=each) for each in ("0.28.0", "0.100.0", "1.0.0rc1", __version__))
    for release in ("0.9.1", "0.27.1"):
        with pytest.raises(Refusal, match=f"node b runs release {release}.* 0.28.1 first"):
            admission.check_releases([replace(A, release=__version__), replace(B, release=release)])
