"""Formats numbers of bytes for people to read."""

from __future__ import annotations

_BINARY_UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
_TYPED_UNITS = {
    "TiB": 1 << 40, "GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "TB": 10**12, "GB": 10**9, "MB": 10**6, "kB": 1_000,
}  # fmt: skip
_DECIMALS_MAX = 3


def binary_size(count: int) -> str:
    """Format a byte count in binary units with three significant digits: 999 B, 1.50 KiB, 12.3 GiB."""
    value, unit = float(count), 0
    while value >= 1_000 and unit < len(_BINARY_UNITS) - 1:
        value, unit = value / 1_024, unit + 1
    return f"{count} B" if not unit else f"{value:.{max(0, 3 - len(str(int(value))))}f} {_BINARY_UNITS[unit]}"


def exact_size(count: int) -> str:
    """Format a limit as somebody would have typed it: 1 MB, 1.5 GiB. It has the fewest digits that parse to `count`."""
    spellings = [(str(count), "B")]
    for unit, unit_bytes in _TYPED_UNITS.items():
        scale = 10**_DECIMALS_MAX
        scaled = -(-count * scale // unit_bytes)  # rounded up, because parsing rounds down
        if count >= unit_bytes and scaled * unit_bytes // scale == count:
            spellings.append((f"{scaled // scale}.{scaled % scale:0{_DECIMALS_MAX}}".rstrip("0").rstrip("."), unit))
    return " ".join(min(spellings, key=lambda each: len(each[0])))


def decimal_size(size_bytes: int) -> str:
    """Format a byte count in decimal units: 512 bytes, 12.3 MB."""
    value, unit = float(size_bytes), "bytes"
    for larger in ("kB", "MB", "GB", "TB"):
        if value < 1_000:
            break
        value, unit = value / 1_000, larger
    return f"{size_bytes} bytes" if unit == "bytes" else f"{value:.1f} {unit}"
