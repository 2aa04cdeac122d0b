"""Finds out whether a directory is shared by all nodes. The same path may lead to another disk on each.

DIRECTORY/nodes/TOKEN    an empty file that one node of one cluster has written under this path
"""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.core.ownership.check import token_of
from bleepstore.domain.errors import S3Error
from bleepstore.metadata import properties
from bleepstore.tiering.cold import write_all
from bleepstore.tiering.tier import Tier


def absent(tier: Tier, own: str, nodes: Sequence[str]) -> set[str]:
    """Write the file of the node `own`, and return the nodes whose files it does not see. A service needs no files."""
    cold, store = tier.cold, properties.STORE_ID.read(tier.log.metadata)
    if not cold.directory:
        return set()

    def name_of(node: str) -> str:
        return f"nodes/{token_of(store, cold.address, node)}"

    try:
        if not tier.log.is_active:
            cold.start_if_blank()
        found = {each.name for each in cold.storage.list_files("nodes/")}
        if name_of(own) not in found:
            write_all(cold.storage.create_file(name_of(own), 0), ())
    except S3Error:  # the read check reports a missing disk
        return set(nodes)
    return {node for node in nodes if node != own and name_of(node) not in found}
