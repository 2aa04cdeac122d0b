"""What a site tells its peer about the changes in its backlog. No consumer runs, so the backlog stays."""

from __future__ import annotations

import pytest

from bleepstore.replication import unsent
from tests.support.replication import rule, settings
from tests.support.workspaces import declare_bucket, in_memory

TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


@pytest.mark.parametrize(
    ("limits", "answers"),
    [
        ({}, [False, False, False]),
        ({"CHANGES_PAGE_MAX": 1, "PAGES_MAX": 2}, [True, False, False]),  # each question reads on
        ({"CHANGES_PAGE_MAX": 1, "VERSIONS_MAX": 1}, [True, True, True]),
    ],
)
def test_a_version_is_in_doubt_until_the_whole_backlog_is_read(
    monkeypatch: pytest.MonkeyPatch, limits: dict[str, int], answers: list[bool]
) -> None:
    for name, value in limits.items():
        monkeypatch.setattr(unsent, name, value)
    with in_memory(settings()) as space:
        declare_bucket(space, "copy", versioning=True)
        declare_bucket(space, "source", versioning=True, replication={"Role": "", "Rules": [rule("arn:aws:s3:::copy")]})
        space.s3("PUT", "source", key="tagged")
        space.s3("PUT", "source", [("tagging", "")], TAGS, key="tagged")
        space.s3("PUT", "source", key="new")

        def is_in_doubt(key: str) -> bool:
            found = space.store.metadata.look_up("source", key)
            assert found.version is not None
            return unsent.may_have_change(space.store, found.bucket, found.version.version_id)

        assert [is_in_doubt("new") for _ in answers] == answers
        assert is_in_doubt("tagged")
