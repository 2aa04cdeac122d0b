"""The formats that a node stores and sends."""

from __future__ import annotations

import json
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from bleepstore.cluster.greetings.hello import Hello, shared_settings
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import NodeState, Refusal, StateFile
from bleepstore.cluster.voters.roster import Roster, Seat, VoterDisk
from bleepstore.config import load_config
from bleepstore.runtime.may_hang import run_all
from tests.support.waiting import PATIENCE_S

RELEASED_NODE = {
    "format": 1, "node": "a", "incarnation": "1f", "pool": "9e", "counter": 7, "seen": {"2c": 5}, "is_formed": True,
    "is_outdated": False, "is_founding": False, "raft_counter": 7, "raft_address": "a:9302", "voters": ["a-1f"],
}  # fmt: skip
RELEASED_ROSTER = {
    "format": 1, "pool": "9e", "version": 6, "port": 9300, "is_formed": True,
    "seats": [{"id": "voter-1", "counter": 2, "has_joined": True}],
}  # fmt: skip


def test_format_1_of_node_json_is_read_and_written(tmp_path: Path) -> None:
    (tmp_path / "node.json").write_text(json.dumps(RELEASED_NODE))
    found = state.load(str(tmp_path))
    assert found == NodeState("a", "1f", "9e", 7, {"2c": 5}, True, False, False, 7, "a:9302", ("a-1f",))
    state.save(str(tmp_path), found)
    assert json.loads((tmp_path / "node.json").read_text()) == RELEASED_NODE


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "is damaged"),
        ("[]", "is damaged"),
        ('{"format": 1}', "is damaged"),
        (json.dumps(RELEASED_NODE | {"counter": "7"}), "is damaged"),
        ('{"format": 2}', "a newer version"),
    ],
)
def test_an_unreadable_node_json_is_refused(tmp_path: Path, content: str, message: str) -> None:
    (tmp_path / "node.json").write_text(content)
    with pytest.raises(Refusal, match=message):
        state.load(str(tmp_path))


def test_a_counter_that_cannot_be_stored_is_not_used(tmp_path: Path) -> None:
    file = StateFile(str(tmp_path), state.new("a"))
    (tmp_path / "node.json").mkdir()
    with pytest.raises(IsADirectoryError):
        file.update(counter=1)
    assert file.state.counter == 0


def test_format_1_of_the_roster_is_read_and_a_newer_one_is_kept(tmp_path: Path) -> None:
    path, disk = tmp_path / "raft/voters.json", VoterDisk(str(tmp_path))
    path.parent.mkdir()
    path.write_text(json.dumps(RELEASED_ROSTER))
    run_all([disk.job], PATIENCE_S)
    assert disk.roster == Roster("9e", 6, 9300, (Seat("voter-1", 2, True),), is_formed=True)

    disk.wanted_roster = disk.roster.changed()
    path.write_text('{"format": 2}')
    run_all([disk.job], PATIENCE_S)
    assert "a newer version" in str(disk.refusal)
    assert path.read_text() == '{"format": 2}'


def test_a_former_voter_keeps_its_log_but_not_its_ballast(tmp_path: Path) -> None:
    for voter in (tmp_path / "raft/voter-0", tmp_path / "raft/voter-1"):
        voter.mkdir(parents=True)
        (voter / "raft.db").touch()
        (voter / "db.sqlite.ballast").touch()
    disk = VoterDisk(str(tmp_path))
    disk.wanted_roster = Roster("9e", 1, 9300, (Seat("voter-1"),))
    for _ in range(2):
        run_all([disk.job], PATIENCE_S)
    left = {f"{path.parent.name}/{path.name}" for path in tmp_path.glob("raft/*/*")}
    assert left == {"voter-0/raft.db", "voter-1/raft.db", "voter-1/db.sqlite.ballast"}


def test_nothing_is_written_to_the_mount_point_of_an_unmounted_disk(tmp_path: Path) -> None:
    disk = VoterDisk(str(tmp_path))
    disk.wanted_roster, disk.wanted_stamp = Roster("9e", 1, 9300, (Seat("voter-1"),)), ("voter-1", 0)
    run_all([disk.job], PATIENCE_S)
    assert list(tmp_path.iterdir()) == []


def test_a_greeting_may_have_more_or_fewer_fields() -> None:
    hello = Hello("a", "1f", "a:9300", founders=("1f",), seen={"2c": 5})
    assert Hello.parse(json.loads(json.dumps(asdict(hello))) | {"newer": 1}) == hello
    assert Hello.parse({"node": "a", "incarnation": "1f", "address": "a:9300"}) == replace(hello, founders=(), seen={})


@pytest.mark.parametrize(
    "wrong", [{"node": None}, {"seen": []}, {"seen": {"a": "1"}}, {"founders": 3}, {"counter": 1.5}]
)
def test_a_malformed_greeting_is_rejected(wrong: dict[str, object]) -> None:
    with pytest.raises(ValueError, match="malformed"):
        Hello.parse({"node": "a", "incarnation": "1f", "address": "a:9300"} | wrong)


def test_a_greeting_tells_keys_apart_without_revealing_them() -> None:
    def settings(key: str) -> dict[str, str]:
        return shared_settings(load_config({"auth.secret_key": key, "encryption.keys": f"one:{key}="}, environ={}))

    first, second = settings("A" * 43), settings("B" * 42 + "A")
    assert [name for name in first if first[name] != second[name]] == ["auth.secret_key", "encryption.keys"]
    assert "AAAA" not in str(first)
