"""Turns the pure wheel into one that includes rqlited. See specs/decisions/0094-rqlited-in-a-platform-wheel.md."""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path
from typing import Final

from release.commands import Failed, output_of, run

PROGRAM_DIRECTORY: Final = "bleepstore/bin"  # where bleepstore.cluster.voters.build looks
# The licences of Go and of rqlited's modules, apart from those that pyproject.toml declares.
FURTHER_LICENCES: Final = "BSD-2-Clause AND BSD-3-Clause AND MPL-2.0"

_WHEEL: Final = (sys.executable, "-m", "wheel")


def add_rqlited(pure: Path, recipe: Path, out: Path) -> None:
    """Build rqlited from the directory `recipe`, and write the new wheel to `out`. This works beside `pure`."""
    scratch = pure.parent / "platform"
    run(*_WHEEL, "unpack", "--dest", scratch, pure, cwd=recipe)
    (contents,) = scratch.iterdir()
    (info,) = contents.glob("*.dist-info")
    run("sh", "build.sh", contents / PROGRAM_DIRECTORY, cwd=recipe)
    run("sh", "notices.sh", info / "licenses/rqlited", cwd=recipe)

    notices = sorted(each for each in (info / "licenses/rqlited").rglob("*") if each.is_file())
    listed = "".join(f"\nLicense-File: {each.relative_to(info / 'licenses')}" for each in notices)
    _change_field(info / "METADATA", "License-Expression", rf"\1 AND {FURTHER_LICENCES}{listed}")
    _change_field(info / "WHEEL", "Root-Is-Purelib", "false")

    # auditwheel reads only a packed wheel, which needs a provisional tag.
    _change_field(info / "WHEEL", "Tag", f"py3-none-linux_{output_of('uname', '-m', cwd=recipe)}")
    run(*_WHEEL, "pack", "--dest-dir", scratch, contents, cwd=recipe)
    (provisional,) = scratch.glob("*.whl")
    _change_field(info / "WHEEL", "Tag", f"py3-none-{platform_of(provisional)}")
    run(*_WHEEL, "pack", "--dest-dir", out, contents, cwd=recipe)


def platform_of(wheel: Path) -> str:
    """Return the tag of the oldest Linux that has the libraries and symbols that the wheel needs. Raises: Failed."""
    report = json.loads(output_of(sys.executable, "-m", "auditwheel", "show", "--json", wheel, cwd=wheel.parent))
    tag = str(report["overall_tag"])
    if not tag.startswith(("manylinux_", "musllinux_")):
        raise Failed(f"rqlited needs libraries that other machines may lack. auditwheel reports: {report}")
    return tag


def _change_field(file: Path, name: str, value: str) -> None:
    """Replace a field's value in a metadata file. In `value`, a reference to group 1 stands for the old one."""
    text, count = re.subn(rf"(?m)(?<=^{name}: )(.*)", value, file.read_text("utf-8"), count=1)
    assert count == 1, f"{file} lacks {name}"
    file.write_text(text, "utf-8")
