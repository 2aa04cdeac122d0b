"""Kills the source and the destination of replication while 16 writers work, and compares them afterwards."""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.conftest import StartServer
from tests.support.comparer import assert_alike
from tests.support.replication import Site, listing, settings
from tests.support.waiting import POLL_S, let_pass, wait_until

WRITERS = 16
KEYS = 200
NIGHTLY = (pytest.mark.nightly, pytest.mark.timeout(3_600))


@pytest.mark.parametrize(("changes", "kills"), [(600, 4), pytest.param(20_000, 20, marks=NIGHTLY)])
def test_the_replica_equals_the_source_after_kills_and_an_outage(
    start_server: StartServer, changes: int, kills: int
) -> None:
    """Each server is killed in turn. During the first outage of the destination, the writers build up a backlog."""
    here, there = (Site(start_server(workers=2, environ=settings())) for _ in range(2))
    source, replica = here.pair(there)
    acknowledged: list[str] = []
    is_done = Event()

    def write(seed: int) -> None:
        dice, s3 = random.Random(seed), here.server.client()
        while not is_done.is_set():
            at, choice = {"Bucket": source, "Key": f"k{dice.randrange(KEYS)}"}, dice.random()
            try:
                if choice < 0.1:
                    acknowledged.append(s3.delete_object(**at)["VersionId"])
                elif choice < 0.2:
                    s3.put_object_tagging(**at, Tagging={"TagSet": [{"Key": "n", "Value": str(choice)}]})
                else:
                    body = dice.randbytes(300_000 if choice > 0.98 else dice.randrange(2_000))
                    acknowledged.append(s3.put_object(**at, Body=body)["VersionId"])
            except BotoCoreError, ClientError:
                let_pass(POLL_S)  # the server is down, or the key has no object

    def wait_for_changes(count: int) -> None:
        total = len(acknowledged) + count
        wait_until(lambda: len(acknowledged) >= total, "the writers")

    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, seed) for seed in range(WRITERS)]
        try:
            for number in range(kills):
                wait_for_changes(changes // (kills + 1))
                if number % 2:
                    here.server.restart()
                    continue
                there.server.kill9()
                if number == 0:
                    wait_for_changes(changes // (kills + 1) + kills)  # the outage
                there.server.start()
        finally:
            is_done.set()
    for writer in writers:
        writer.result()

    here.settle(source)
    assert len(acknowledged) >= changes
    assert set(acknowledged) <= {each["VersionId"] for each in listing(here.s3, source)}
    assert_alike(here.s3, source, there.s3, replica)
    assert here.status(source)[0]["failed"] == 0
