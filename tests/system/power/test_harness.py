"""The cuts really lose what was not synced, and the gate really stops a program between two steps."""

from __future__ import annotations

import subprocess
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from tests.support.components import require
from tests.support.waiting import wait_until
from tests.system.power.disks import FILE_SYSTEMS, Kept, PoweredDisk
from tests.system.power.gate import Call, Gate


@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
@pytest.mark.parametrize("kept", Kept)
def test_a_cut_keeps_only_what_was_synced(tmp_path: Path, file_system: str, kept: Kept) -> None:
    disk, content = PoweredDisk(tmp_path / "disk", file_system), Random(0).randbytes(1 << 20)
    try:
        (disk.path / "synced").write_bytes(content)
        subprocess.run(["sync", disk.path / "synced", disk.path], check=True)
        (disk.path / "unsynced").write_bytes(content)
        disk.cut(kept, Random(0))
        assert (disk.path / "synced").read_bytes() == content
        if kept is not Kept.NOTHING:
            assert (disk.path / "unsynced").exists()
        if kept is not Kept.SOME_PAGES:
            assert all(each.read_bytes() != content for each in disk.path.glob("unsynced"))
    finally:
        disk.remove()


def test_a_held_call_has_not_happened(tmp_path: Path) -> None:
    with closing(Gate(tmp_path)) as gate:
        gate.stop_at(lambda call: call.action == "remove")
        script = "touch first && mv first second-17 && exec rm second-17"
        with gate.submit(lambda: subprocess.Popen(["sh", "-c", script], cwd=tmp_path)).result() as process:
            wait_until(lambda: gate.held, "the removal")
            process.kill()
    assert gate.held == [Call("bleepstore", "remove", "second-17")]
    assert gate.held[0].shape == "bleepstore: remove second-#"
    assert [each.name for each in tmp_path.iterdir()] == ["second-17"]


@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
def test_a_file_system_that_another_namespace_holds_writes_nothing_after_its_cut(
    tmp_path: Path, file_system: str
) -> None:
    disk = PoweredDisk(tmp_path / "disk", file_system)
    holding = [require("unshare"), "--mount", "sh", "-c", 'echo; read _; exec sync "$0"', disk.device]
    try:
        with subprocess.Popen(holding, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            holder.stdout.readline()
            for content in (b"old", b"newer"):
                (disk.path / "file").write_bytes(content)
                subprocess.run(["sync", disk.path / "file"], check=True)
                disk.cut(Kept.NAMES, Random(0))
        disk.cut(Kept.NOTHING, Random(0))
        assert (disk.path / "file").read_bytes() == b"newer"
    finally:
        disk.remove()
