"""Request metrics match the completed requests exactly, whichever worker is scraped and however many are killed."""

from __future__ import annotations

import threading
from pathlib import Path

from tests.support.servers import RunningServer
from tests.support.waiting import eventually
from tests.system.reliability.counting import (
    BUCKET,
    LARGE_BYTES,
    SMALL,
    Book,
    Client,
    asks,
    kill_one,
    samples,
    scrape,
    wait_for_requests_in_flight,
)

KILLS = 16
REQUESTS_BETWEEN = 250  # the minimum before each kill
CLIENTS = 6


def test_request_counters_match_completed_requests_while_workers_are_killed(tmp_path: Path) -> None:
    server = RunningServer(tmp_path / "data", workers=2).start()
    try:
        client = server.client()
        client.create_bucket(Bucket=BUCKET)
        for number in range(20):
            client.put_object(Bucket=BUCKET, Key=f"small-{number}", Body=SMALL)
        client.put_object(Bucket=BUCKET, Key="large", Body=b"z" * LARGE_BYTES)
        wait_for_requests_in_flight(server, 0)
        before = scrape(server)
        book = _storm(server)
        wait_for_requests_in_flight(server, 0)
        _compare(before, scrape(server), book)
        _is_the_same_from_everybody(server)
    finally:
        server.kill9()


def _storm(server: RunningServer) -> Book:
    """Kill workers under load.

    Kills are paced by responses, not by time. Otherwise a slow machine would spend the whole test starting workers.
    """
    book, stop = Book(), threading.Event()
    wanted = asks(server)
    clients = [Client(server, book, wanted[number:] + wanted[:number], stop) for number in range(0, 60, 60 // CLIENTS)]
    for client in clients:
        client.start()
    try:
        for number in range(KILLS):
            wanted_total = book.total() + REQUESTS_BETWEEN
            assert eventually(lambda wanted_total=wanted_total: book.total() >= wanted_total)
            kill_one(server, number)
    finally:
        stop.set()
        for client in clients:
            client.join()
    return book


def _compare(before: str, after: str, book: Book) -> None:
    was, now = (samples(text, "bleepstore_http_requests_total") for text in (before, after))
    counted = {labels: value - was.get(labels, 0.0) for labels, value in now.items()}
    surplus = 0
    for labels, value in counted.items():
        named = dict(labels)
        if not named["path"].startswith("/{bucket}"):
            continue
        answered = book.answered[named["method"], named["path"], int(named["status"])]
        assert value >= answered, f"{named}: {answered} were answered, and {value:g} counted"
        surplus += int(value) - answered
    missing = [key for key in book.answered if not any(_is(dict(labels), key) for labels in counted)]
    assert not missing
    broken = sum(book.broken.values())
    print(f"\n{book.total()} answered, {KILLS} kills, {broken} broken, of which {surplus} were counted")
    assert surplus <= broken
    for family in ("bleepstore_s3_operations_total", "bleepstore_s3_requests_total"):
        total = sum(samples(after, family).values()) - sum(samples(before, family).values())
        assert total == book.total() + surplus, family
    sent = sum(samples(after, "bleepstore_bytes_sent_total").values())
    sent -= sum(samples(before, "bleepstore_bytes_sent_total").values())
    # A streamed response's bytes are counted after its last chunk, so each kill may lose the count of one response.
    assert sent >= book.received_bytes - KILLS * LARGE_BYTES
    assert samples(after, "bleepstore_s3_requests_in_flight") == {(): 0.0}


def _is(named: dict[str, str], key: tuple[str, str, int]) -> bool:
    return (named["method"], named["path"], named["status"]) == (key[0], key[1], str(key[2]))


def _is_the_same_from_everybody(server: RunningServer) -> None:
    """Check that repeated scrapes agree, whichever worker responds.

    Scrapes are themselves counted after their response, so their series are ignored.
    """
    texts = [_of_s3(scrape(server)) for _ in range(12)]
    assert len(set(texts)) == 1


def _of_s3(text: str) -> str:
    names = ("bleepstore_s3_", "bleepstore_bytes_", "bleepstore_object_", "bleepstore_http_requests_total")
    lines = [line for line in text.splitlines() if line.startswith(names) and 'path="/metrics"' not in line]
    return "\n".join(lines)
