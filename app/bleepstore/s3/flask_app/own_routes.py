"""Keeps the routes of extensions apart from buckets and from the server's own paths."""

from __future__ import annotations

import re

from bleepstore.s3.routing.service_paths import ICEBERG_PREFIX, SERVICE_PATHS, SERVICE_PREFIX

# A bucket's name begins with a letter or a digit.
_OWN_SEGMENT = re.compile(r"/([_.-][A-Za-z0-9_.-]*)(?:/|$)")
_TAKEN = frozenset(path.split("/")[1] for path in (*SERVICE_PATHS, SERVICE_PREFIX, ICEBERG_PREFIX))


def checked_segment(rule: str) -> str:
    """Return the first segment of a route's path. Raises: ValueError if requests for it would go elsewhere."""
    if rule.split("/")[1:2] and rule.split("/")[1] in _TAKEN:
        raise ValueError(f"the route {rule} is below a path that BleepStore uses. Choose another, such as /_myapp/")
    found = _OWN_SEGMENT.match(rule)
    if found is None:
        raise ValueError(
            f"the route {rule} could name a bucket. Put it below a fixed name that begins with an underscore, such as "
            f"/_myapp{rule}"
        )
    return found[1]
