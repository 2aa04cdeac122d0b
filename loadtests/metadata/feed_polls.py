"""Measures the change feed of a key-value engine: the cost of a poll, and how fast a backlog is drained.

    PYTHONPATH=app .venv/bin/python -m loadtests.metadata.feed_polls redis://127.0.0.1:6379/0

It calls the engine directly, and leaves its rows in the Redis database under a random prefix.
"""

from __future__ import annotations

import argparse
import secrets
import time
from concurrent.futures import ThreadPoolExecutor

from bleepstore import runtime
from bleepstore.domain.names import new_op_id, new_version_id
from bleepstore.domain.types import Content, NewBucket, NewVersion
from bleepstore.metadata.engines.redis import INLINE_MAX_BYTES, RedisKeyspace, RedisStore

WRITERS, WRITES, PAGE = 16, 2_000, 500
POLLING_S = 2.0
BODY = Content(is_inline=True, inline=bytes(1_024))


def measure(url: str, buckets: int) -> str:
    keyspace = RedisKeyspace(url, secrets.token_hex(4), requires_persistence=False)
    store = RedisStore(keyspace, inline_max_bytes=INLINE_MAX_BYTES)
    store.open()
    for number in range(buckets):
        store.create_bucket(NewBucket(f"bucket{number}", "owner", "region", runtime.now_ms()), new_op_id())
    position = store.register_consumer("reader")
    store.changes(position, PAGE)

    began_s, polls = time.monotonic(), 0
    while time.monotonic() < began_s + POLLING_S:
        store.changes(position, PAGE)
        polls += 1
    poll_ms = (time.monotonic() - began_s) / polls * 1_000

    def write(number: int) -> None:
        new = NewVersion("bucket0", f"{number}", new_version_id(), "owner", runtime.now_ms(), 1_024, "etag", BODY)
        store.publish(new, None, new_op_id())

    began_s = time.monotonic()
    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(write, range(WRITES)))
    written_s = time.monotonic()
    while changes := store.changes(position, PAGE):
        position = changes[-1].sequence
        store.acknowledge("reader", position)
    drained_s = time.monotonic()
    store.close()
    return (
        f"{buckets} buckets: idle poll {poll_ms:.2f} ms, {WRITES / (written_s - began_s):.0f} writes/s, "
        f"drained {WRITES / (drained_s - written_s):.0f} changes/s"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("url", help="a Redis server that holds nothing of value")
    url = parser.parse_args().url
    for buckets in (1, 1_000):
        print(measure(url, buckets), flush=True)


if __name__ == "__main__":
    main()
