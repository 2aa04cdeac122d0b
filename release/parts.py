"""The parts of a release, and how each is built."""

from __future__ import annotations

import gzip
import json
import shutil
import sys
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from release import VERSION, platform_wheel, sbom
from release.commands import output_of, run

NAME: Final = f"bleepstore-{VERSION}"
IMAGE_ANNOTATION: Final = "bleepstore/published-image"  # read by helm/bleepstore/templates/_names.tpl


@dataclass(frozen=True)
class Build:
    tree: Path  # a copy of the commit for this part alone. Its parent directory is scratch space
    out: Path
    commit: str
    docker: str
    image: str  # the name under which the images will be published, or ""


@dataclass(frozen=True)
class Part:
    build: Callable[[Build], None]
    needs: tuple[str, ...] = ()  # programs


def _hatch(target: str, tree: Path, out: Path) -> None:
    run(sys.executable, "-m", "hatchling", "build", "--target", target, "--directory", out, cwd=tree)


def _wheel(build: Build) -> None:
    _hatch("wheel", build.tree, build.out)


def _source(build: Build) -> None:
    _hatch("sdist", build.tree, build.out)


def _platform_wheel(build: Build) -> None:
    _hatch("wheel", build.tree, build.tree.parent)
    (pure,) = build.tree.parent.glob("*.whl")
    platform_wheel.add_rqlited(pure, build.tree / "rqlite", build.out)


def _chart(build: Build) -> None:
    chart = build.tree / "helm/bleepstore"
    if build.image:
        with (chart / "Chart.yaml").open("a") as file:
            file.write(f"annotations: {json.dumps({IMAGE_ANNOTATION: build.image})}\n")
    shutil.copy(build.tree / "LICENSE", chart)
    run("helm", "package", chart, "--destination", build.out, cwd=build.tree)


def _manual(build: Build) -> None:
    run(sys.executable, "-m", "docs.site", cwd=build.tree, PYTHONPATH="app")
    with tarfile.open(build.out / f"{NAME}-manual.tar.gz", "w:gz") as archive:
        archive.add(build.tree / "build/site", f"{NAME}-manual", filter=_without_owner)


def _without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def _sboms(build: Build) -> None:
    for subject, lock, has_rqlited in (
        ("image", "image.lock", False),
        ("image-slim", "slim.lock", False),
        ("image-cluster", "image.lock", True),
        ("platform-wheel", None, True),  # a wheel contains none of its Python dependencies
    ):
        bill = sbom.bill_of_materials((build.tree / "requirements" / lock).read_text() if lock else "")
        if has_rqlited:
            sbom.add_rqlited(bill, build.tree / "rqlite")
        (build.out / f"{NAME}-{subject}.cdx.json").write_text(json.dumps(bill, indent=2) + "\n")


def _image(target: str, suffix: str, build: Build) -> None:
    """Build a target of the Dockerfile, and save it as an archive for `docker load`."""
    tag, saved = f"bleepstore:{VERSION}{suffix}", build.tree.parent / "image.tar"
    labels = ("--build-arg", f"VERSION={VERSION}", "--build-arg", f"REVISION={build.commit}")
    # Every engine supports the host's network, including nested ones.
    run(build.docker, "build", "--network=host", "--target", target, "--tag", tag, *labels, ".", cwd=build.tree)
    processor = output_of(build.docker, "image", "inspect", "--format", "{{.Architecture}}", tag, cwd=build.tree)
    run(build.docker, "save", "--output", saved, tag, cwd=build.tree)
    archive = build.out / f"{NAME}-image{suffix}-{processor}.tar.gz"
    with saved.open("rb") as source, gzip.GzipFile(archive, "wb", compresslevel=6, mtime=0) as compressed:
        shutil.copyfileobj(source, compressed)


# The quickest come first, so that a mistake shows early.
PARTS: Final = {
    "wheel": Part(_wheel),
    "source": Part(_source),
    "chart": Part(_chart, ("helm",)),
    "sboms": Part(_sboms, ("go",)),
    "manual": Part(_manual),
    "platform-wheel": Part(_platform_wheel, ("go", "cc", "patch")),
    "image-slim": Part(partial(_image, "slim", "-slim"), ("docker",)),
    "image": Part(partial(_image, "server", ""), ("docker",)),
    "image-cluster": Part(partial(_image, "cluster", "-cluster"), ("docker",)),
}
