"""Parses the requirements lock files as pip does."""

from __future__ import annotations

import tomllib
from collections.abc import Iterable, Iterator
from functools import cache
from importlib.metadata import distribution
from typing import Any, NamedTuple

from packaging.markers import Marker
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from release import ROOT

EXTRAS = {
    "requirements/base.lock": (),
    "requirements/test.lock": ("test",),
    "requirements/dev.lock": ("dev",),
    "requirements/docs.lock": ("docs",),
    "requirements/dist.lock": ("dist",),
    "requirements/run.lock": ("standard",),
    "requirements/slim.lock": ("all",),
    "requirements/image.lock": ("all", "standard"),
}
NAMES = tuple(EXTRAS)


class Pin(NamedTuple):
    """One package at one version."""

    name: str
    version: str
    marker: Marker | None
    hashes: tuple[str, ...]

    @property
    def applies(self) -> bool:
        """Whether the pin applies to this Python on this machine."""
        return self.marker is None or self.marker.evaluate()


def pins(text: str) -> list[Pin]:
    """Parse the text of a lock file. Raise ValueError for a line that does not pin an exact version."""
    joined = text.replace("\\\n", " ").splitlines()
    return [_pin(line) for line in joined if line.strip() and not line.lstrip().startswith("#")]


def unpinned(locked: list[Pin], wanted: list[Requirement]) -> Iterator[str]:
    """Yield the requirements in `wanted`, and their dependencies on this machine, that `locked` does not satisfy.

    This reads the metadata of installed packages, so the locked versions must be installed.
    """
    versions = {pin.name: pin.version for pin in locked if pin.applies}
    seen, waiting = set[str](), list(wanted)
    while waiting:
        each = waiting.pop()
        name = canonicalize_name(each.name)
        if str(each) in seen:
            continue
        seen.add(str(each))
        if name not in versions or not each.specifier.contains(versions[name], prereleases=True):
            yield str(each)
            continue
        for text in distribution(name).requires or []:
            further = Requirement(text)
            if any(_is_asked(further, extra) for extra in ("", *each.extras)):
                waiting.append(further)


def wanted_by(lock: str) -> list[Requirement]:
    """Return the requirements in pyproject.toml that a lock file must satisfy."""
    return [*map(Requirement, project()["dependencies"]), *wanted_by_extras(EXTRAS[lock])]


def wanted_by_extras(extras: Iterable[str]) -> Iterator[Requirement]:
    """Yield what these extras require on this machine, including through the other extras that they name."""
    for extra in extras:
        for each in map(Requirement, project()["optional-dependencies"][extra]):
            if each.name == "bleepstore":
                yield from wanted_by_extras(each.extras)
            elif _is_asked(each, extra):
                yield each


@cache
def project() -> Any:
    """Return the table [project] of pyproject.toml."""
    return tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


def _is_asked(requirement: Requirement, extra: str) -> bool:
    return requirement.marker is None or requirement.marker.evaluate({"extra": extra})


def _pin(line: str) -> Pin:
    text, *hashes = line.split(" --hash=")
    requirement = Requirement(text.strip())
    (exact,) = requirement.specifier  # raises ValueError unless there is exactly one
    if exact.operator != "==" or exact.version.endswith("*"):
        raise ValueError(f"{text.strip()} pins no exact version")
    return Pin(
        canonicalize_name(requirement.name), exact.version, requirement.marker, tuple(each.strip() for each in hashes)
    )
