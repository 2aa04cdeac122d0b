"""Ten applications go through their life cycles, each with TLS and a user who may do only what it needs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from loadtests import applications
from loadtests.support import peers
from loadtests.support.setups import Setup
from tests.clients.applications import bun, hadoop, java, java_sdk, litestream, minio_java, s5cmd
from tests.clients.applications.workspace import Application, Grant, prepared
from tests.support.components import require
from tests.support.namespaces import own_network
from tests.support.origins import files_in

APPLICATIONS = [*applications.JOBS.values(), *(each.APPLICATION for each in (bun, java_sdk, litestream, minio_java))]


@pytest.fixture
def server(tmp_path: Path) -> Iterator[peers.Server]:
    """A server with TLS and a master key. It and the applications are in a network that has only loopback."""
    with own_network(), peers.bleepstore(tmp_path, workers="2", setup=Setup(tls=True, sse=True)) as running:
        yield running


@pytest.mark.parametrize("application", APPLICATIONS, ids=lambda each: each.name)
def test_life_cycle(application: Application, server: peers.Server) -> None:
    with prepared(application, server) as work:
        application.life_cycle(work)


def test_litestream_works_on_a_gateway_and_restores_from_its_files(tmp_path: Path) -> None:
    (root := tmp_path / "root").mkdir()
    with (
        own_network(),
        peers.bleepstore(tmp_path, ("--gateway", str(root)), workers="2", setup=Setup(tls=True)) as gateway,
        prepared(litestream.APPLICATION, gateway) as work,
    ):
        litestream.life_cycle(work)
        assert set(files_in(root / work.bucket)) == work.keys()
        litestream.restore_from_files(work, root / work.bucket)


def test_bun_works_with_its_default_region(server: peers.Server) -> None:
    """Without a region, Bun signs for the region `auto`."""
    with prepared(bun.APPLICATION, server) as work:
        del work.environ["AWS_REGION"]
        bun.life_cycle(work)


def test_hadoops_multipart_uploader_keeps_its_contract(server: peers.Server) -> None:
    with prepared(hadoop.APPLICATION, server) as work:
        java.run_tests(work, "Uploader")


def test_s5cmd_moves_names_with_spaces_and_plus_signs(server: peers.Server) -> None:
    """s5cmd writes a space as `+` in the source of a copy."""
    names = {"a b", "ü/c++ 100%&=(x)~.txt"}
    with prepared(s5cmd.APPLICATION, server) as work:
        for name in names:
            work.write(f"odd/{name}", name)
        s5cmd.run(work, "cp", "odd/*", f"s3://{work.bucket}/before/")
        s5cmd.run(work, "mv", f"s3://{work.bucket}/before/*", f"s3://{work.bucket}/after/")
        assert work.keys() == {f"after/{name}" for name in names}
        s5cmd.run(work, "cp", f"s3://{work.bucket}/after/*", "moved/")
        assert work.files("moved") == work.files("odd")


def test_an_application_can_do_only_what_it_is_granted(server: peers.Server) -> None:
    read_only = replace(bun.APPLICATION, grants=[Grant("GetObject", "*")])
    with prepared(read_only, server) as work, pytest.raises(AssertionError, match="AccessDenied"):
        bun.life_cycle(work)


def test_the_benchmark_measures_a_job_on_both_servers(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for component in ("minio", "ip"):
        require(component)
    with own_network():  # skips the test without root
        status = applications.main(["--rounds=1", "--jobs=registry", "--requests", f"--data-dir={tmp_path}"])
    printed, errors = capsys.readouterr()
    assert status == 0, errors
    assert "| geometric mean |" in printed
    assert "| bleepstore, registry: UploadPartCopy 200 |" in printed
    assert list(tmp_path.iterdir()) == []
