"""The `notifications` section. `values/targets.py` parses the targets, if there are any."""

from __future__ import annotations

from dataclasses import field
from typing import TYPE_CHECKING

from bleepstore.config.kinds import setting
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.config.values.targets import TargetSettings


class Targets:
    """Parses `notifications.targets` from a YAML list or a JSON string."""

    def parse(self, value: object) -> tuple[TargetSettings, ...]:
        if not value:
            return ()
        from bleepstore.config.values.targets import parse_targets

        return parse_targets(value)


@frozen_dataclass
class Notifications:
    targets: tuple[TargetSettings, ...] = setting(
        (),
        Targets(),
        "webhooks and brokers to which buckets may send notifications, such as "
        "`[{name: primary, type: webhook, url: 'https://example.com/events'}]`",
    )
    # Not a setting. Why each unusable target of the MINIO_NOTIFY_ variables was left out. The server logs the reasons.
    ignored: tuple[str, ...] = field(default=(), compare=False)

    def target(self, target_id: str) -> TargetSettings | None:
        """Return the target with this id, which is the end of its ARN. Case is ignored."""
        return next((each for each in self.targets if each.id == target_id.lower()), None)
