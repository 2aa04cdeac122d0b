"""Formats numbers of bytes for people to read."""

from __future__ import annotations

_BINARY_UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")


def binary_size(count: int) -> str:
    """Format a byte count in binary units with three significant digits: 999 B, 1.50 KiB, 12.3 GiB."""
    value, unit = float(count), 0
    while value >= 1_000 and unit < len(_BINARY_UNITS) - 1:
        value, unit = value / 1_024, unit + 1
    return f"{count} B" if not unit else f"{value:.{max(0, 3 - len(str(int(value))))}f} {_BINARY_UNITS[unit]}"


def decimal_size(size_bytes: int) -> str:
    """Format a byte count in decimal units: 512 bytes, 12.3 MB."""
    value, unit = float(size_bytes), "bytes"
    for larger in ("kB", "MB", "GB", "TB"):
        if value < 1_000:
            break
        value, unit = value / 1_000, larger
    return f"{size_bytes} bytes" if unit == "bytes" else f"{value:.1f} {unit}"
