"""Builds a release, deletes its checkout, and installs from the files alone.

Of the images, only the smallest is saved. The others differ in their target, and the other modules here test them.
The manual is left out, because building the site has tests of its own.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from email import message_from_bytes
from pathlib import Path

import pytest
import yaml

from bleepstore.cluster.voters import build
from bleepstore.version import __version__
from release import locks
from tests import ROOT
from tests.packaging.image.conftest import BODY, containers_of, docker, put_and_get, wait_until_answered
from tests.support.components import WITH_GO, require, require_engine, require_helm, require_stock_rqlited
from tests.support.dist import committed_copy, git, make_dist
from tests.support.ports import free_port
from tests.support.servers import GUARD, RunningServer
from tests.support.waiting import LONG_PATIENCE_S, wait_until

pytestmark = pytest.mark.image

NAME = f"bleepstore-{__version__}"
PUBLISHED = "registry.example.com/owner/store"
PARTS = ("wheel", "source", "chart", "sboms", "platform-wheel", "image-slim")


@dataclass
class InstalledServer(RunningServer):
    """Runs the installed command with an empty PATH, so that it finds neither Go, rqlited nor its own environment."""

    venv: Path = Path()

    def command(self) -> list[str]:
        return [str(self.venv / "bin/bleepstore"), *super().command()[3:]]

    def environment(self) -> dict[str, str]:
        return super().environment() | {"PYTHONPATH": str(GUARD), "PATH": "/nonexistent", **self.environ}

    def check(self, **variables: str) -> str:
        """Return all that `bleepstore config check` prints."""
        command = [self.venv / "bin/bleepstore", "config", "check"]
        environ = self.environment() | variables
        done = subprocess.run(command, cwd=self.cwd, env=environ, capture_output=True, text=True)
        return done.stdout + done.stderr


@pytest.fixture(scope="module")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    checkout, files = committed_copy(tmp_path_factory.mktemp("checkout")), tmp_path_factory.mktemp("files") / "dist"
    path = [Path(require_helm(4)).parent, Path(require("go", how=WITH_GO)).parent, os.environ["PATH"]]
    done = make_dist(checkout, "--image", PUBLISHED, "--docker", require_engine(), *PARTS, path=path)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-2000:]
    (files.parent / "tracked").write_text(git("ls-files", "-z", cwd=checkout))
    shutil.move(checkout / "dist", files)
    shutil.rmtree(checkout)
    return files


@pytest.fixture(scope="module")
def venv(tmp_path_factory: pytest.TempPathFactory) -> Path:
    made = tmp_path_factory.mktemp("venv")
    subprocess.run([sys.executable, "-m", "venv", made], check=True)
    locked = [pin for pin in locks.pins((ROOT / "requirements/dev.lock").read_text()) if pin.applies]
    (made / "pins").write_text("\n".join(f"{pin.name}=={pin.version}" for pin in locked))
    return made


def install(venv: Path, requirement: str) -> None:
    """Replace BleepStore in the environment, which the tests share so that the dependencies are installed once."""
    environ = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    for words in (("uninstall", "--yes", "bleepstore"), ("install", "--no-compile", "-c", "pins", requirement)):
        subprocess.run([venv / "bin/pip", "--quiet", *words], cwd=venv, env=environ, check=True)


def one(dist: Path, pattern: str) -> Path:
    (found,) = dist.glob(pattern)
    return found


def on_four_disks(venv: Path, tmp_path: Path) -> InstalledServer:
    for number in range(1, 5):
        (tmp_path / f"disk{number}").mkdir()
    first, _, _ = (free_port() for _ in range(3))  # the voters take seven ports
    environ = {
        "BLEEPSTORE_STORAGE_BACKEND": "erasure",
        "BLEEPSTORE_STORAGE_ERASURE_DISKS": f"{tmp_path}/disk{{1...4}}",
        "BLEEPSTORE_METADATA_ENGINE": "raft",
        "BLEEPSTORE_CLUSTER_BIND_ADDR": f"127.0.0.1:{first}",
    }
    return InstalledServer(tmp_path / "data", environ=environ, cwd=tmp_path, venv=venv)


@contextlib.contextmanager
def client_of(server: InstalledServer) -> Iterator:
    def can_serve() -> bool:
        command = [server.venv / "bin/bleepstore", "healthcheck", "--port", str(server.port)]
        return subprocess.run(command, cwd=server.cwd, env=server.environment(), capture_output=True).returncode == 0

    try:
        server.start(wait=False).wait_until_ready(LONG_PATIENCE_S)
        wait_until(can_serve, "the server to be ready", LONG_PATIENCE_S)
        yield server.client()
        assert server.terminate() == 0
    finally:
        server.kill9()


def store_an_object(server: InstalledServer) -> None:
    with client_of(server) as s3:
        s3.create_bucket(Bucket="released")
        s3.put_object(Bucket="released", Key="k", Body=BODY)
        assert s3.get_object(Bucket="released", Key="k")["Body"].read() == BODY


def test_the_checksums_cover_every_file(dist: Path) -> None:
    checked = subprocess.check_output([require("sha256sum"), "--check", "--strict", "SHA256SUMS"], cwd=dist, text=True)
    assert checked.splitlines() == [f"{each.name}: OK" for each in sorted(dist.glob("bleepstore-*"))]


def test_the_platform_wheel_serves_four_disks_and_survives_the_loss_of_one(dist, venv, tmp_path) -> None:
    install(venv, f"{one(dist, '*linux*.whl')}[erasure]")
    server = on_four_disks(venv, tmp_path)
    store_an_object(server)
    shutil.rmtree(tmp_path / "disk1")
    with client_of(server) as s3:
        assert s3.get_object(Bucket="released", Key="k")["Body"].read() == BODY

    stock, warning = require_stock_rqlited(), "lacks BleepStore's patches"
    assert warning not in server.check(PATH=os.path.dirname(stock)), "the wheel's program comes before PATH"
    assert warning in server.check(BLEEPSTORE_CLUSTER_RQLITED=stock), "the setting comes before the wheel's program"


@pytest.mark.parametrize("file", [f"{NAME}-py3-none-any.whl", f"{NAME}.tar.gz"])
def test_the_other_packages_serve_one_disk_and_say_how_to_get_rqlited(dist, venv, tmp_path, file) -> None:
    install(venv, f"{dist / file}[erasure]")
    store_an_object(InstalledServer(tmp_path / "one", cwd=tmp_path, venv=venv))
    assert "platform wheel" in on_four_disks(venv, tmp_path).check()


def test_the_platform_wheel_has_a_true_tag_and_a_licence_for_each_module(dist: Path, tmp_path: Path) -> None:
    wheel = one(dist, "*linux*.whl")
    with zipfile.ZipFile(wheel) as archive:
        program = archive.extract("bleepstore/bin/rqlited", tmp_path)
        notices = message_from_bytes(archive.read(f"{NAME}.dist-info/METADATA")).get_all("License-File", [])
        assert all(archive.read(f"{NAME}.dist-info/licenses/{name}") for name in notices)
    needed = subprocess.check_output([require("readelf"), "--version-info", program], text=True).split()
    newest = max(int(word.split(".")[1]) for word in needed if word.startswith("GLIBC_2."))
    assert newest <= int(wheel.name.partition("manylinux_2_")[2].partition("_")[0])

    bill = json.loads((dist / f"{NAME}-platform-wheel.cdx.json").read_text())
    modules = {f"rqlited/{each['name']}@{each['version']}" for each in bill["components"]}
    assert f"rqlited/github.com/rqlite/rqlite/v8@v{build.RELEASE}" in modules
    assert modules <= {os.path.dirname(name) for name in notices}


def test_the_source_archive_has_every_file_of_the_commit(dist: Path) -> None:
    with tarfile.open(dist / f"{NAME}.tar.gz") as archive:
        names = {name.removeprefix(f"{NAME}/") for name in archive.getnames()}
    assert names == {"PKG-INFO", *(dist.parent / "tracked").read_text().split("\0")[:-1]}


def test_an_image_archive_loads_and_serves(dist: Path) -> None:
    tag = f"bleepstore:{__version__}-slim"
    docker("rmi", "--no-prune", tag)
    docker("load", "--input", str(one(dist, "*-image-slim-*.tar.gz")), timeout_s=LONG_PATIENCE_S)
    try:
        with containers_of(tag) as run:
            container = run()
            wait_until_answered(container)
            put_and_get(container)
            assert container.inspect('{{index .Config.Labels "org.opencontainers.image.version"}}') == __version__
    finally:
        docker("rmi", "--no-prune", tag)


@pytest.mark.parametrize("major", [3, 4])
def test_the_packaged_chart_uses_the_published_images_unless_others_are_named(dist: Path, major: int) -> None:
    def image_with(values: str) -> str:
        command = [helm, "template", "s3", chart, "--kube-version", "1.31.0", "--set", values]
        objects = yaml.safe_load_all(subprocess.check_output(command, text=True))
        (workload,) = [each for each in objects if each and each["kind"] == "StatefulSet"]
        return str(workload["spec"]["template"]["spec"]["containers"][0]["image"])

    helm, chart = require_helm(major), dist / f"{NAME}.tgz"
    subprocess.run([helm, "lint", "--strict", chart], check=True)
    assert image_with("mode=embedded") == f"{PUBLISHED}:{__version__}"
    assert image_with("mode=cluster,replicas=3") == f"{PUBLISHED}:{__version__}-cluster"
    assert image_with("image.repository=own.example.com/s3") == f"own.example.com/s3:{__version__}"
    for value in ("image.registry", "global.imageRegistry"):
        assert image_with(f"{value}=own.example.com") == f"own.example.com/bleepstore:{__version__}"
