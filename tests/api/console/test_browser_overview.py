"""The overview of stores in trouble, and of their backups. `bleepstore admin status` must give the same verdict."""

from __future__ import annotations

import re

import pytest

from tests.api.console.site import ROOT, ConsoleServer, settings
from tests.support.cluster import Cluster
from tests.support.commands import command, start_command
from tests.support.disks import mount_tmpfs, unmount
from tests.support.one_machine import Machine
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

DISK_BYTES = 1 << 30  # in memory, but only what is written takes any


@pytest.fixture
def disk(tmp_path):
    """A file system of its own, so that the verdict does not depend on how full this machine is."""
    (path := tmp_path / "disk").mkdir()
    mount_tmpfs(path, str(DISK_BYTES))
    yield path
    unmount(path)


def overview(new_tab, server):
    return new_tab(ConsoleServer(server).url).log_in(ROOT, "/overview")


def wait_for(tab, server, verdict, *texts):
    """Wait until the overview has a verdict and these texts. Return its text, and that of the command."""

    def page():
        tab.page.reload()
        text = tab.page.inner_text("main")
        badges = tab.page.locator(".heading .badge").all_inner_texts()
        return badges == [verdict] and all(each in text for each in texts) and text

    def printed():
        with start_command(server, "admin", "status") as process:  # it may fail during an election
            out = process.stdout.read()
        return re.match(f"status +{'ok' if verdict == 'Healthy' else verdict.lower()}\n", out) and out

    return wait_until(page, f"{verdict} with {texts}"), wait_until(printed, f"the command to say {verdict}")


def test_failing_backups_and_those_by_hand(start_server, disk, tmp_path, new_tab):
    repository = tmp_path / "unmounted"
    repository.write_bytes(b"")  # a file, so that no backup can succeed
    flags = {"BLEEPSTORE_BACKUP_REPOSITORY": str(repository), "BLEEPSTORE_BACKUP_EVERY_S": "3600"}
    server = start_server(data_dir=disk / "data", environ=settings(tmp_path) | flags)
    tab = overview(new_tab, server)
    _, out = wait_for(tab, server, "Degraded", "The last scheduled backup failed", "None is recorded.")
    assert "The last scheduled backup failed" in out

    command(server, "backup", "relative", "--metadata-only")
    _, out = wait_for(tab, server, "Degraded", f"To {disk / 'relative'}", "Metadata only")
    assert f"metadata alone to {disk / 'relative'}" in out

    repository.unlink()
    command(server, "backup", repository)
    page, out = wait_for(tab, server, "Healthy")
    assert (page.count(str(repository)), out.count(str(repository)), "failed" in page) == (2, 2, False)


def test_nearly_full_disk(start_server, disk, tmp_path, new_tab):
    reserve = {"BLEEPSTORE_STORAGE_RESERVE_BYTES": str(DISK_BYTES - (128 << 20))}
    server = start_server(data_dir=disk / "data", environ=settings(tmp_path) | reserve)
    tab = overview(new_tab, server)
    wait_for(tab, server, "Healthy")
    (disk / "ballast").write_bytes(bytes(96 << 20))
    _, out = wait_for(tab, server, "Degraded", "Little or no disk space is left")
    assert "Little or no disk space is left" in out
    ConsoleServer(server).bucket({"still accepted": bytes(1 << 20)})
    (disk / "more").write_bytes(bytes(40 << 20))
    page, _ = wait_for(tab, server, "Failing")
    assert page.count("free of 1.00 GiB") == 2


def test_several_disks(disk, tmp_path, new_tab):
    machine = Machine(disk / "data", environ=settings(tmp_path))
    try:
        machine.start().store_sample()
        tab = overview(new_tab, machine)
        page, _ = wait_for(tab, machine, "Healthy", "survives the loss of 1 more disk", *map(str, machine.disks))
        assert "Nodes" not in page
        machine.disks[3].rename(disk / "unmounted")
        machine.disks[3].mkdir()
        wait_for(tab, machine, "Degraded", "Missing", f"{machine.disks[3]} is missing")
        assert "Degraded" in tab.page.locator("p", has_text="Storage · erasure").inner_text()
        assert "Missing" in tab.page.locator("tr", has_text=str(machine.disks[3])).inner_text()
    finally:
        machine.kill9()


def test_cluster_that_loses_a_node(disk, tmp_path, new_tab):
    cluster = Cluster(disk)
    for node in cluster.nodes:
        node.environ = {**node.environ, **settings(tmp_path)}
    with cluster.running():
        lost, _, asked = cluster.nodes
        asked.store_sample()
        tab = overview(new_tab, asked)
        page, _ = wait_for(tab, asked, "Healthy", "Any one node can be stopped now.")
        assert (page.count("Serving"), page.count("Leader")) == (3, 1)
        lost.kill9()
        page, _ = wait_for(
            tab, asked, "Degraded", "Down", "Missing", "The cluster is degraded", "may interrupt service"
        )
        assert "can be stopped" not in page
