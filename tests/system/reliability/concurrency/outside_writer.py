"""A process that writes to a running server's database, as a command-line tool does.

    python -m tests.system.reliability.concurrency.outside_writer DATA_DIR BUCKET

It takes the server's other settings from the environment, and first prints "ready". For each input line, "put KEY BODY"
or "remove KEY", it prints "done" once the change is durable.
"""

from __future__ import annotations

import hashlib
import sys
import time

from bleepstore import registry
from bleepstore.config import load_config
from bleepstore.domain.types import Content, NewVersion, Removal


def main(data_dir: str, bucket: str) -> None:
    config = load_config({"data_dir": data_dir})
    store = registry.metadata_store(config.metadata.engine, config)
    store.open()
    owner = store.bucket(bucket).owner_id
    print("ready", flush=True)
    for number, line in enumerate(sys.stdin):
        verb, key, *rest = line.split()
        now_ms = time.time_ns() // 1_000_000
        version_id = f"{number:032x}"
        if verb == "put":
            body = rest[0].encode()
            etag = hashlib.md5(body, usedforsecurity=False).hexdigest()
            content = Content(is_inline=True, inline=body)
            store.publish(
                NewVersion(bucket, key, version_id, owner, now_ms, len(body), etag, content), None, version_id
            )
        else:
            store.remove(Removal(bucket, key, None, version_id, owner, now_ms), None, version_id)
        print("done", flush=True)
    store.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
