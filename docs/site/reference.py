"""The files that are generated from the code and committed."""

from __future__ import annotations

from pathlib import Path

from docs.site import ROOT, commands, settings

COMMANDS = ROOT / "docs/reference/commands"


def wanted() -> dict[Path, str]:
    """Return the content of every generated file, by path."""
    return {
        **{COMMANDS / name: text for name, text in commands.pages().items()},
        ROOT / "docs/reference/settings.md": settings.page(),
        ROOT / "bleepstore.example.yaml": settings.example_file(),
    }


def stale() -> list[Path]:
    """Return the generated files that are missing, out of date, or no longer generated."""
    files = wanted()
    changed = {path for path, text in files.items() if not path.is_file() or path.read_text("utf-8") != text}
    return sorted(changed | (set(COMMANDS.glob("*.md")) - set(files)))


def write() -> None:
    files = wanted()
    COMMANDS.mkdir(exist_ok=True)
    for path in stale():
        if path in files:
            path.write_text(files[path], "utf-8")
        else:
            path.unlink()
