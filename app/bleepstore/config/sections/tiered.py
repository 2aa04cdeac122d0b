"""The settings of the `tiered` backend. Its hot tier also uses `storage.local`, and a cold service its own section."""

from __future__ import annotations

from bleepstore.config.kinds import (
    Auto,
    AutoOr,
    Choice,
    Flag,
    Integer,
    Size,
    Text,
    Unlimited,
    UnlimitedOr,
    chosen,
    setting,
)
from bleepstore.util.frozen import frozen_dataclass

SIZE = Size(1 << 20, 1 << 50)
NO_LIMIT = 1 << 60  # stands for "unlimited" in calculations


def _absolute(text: str) -> str | None:
    return None if not text or text.startswith("/") else "expected an absolute path"


@frozen_dataclass
class Hot:
    max_bytes: int | Unlimited = setting(
        10 << 30,
        UnlimitedOr(SIZE),
        "maximum size of the hot tier; in a cluster: in total, without redundancy; unlimited: never evict",
    )

    @property
    def limit_bytes(self) -> int:
        return NO_LIMIT if self.max_bytes == "unlimited" else self.max_bytes


@frozen_dataclass
class Tiered:
    cold: str = setting(
        "aws", Choice(("aws", "gcp", "azure", "directory")), "backend of the cold tier: aws, gcp, azure or directory"
    )
    # Nodes compare a digest of this section's repr, also with releases that lack this setting.
    directory: str = setting(
        "", Text(_absolute), "with cold: directory, an absolute path on a second disk or a NAS", in_repr=False
    )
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
        hot_bytes = self.hot.limit_bytes
        return chosen(self.lag_max_bytes, NO_LIMIT if hot_bytes == NO_LIMIT else hot_bytes * 95 // 100)
