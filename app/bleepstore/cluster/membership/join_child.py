"""The process in which a member adds a node that has asked for it (auto_join.py).

It reads its settings from standard input, and exits as soon as that pipe closes, so it never outlives the supervisor.
If the join fails, it writes the reason to standard output.
"""

from __future__ import annotations

import logging
import os
import pickle
import sys
import threading
from contextlib import closing

from bleepstore import registry
from bleepstore.cluster.membership.changes import Membership
from bleepstore.cluster.node.state import Refusal
from bleepstore.domain.errors import S3Error
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.errors import RemoteError


def main(address: str) -> int:
    with open(0, "rb", buffering=0, closefd=False) as unbuffered:
        config = pickle.load(unbuffered)  # noqa: S301 - from the parent
    threading.Thread(target=lambda: (os.read(0, 1), os._exit(1)), daemon=True).start()
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # the supervisor logs the outcome
    try:
        with (
            closing(registry.metadata_store(config.metadata.engine, config)) as metadata,
            closing(Pool.from_config(config)) as pool,
        ):
            metadata.open()
            Membership(config, metadata, pool, lambda _: None).join(address)
    except (Refusal, RemoteError, S3Error, OSError) as error:
        os.write(1, str(error).encode(errors="replace"))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
