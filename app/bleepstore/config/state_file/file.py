"""Reads a state file with the secrets and seed folders that it names."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NoReturn

from bleepstore.config.kinds import ConfigError, without_value
from bleepstore.config.sources.file_formats import read_document
from bleepstore.config.sources.variables import Variables
from bleepstore.config.state_file.lines import line_of
from bleepstore.config.state_file.schema import SEED_MAX_BYTES, Entry, Invalid, Location, conformed, manager_of
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import check_key
from bleepstore.util.text_files import read_secret

SEEDS_MAX: Final = 10_000  # files for one bucket

CERTIFICATES: Final = ("ca_file", "cert_file", "key_file")  # a target's driver opens these on the server
_NOT_SEEDS: Final = frozenset({".env", ".git", ".gitkeep", ".DS_Store", "Thumbs.db"})


class StateFile:
    """A checked file. `state` has the secrets themselves, and `seeds` has the files by bucket and key.

    Raises: ConfigError.
    """

    def __init__(self, path: str) -> None:
        self.path = path
        self._directory = Path(path).absolute().parent
        self.seeds: dict[str, dict[str, Path]] = {}
        self._private = {Path(path).resolve()}
        try:
            document = read_document(path)
            self.state = conformed(document, Variables(os.environ).expand_text)
            self.manager = manager_of(document)
            for section, entries in self.state.items():
                for index, entry in enumerate(entries):
                    self._read_files(entry, (section, index))
            for index, entry in enumerate(self.state.get("buckets", ())):
                if exposed := self._private & {each.resolve() for each in self.seeds.get(entry["name"], {}).values()}:
                    raise Invalid(
                        ("buckets", index, "seed"), f"{exposed.pop()} would become an object; move it elsewhere"
                    )
        except Invalid as error:
            raise ConfigError(self.explain(error.location, str(error))) from None

    def explain(self, at: Location, message: str) -> str:
        """Return a text such as "state.yaml, line 7: buckets[0].cors: MESSAGE"."""
        key = "".join(f"[{each}]" if isinstance(each, int) else f".{without_value(each)}" for each in at)[1:]
        line = line_of(self.path, at)
        return ": ".join(filter(None, [f"{self.path}, line {line}" if line else self.path, key, message]))

    def _read_files(self, entry: Entry, at: Location) -> None:
        for index, target in enumerate(entry.get("remote_targets") or ()):
            self._read_files(target, (*at, "remote_targets", index))
        for key in [each for each in entry if each.endswith("_file") or each == "seed"]:
            given, plain = entry.pop(key), key.removesuffix("_file")
            if given is None:
                continue
            path = self._directory / str(given)
            self._private.add(path.resolve())
            try:
                if key == "seed":
                    if entry.get("origin"):
                        raise ValueError(
                            "a bucket with an origin gets its objects from there; give either seed or origin"
                        )
                    self.seeds[entry["name"]] = dict(sorted(_seeds_in(path)))
                elif key in CERTIFICATES:
                    entry[key] = str(path)
                elif entry.get(plain) is not None:
                    raise ValueError(f"give either {plain} or {key}")
                else:
                    entry[plain] = read_secret(str(path), keeps_blanks=at[0] == "keys")
            except ValueError as error:
                raise Invalid((*at, key), str(error)) from None


def _seeds_in(folder: Path) -> Iterator[tuple[str, Path]]:
    """Yield the key and the path of each file. Raises: ValueError."""

    def fail(error: OSError) -> NoReturn:
        raise ValueError(f"cannot read {error.filename}: {error.strerror}")

    count = 0
    for directory, folders, names in os.walk(folder, onerror=fail, followlinks=True):
        folders[:] = filter(_is_seed, folders)
        for path in (Path(directory, name) for name in names if _is_seed(name)):
            key, count = path.relative_to(folder).as_posix(), count + 1
            if count > SEEDS_MAX:
                raise ValueError(f"{folder} has more than {SEEDS_MAX} files; copy them with an S3 client")
            if not (path.is_file() and os.access(path, os.R_OK)):
                raise ValueError(f"{path} is not a readable file")
            if not path.resolve().is_relative_to(folder.resolve()):
                raise ValueError(f"{path} is a link that leaves the folder")
            if path.stat().st_size > SEED_MAX_BYTES:
                raise ValueError(f"{path} is larger than {SEED_MAX_BYTES >> 20} MiB; copy it with an S3 client")
            try:
                check_key(key.encode().decode())
            except S3Error, UnicodeError:
                raise ValueError(f"{key!r} is not a key, which has up to 1,024 bytes of UTF-8") from None
            yield key, path


def _is_seed(name: str) -> bool:
    """Kubernetes keeps a second copy of a mounted ConfigMap in folders whose names begin with two dots."""
    return name not in _NOT_SEEDS and not name.startswith("..")
