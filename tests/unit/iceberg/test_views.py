"""The versions and the history of a view."""

from copy import deepcopy

import pytest

from bleepstore.iceberg import views
from bleepstore.iceberg.errors import BadRequestException, CommitFailedException
from tests.support.iceberg import SCHEMA, view_version


def new(**properties):
    request = {"schema": deepcopy(SCHEMA), "view-version": view_version("select 1"), "properties": properties}
    return views.create(views.creation(request), 5, lambda _: "s3://b/v")


def replaced(view, version, *requirements):
    updates = [
        {"action": "add-view-version", "view-version": version},
        {"action": "set-current-view-version", "view-version-id": -1},
    ]
    return views.commit(view, {"requirements": requirements, "updates": updates}, 9, "")


def ids(entries):
    return [each["version-id"] for each in entries]


def test_an_earlier_definition_gets_its_old_id_and_a_new_entry_in_the_log():
    view = replaced(replaced(new(), view_version("select 2")), view_version("select 1"))
    assert (view["current-version-id"], ids(view["versions"]), ids(view["version-log"])) == (1, [1, 2], [1, 2, 1])
    assert view["version-log"][-1]["timestamp-ms"] == 9


def test_the_history_is_trimmed_but_keeps_the_current_version():
    view = new(**{"version.history.num-entries": "2"})
    for number in (2, 3, 4):
        view = replaced(view, view_version(f"select {number}"))
    assert (ids(view["versions"]), ids(view["version-log"])) == ([3, 4], [3, 4])
    updates = [
        {"action": "set-current-view-version", "view-version-id": 3},
        {"action": "set-properties", "updates": {"version.history.num-entries": "1"}},
    ]
    view = views.commit(view, {"updates": updates}, 9, "")
    assert (ids(view["versions"]), ids(view["version-log"])) == ([3], [3])


def test_invalid_versions_and_another_uuid_are_refused():
    twice = view_version()["representations"] + view_version(dialect="Spark")["representations"]
    for wrong in ({"representations": twice}, {"representations": []}, {"schema-id": 4}, {"schema-id": -1}):
        with pytest.raises(BadRequestException):
            replaced(new(), view_version() | wrong)
    with pytest.raises(CommitFailedException):
        replaced(new(), view_version("select 2"), {"type": "assert-view-uuid", "uuid": "other"})
