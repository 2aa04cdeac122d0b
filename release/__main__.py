"""Builds the checked-out commit into dist/, replacing what is there: make dist [PARTS="wheel chart"] [IMAGE=NAME]"""

from __future__ import annotations

import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from release import ROOT, VERSION
from release.commands import Failed, output_of, run
from release.parts import PARTS, Build

DIST: Final = ROOT / "dist"
ENGINE_TIMEOUT_S: Final = 60

_DESCRIPTIONS: Final = {
    "go": "Go 1.27 or newer",
    "cc": "a C compiler",
    "patch": "the program patch",
    "helm": "Helm 3 or 4",
    "docker": "Docker, or another container engine that DOCKER names",
}
_REPOSITORY: Final = re.compile(r"[a-z0-9.-]+(:\d+)?(/[a-z0-9._-]+)+")


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m release", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"by default all: {', '.join(PARTS)}")
    parser.add_argument("--image", default="", help="where the images will be published; the chart's default image")
    parser.add_argument("--docker", default="docker", help="the container engine's client")
    options = parser.parse_args(arguments)
    try:
        if unknown := [name for name in options.parts if name not in PARTS]:
            raise Failed(f"There is no part {unknown[0]}. The parts are: {' '.join(PARTS)}")
        if options.image and not _REPOSITORY.fullmatch(options.image):
            raise Failed("IMAGE must have the form REGISTRY/NAME, in lower case and without a tag.")
        names = [name for name in PARTS if name in (options.parts or PARTS)]
        commit = _clean_commit()
        if problems := list(_missing_programs(names, options.docker)):
            raise Failed("\n".join([*problems, 'To leave parts out, name the others: make dist PARTS="wheel source"']))
        _build(names, commit, options.docker, options.image)
    except Failed as error:
        print(error, file=sys.stderr)
        return 1
    print(f"\nBleepStore {VERSION}, from the commit {commit[:8]}:")
    for file in sorted(DIST.iterdir()):
        print(f"{file.stat().st_size / 1e6:7.1f} MB  {file.relative_to(ROOT)}")
    return 0


def _clean_commit() -> str:
    """Return the checked-out commit. Raises: Failed, if the files differ from it."""
    if not shutil.which("git") or not (ROOT / ".git").exists():
        raise Failed("A release is built from a commit, so it needs git and a clone of the repository.")
    if changes := output_of("git", "status", "--porcelain", cwd=ROOT):
        raise Failed(f"A release is built from a commit. Commit or remove these changes first:\n{changes}")
    return output_of("git", "rev-parse", "HEAD", cwd=ROOT)


def _missing_programs(names: list[str], docker: str) -> Iterator[str]:
    """Yield a sentence for each thing that the parts need and this machine lacks."""
    if "platform-wheel" in names and sys.platform != "linux":
        yield "Linux is needed for: platform-wheel"
    chosen = {"docker": docker, "cc": (os.environ.get("CC") or "cc").split()[0]}
    for need, description in _DESCRIPTIONS.items():
        program, users = chosen.get(need, need), " ".join(name for name in names if need in PARTS[name].needs)
        if users and not shutil.which(program):
            yield f"{program} was not found. Install {description}. It is needed for: {users}"
        elif users and need == "docker" and not _has_engine(program):
            yield f"`{program} info` failed. Start the container engine, or set DOCKER_HOST. It is needed for: {users}"


def _has_engine(docker: str) -> bool:
    try:
        subprocess.run([docker, "info"], capture_output=True, timeout=ENGINE_TIMEOUT_S, check=True)
    except subprocess.SubprocessError:
        return False
    return True


def _build(names: list[str], commit: str, docker: str, image: str) -> None:
    """Build each part from a fresh export of the commit. dist/ changes only if all succeed."""
    os.umask(0o022)  # file modes end up in the archives and the images
    os.environ["SOURCE_DATE_EPOCH"] = output_of("git", "show", "--no-patch", "--format=%ct", commit, cwd=ROOT)
    os.environ.setdefault("GOTOOLCHAIN", "auto")  # as in rqlite/build.sh
    with tempfile.TemporaryDirectory(prefix="bleepstore-dist-") as directory:
        out, archive = Path(directory, "out"), Path(directory, "commit.tar")
        out.mkdir()
        run("git", "-c", "tar.umask=022", "archive", "--output", archive, commit, cwd=ROOT)
        for name in names:
            print(f"\n#### {name}", flush=True)
            tree = Path(directory, name, "tree")
            tree.mkdir(parents=True)
            run("tar", "-xf", archive, cwd=tree)
            PARTS[name].build(Build(tree, out, commit, docker, image))
            shutil.rmtree(tree.parent)
        (out / "SHA256SUMS").write_text("".join(map(_checksum_line, sorted(out.iterdir()))))
        if DIST.exists():
            shutil.rmtree(DIST)
        shutil.move(out, DIST)


def _checksum_line(path: Path) -> str:
    with path.open("rb") as file:
        return f"{hashlib.file_digest(file, 'sha256').hexdigest()}  {path.name}\n"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
