"""Records in the layout that a node has a new address. It runs in startup recovery, which has the metadata open."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

from bleepstore import managed_rqlite
from bleepstore.cluster import state
from bleepstore.healing import layout_changes
from bleepstore.storage.erasure.layout import Layout
from bleepstore.storage.erasure.pool import Pool

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.metadata.base import MetadataStore


def record_address(config: Config, metadata: MetadataStore) -> None:
    """Make the layout list `cluster.advertise_addr` for this node. The supervisor has checked that it is no copy."""
    own, known = state.load(config.cluster.data_dir), managed_rqlite.load_layout(config.cluster.data_dir)
    if own is None or known is None:
        return

    def moved(layout: Layout) -> Layout:
        address = config.cluster.advertise_addr
        nodes = (
            replace(each, address=address) if each.incarnation == own.incarnation else each for each in layout.nodes
        )
        return replace(layout, nodes=tuple(nodes))

    if moved(known) != known:
        with closing(Pool.from_config(config)) as pool:
            layout_changes.change(metadata, pool, moved)
