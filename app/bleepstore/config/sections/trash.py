"""The trash of new buckets."""

from __future__ import annotations

from bleepstore.config.kinds import setting
from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class Keep:
    """A time such as "7d", or "off", which YAML reads as false."""

    def parse(self, value: object) -> str:
        if value is False or value == "off":
            return "off"
        from bleepstore.domain.trash import keep_text, parse_keep

        keep_s = parse_keep(str(value))
        return "off" if keep_s is None else keep_text(keep_s)


@frozen_dataclass
class Trash:
    keep: str = setting(
        "off", Keep(), "how long a new bucket's trash keeps what is deleted or overwritten: 1h to 90d, or off"
    )

    @property
    def keep_s(self) -> int | None:
        if self.keep == "off":
            return None
        from bleepstore.domain.trash import parse_keep

        return parse_keep(self.keep)
