"""Tests that `make compare-operations` covers every operation, and counts only right responses."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from importlib.util import find_spec
from pathlib import Path

import pytest

from bleepstore.admin.minio import operations as admin
from bleepstore.s3.views import all_rules
from loadtests.operations import servers
from loadtests.operations.table import MINIO_LACKS, NOT_TIMED, OPERATIONS
from loadtests.operations.templates import Ask, Caller, Operation
from loadtests.support.checks import StageFailed, ask
from loadtests.support.peers import OURS
from loadtests.support.setups import PLAIN
from loadtests.support.stage import Stage
from tests.support import components


@pytest.fixture(scope="module")
def caller(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Caller]:
    with servers.running([OURS], tmp_path_factory.mktemp("operations"), PLAIN, flags=["--workers", "1"]) as callers:
        yield callers[0]


def send(caller: Caller, operation: Operation) -> None:
    job, names = caller.prepare(operation, 1)
    assert caller.run(job, 1).requests == 1
    caller.finish(operation, names)


def refusals(caller: Caller) -> list[str]:
    found = []
    for operation in OPERATIONS:
        if operation.name.startswith("Select") and find_spec("duckdb") is None:  # `make test` installs no extra
            continue
        try:
            send(caller, operation)
        except StageFailed as error:
            found.append(f"{operation.name}: {error}")
    return found


def test_every_routed_operation_is_either_timed_or_listed_as_left_out() -> None:
    routed = {rule.operation for rule in all_rules()} | set(map(admin.name_of, admin.OPERATIONS))
    timed = {each.name.partition("-")[0] for each in OPERATIONS}
    left_out = [{name for name in routed if fnmatchcase(name, pattern)} for pattern in (*MINIO_LACKS, *NOT_TIMED)]
    assert all(left_out)
    assert routed - timed == set().union(*left_out)


@pytest.mark.full
def test_bleepstore_answers_every_request_of_the_table(caller: Caller) -> None:
    assert not "\n".join(refusals(caller))


def test_the_master_key_alone_encrypts_nothing_as_in_minio(caller: Caller) -> None:
    server = caller.server
    answer = ask(server.target, server.signer.head("PUT", f"/{Stage(server).bucket('plain')}/key", 0))
    assert (answer.status, answer.headers["x-amz-server-side-encryption"]) == (200, None)


@pytest.mark.full
def test_minio_answers_every_request_of_the_table(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MINIO_BIN", components.require("minio"))
    with servers.running(["minio"], tmp_path, PLAIN) as callers:
        assert not "\n".join(refusals(callers[0]))


def test_a_wrong_status_a_missing_text_and_an_error_inside_a_success_are_noticed(caller: Caller) -> None:
    location = Ask("GET /$bucket?location")
    for wrong in (
        Ask("GET /$bucket/missing"),
        replace(location, status=404),
        replace(location, has="elsewhere"),
        Ask("POST /$bucket?delete", "<Delete><Object><Key>k</Key><VersionId>?</VersionId></Object></Delete>"),
    ):
        with pytest.raises(StageFailed, match="status [24]0[04]"):
            send(caller, Operation("Wrong", wrong))
