"""Renders a configuration as YAML, with the source of each value and without secrets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from bleepstore.config import Config
from bleepstore.config.display import Shown
from bleepstore.config.paths.description import describe_locations, origins
from bleepstore.config.sources.variables import escaped
from bleepstore.observe.terminal import printable_json

_COLUMN = 48  # where comments begin


def as_yaml(settings: Iterator[Shown]) -> str:
    """Return settings as YAML, with the source of each in a trailing comment."""
    return "".join(f"{line}\n" for line in _lines(settings))


def where(config: Config, sources: Mapping[str, str]) -> str:
    """Describe where the data is stored, in one line for the metadata and one for each backend.

    Each line shows the location and where it was configured, such as a file or a flag.
    """
    location_sources = origins(config, sources)
    return "".join(
        f"{name}: {location} ({location_sources[name]})\n" for name, location in describe_locations(config).items()
    )


def _lines(settings: Iterator[Shown]) -> Iterator[str]:
    above: list[str] = []
    for path, value, source in settings:
        *sections, name = path.split(".")
        for depth, section in enumerate(sections):
            if sections[: depth + 1] != above[: depth + 1]:
                yield f"{'  ' * depth}{section}:"
        above = sections
        # JSON is also valid YAML.
        line = f"{'  ' * len(sections)}{name}: {escaped(printable_json(value))}"
        yield f"{line:<{_COLUMN}} # {source}" if source else line
