"""Reads the audit log of a running server."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any


def audit_records(path: Path) -> list[dict[str, Any]]:
    """Return the complete lines. A worker may be in the middle of writing the last one."""
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []
