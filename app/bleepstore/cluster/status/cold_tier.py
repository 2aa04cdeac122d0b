"""Prepares tiering on a node, and reports the tier's problems for the cluster's status.

A node first asks the others which cold tier they use, so that one wrong setting cannot redirect the cluster.
"""

from __future__ import annotations

from typing import Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello
from bleepstore.config import Config
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.rqlite.store import RqliteStore
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.base import MAIN
from bleepstore.tiering.log import CommitLog
from bleepstore.tiering.raft import roll_call, startup
from bleepstore.tiering.startup import mark_empty_hot_tier
from bleepstore.tiering.status import shared_problems
from bleepstore.tiering.tier import Tier

_FENCED: Final = (
    "The cluster is read-only and heals nothing, because it does not own its cold tier. "
    "See `bleepstore tier status`. A new cluster gets the tier's data with `bleepstore tier rebuild`."
)


def prepare(config: Config, tier: Tier) -> None:
    """Start or continue tiering on this node, if the nodes agree on the cold tier. Raises: S3Error."""

    def ask(address: str) -> str | None:
        try:
            return hello.greet(config, address).settings.get(hello.COLD_TIER, "")
        except ServiceUnavailable:
            return None

    def ask_all() -> list[str | None]:
        layout = managed_rqlite.load_layout(config.cluster.data_dir)
        nodes = layout.nodes if layout else ()
        absent = roll_call.absent(tier, config.cluster.node_id, [node.id for node in nodes])
        answers = zip(nodes, in_parallel(ask, [node.address for node in nodes]).values(), strict=True)
        # A node whose directory is not this one's counts as a node without a cold tier.
        return ["" if answer and node.id in absent else answer for node, answer in answers]

    startup.prepare(tier, config.storage.adopt, ask_all)
    metadata = tier.log.metadata
    # A rebuild or a restore can fill the metadata before any server has written the disks' ownership marker.
    if properties.OWNERSHIP.of(MAIN).text(metadata) is None and metadata.is_tiered and metadata.some_blobs(None, 1):
        mark_empty_hot_tier(config, tier.hot.storage, properties.STORE_ID.read(metadata))


def warnings(metadata: MetadataStore) -> tuple[str, ...]:
    """Return a sentence for each problem of the tier that the metadata records. Raises: S3Error."""
    if not (isinstance(metadata, RqliteStore) and metadata.is_tiered):
        return ()
    log = CommitLog(metadata)
    return tuple(
        _FENCED if kind == "fenced" else f"Cold tier, {kind}: {text.rstrip('.')}. See `bleepstore tier status`."
        for kind, text in shared_problems(log.state(), log.count_lost()).items()
    )
