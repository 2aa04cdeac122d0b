"""The settings of the `tiered` backend. Its hot tier also uses `storage.local`, and its cold tier that service's."""

from __future__ import annotations

from bleepstore.config.kinds import Auto, AutoOr, Choice, Flag, Integer, Size, chosen, setting
from bleepstore.util.frozen import frozen_dataclass

SIZE = Size(1 << 20, 1 << 50)


@frozen_dataclass
class Hot:
    max_bytes: int = setting(10 << 30, SIZE, "maximum size of the hot tier; in a cluster: in total, without redundancy")


@frozen_dataclass
class Tiered:
    cold: str = setting("aws", Choice(("aws", "gcp", "azure")), "backend of the cold tier: aws, gcp or azure")
    ack: str = setting(
        "hot", Choice(("hot", "cold")), "acknowledge a write when it is in the hot tier (hot) or in both tiers (cold)"
    )
    ack_timeout_s: int = setting(45, Integer(1, 3_600), "with ack: cold, seconds that a write waits for the cold tier")
    lag_max_bytes: int | Auto = setting(
        "auto", AutoOr(SIZE), "reject uploads while this many bytes wait for the cold tier; auto: 95% of hot.max_bytes"
    )
    keep_hours: int = setting(
        168,
        Integer(0, 87_600),
        "how many hours back `tier rebuild` can go; deleted data stays in the cold tier that long",
    )
    read_back: bool = setting(
        True, Flag(), "download each blob after its upload to verify it; false: rely on the service's checksum"
    )
    auto_rebuild: bool = setting(
        False, Flag(), "if the data directory has no database at startup, rebuild the store that the cold tier has"
    )
    hot: Hot = Hot()

    @property
    def lag_limit_bytes(self) -> int:
        return chosen(self.lag_max_bytes, self.hot.max_bytes * 95 // 100)
