"""A bucket's key `trash` in the state file, and what the file must leave alone."""

import json

import pytest

from bleepstore.admin.state_file import catalogue, plan
from bleepstore.admin.state_file.order import Order, Phase
from bleepstore.admin.state_file.steps import steps_of
from bleepstore.config.state_file.schema import Invalid, conformed
from bleepstore.core.buckets import crud
from tests.api.admin.callers import allow
from tests.api.history.scene import Scene
from tests.support.commands import administered, command
from tests.support.workspaces import declare_bucket, in_memory

WEEK = {"keep": "7d", "max_bytes": 1 << 30}


@pytest.fixture
def space():
    with in_memory({"BLEEPSTORE_TRASH_KEEP": "30d"}) as found:
        declare_bucket(found, "photos", trash={"keep": "1w", "max_bytes": "1GiB"})
        yield found


def apply(space, *buckets, **options):
    return plan.apply(space, conformed({"buckets": list(buckets)}), **options)


def trashes(space):
    return {each["name"]: each.get("trash") for each in catalogue.dump(space, with_secrets=False)["buckets"]}


def test_a_file_without_the_key_neither_ends_nor_prunes_a_trash(space):
    declare_bucket(space, "films")
    assert apply(space, {"name": "photos"}, {"name": "films"}, prunes=True) == plan.Result()
    assert trashes(space) == {"photos": WEEK, "films": {"keep": "30d"}}
    assert [each.name for each in apply(space, prunes=True).changes] == ["films", "photos"]
    assert space.store.metadata.bucket("photos--trash")


@pytest.mark.parametrize(
    ("value", "stored", "phase"),
    [
        ("168h", WEEK, Phase.PROTECT),
        ("8d", WEEK | {"keep": "8d"}, Phase.PROTECT),
        ({"keep": "7d", "max_bytes": None}, {"keep": "7d"}, Phase.PROTECT),
        ("6d", WEEK | {"keep": "6d"}, Phase.RELEASE),
        *((off, None, Phase.RELEASE) for off in ("off", False, None, {"keep": False})),
    ],
)
def test_a_trash_is_strengthened_first_and_weakened_last(space, value, stored, phase):
    state = conformed({"buckets": [entry := {"name": "photos", "trash": value}]})
    assert Order(space, state).phase_of(steps_of(state, prunes=False)[-1]) is phase
    planned = apply(space, entry, is_dry=True)
    assert (trashes(space), len(planned.changes)) == ({"photos": WEEK}, stored != WEEK)
    assert apply(space, entry) == planned
    assert trashes(space) == {"photos": stored}
    assert apply(space, entry) == plan.Result()


@pytest.mark.parametrize(("entry", "stored"), [({}, WEEK), ({"trash": "off"}, None)])
def test_a_bucket_that_is_declared_again_inherits_its_trash_unless_the_file_says_otherwise(space, entry, stored):
    crud.delete_bucket(space.store, "photos")
    planned = apply(space, {"name": "photos"} | entry, is_dry=True)
    assert apply(space, {"name": "photos"} | entry) == planned
    assert trashes(space) == {"photos": stored}


def test_a_wrong_value_changes_nothing(space):
    for value in (True, 7, "", "59m", "91d", {"keep": "7d", "max_bytes": "much"}):
        (problem,) = apply(space, {"name": "new"}, {"name": "photos", "trash": value}).problems
        assert (problem.at, "expected" in problem.message) == (("buckets", 1, "trash"), True), value
    for value in ({}, {"max_bytes": 5}, []):
        with pytest.raises(Invalid):
            apply(space, {"name": "photos", "trash": value})
    assert trashes(space) == {"photos": WEEK}


@pytest.mark.parametrize("name", ["photos--trash", "unused--trash"])
def test_a_trash_cannot_be_declared(space, name):
    before = space.store.metadata.bucket("photos--trash")
    for more in ({}, {"policy": "public", "quota": None, "trash": "1h"}, {"origin": {"name": "old"}}):
        (problem,) = apply(space, {"name": name, **more}).problems
        assert "reserved for the trash" in problem.message
    assert space.store.metadata.bucket("photos--trash") == before


@pytest.mark.full
def test_a_server_applies_and_dumps_the_key_but_only_for_root(start_server, tmp_path):
    (file := tmp_path / "state.yaml").write_text("buckets: [{name: photos, trash: 7d}, {name: plain, trash: off}]")
    server = start_server("--server.state_file", str(file), environ=administered(BLEEPSTORE_TRASH_KEEP="30d"))
    shorter = {"state": {"buckets": [{"name": "photos", "trash": "1h"}]}}
    assert Scene(server).root.user(allow("admin:*")).admin("POST", "state", shorter).status == 403
    file.write_text(dump := command(server, "admin", "dump")[0])
    assert "--trash" not in dump
    assert json.loads(command(server, "admin", "apply", file, "--prune", "--json")[0]) == []
    found = {each["bucket"]: each for each in json.loads(command(server, "admin", "trash", "status", "--json")[0])}
    assert (found["photos"]["keep"], "plain" in found) == ("7d", False)
