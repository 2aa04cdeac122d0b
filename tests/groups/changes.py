"""Chooses the groups that are likely to notice a change, from the paths of the changed files."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterable
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

from tests import ROOT
from tests.groups import FULL

# The groups for a file or folder, as patterns. `unit` always runs. Documents and files in tests/ select the groups
# that use them, and any other path selects every group.
AFFECTED = {
    "app/bleepstore/admin": "security server s3 clients console moving-in origins history trash cluster",
    "app/bleepstore/backup": "backup s3 server released reliability mutants tiering cluster power",
    "app/bleepstore/migration": "moving-in origins image",
    "app/bleepstore/cluster": "*cluster* power tiering released image kubernetes",
    "app/bleepstore/console": "console security",
    "app/bleepstore/container": "image clients server",
    "app/bleepstore/events": "backup contract s3 server security released reliability clients",
    "app/bleepstore/grpc_api": "server security clients",
    "app/bleepstore/healing": "server released reliability mutants *cluster* power tiering on-erasure",
    "app/bleepstore/history": "history trash released s3 security console mutants cluster",
    "app/bleepstore/iam": "security clients console iceberg",
    "app/bleepstore/iceberg": "iceberg console security released mutants",
    "app/bleepstore/jobs": "s3 security released reliability clients",
    "app/bleepstore/origins": "origins released s3 s3-gateway console moving-in reliability mutants",
    "app/bleepstore/replication": "s3 security released reliability clients moving-in",
    "app/bleepstore/select": "s3 server security clients applications",
    "app/bleepstore/testing": "moving-in pythons",
    "app/bleepstore/tiering": "contract s3 released power tiering on-tiered",
    "docs/site": "pages",
    "examples/lake": "iceberg",
    "helm": "helm prometheus kubernetes",
    "loadtests": "helm prometheus applications",
    "release": "image security pythons",
    ".ci": "image kubernetes",
    ".github": "",
    "Dockerfile": "image kubernetes",
    "tests/clients/applications": "applications",
    "tests/clients/iceberg": "iceberg",
    "tests/limits": "",
}
_IMPORT = re.compile(r"from (tests[\w.]*) import (\([^)]*\)|.*)")


class GitFailed(Exception):
    pass


def git(*words: str) -> str:
    try:
        return subprocess.run(["git", *words], cwd=ROOT, check=True, capture_output=True, text=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError) as error:
        raise GitFailed(getattr(error, "stderr", str(error)).strip()) from None


def changed_since(commit: str) -> list[str]:
    """Return the files that have changed since this branch left `commit`, including uncommitted and new ones."""
    tracked = git("diff", "-z", "--name-only", "--no-renames", git("merge-base", commit, "HEAD"))
    return (tracked + git("ls-files", "-z", "--others", "--exclude-standard")).split("\0")[:-1]


def groups_for(paths: Iterable[str]) -> list[str]:
    patterns = {pattern for path in paths for pattern in ("unit", *_patterns(Path(path)))}
    return [name for name in FULL if any(fnmatch(name, pattern) for pattern in patterns)]


def _patterns(path: Path) -> list[str]:
    for listed, names in AFFECTED.items():
        if path.is_relative_to(listed):
            return names.split()
    if path.suffix == ".md":
        return _groups_of({test for test, text in _sources().items() if f'{path.name}"' in text})
    users = _with_importers(path)
    if Path("tests/conftest.py") in users or path.is_relative_to("tests/groups"):
        return ["*"]
    return _groups_of(users) or ["*"]


def _groups_of(tests: set[Path]) -> list[str]:
    return [
        name
        for name, group in FULL.items()
        if any(test.is_relative_to(f"tests/{each}") for test in tests for each in group.paths.split())
    ]


def _with_importers(path: Path) -> set[Path]:
    """Return a file, and the files in tests/ that import it directly or indirectly."""
    found, new = set(), {path}
    while new:
        found |= new
        modules = {".".join(each.with_suffix("").parts).removesuffix(".__init__") for each in new}
        new = {user for user, imported in _imports().items() if imported & modules} - found
    return found


@cache
def _imports() -> dict[Path, set[str]]:
    return {
        path: {
            each
            for package, names in _IMPORT.findall(text)
            for each in (package, *(f"{package}.{name}" for name in re.findall(r"\w+", names)))
        }
        for path, text in _sources().items()
    }


@cache
def _sources() -> dict[Path, str]:
    return {path.relative_to(ROOT): path.read_text() for path in (ROOT / "tests").rglob("*.py")}
