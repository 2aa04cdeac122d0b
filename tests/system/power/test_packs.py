"""Packed fragments on real file systems: through power cuts, and on a disk that is completely full."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from random import Random

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import COPY
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX
from bleepstore.storage.erasure.disks import directory
from bleepstore.storage.erasure.disks.local import LocalDisk
from tests import ROOT
from tests.support.pools import put_fragment
from tests.support.waiting import eventually
from tests.system.power.disks import FILE_SYSTEMS, Kept, PoweredDisk

CUTS = 9
# Four threads store, replace and delete fragments. Each says "+" after a commit, and "-" before a deletion. No sync
# follows the very last link.
WRITER = """
import os, sys, threading
from random import Random
from bleepstore.storage.erasure.code import COPY
from bleepstore.storage.erasure.disks import packs
from bleepstore.storage.erasure.disks.local import LocalDisk
packs.PACK_BYTES = 4 << 20
disk = LocalDisk(sys.argv[1], sys.argv[2], reserve_bytes=0)
def put(ref):
    content = Random(ref).randbytes(int(ref[-4:], 16))
    writer = disk.create(ref, COPY, 0, len(content))
    writer.write(content)
    writer.finish(len(content))
    writer.commit()
    os.write(1, f"+ {ref}\\n".encode())
def work(dice):
    refs = [f"4{dice.getrandbits(2)}{dice.getrandbits(120):030x}" for _ in range(30)]
    for ref in dice.choices(refs, k=50):
        if dice.random() < 0.2:
            os.write(1, f"- {ref}\\n".encode())
            disk.delete(ref)
        else:
            put(ref)
threads = [threading.Thread(target=work, args=(Random(f"{sys.argv[3]} {each}"),)) for each in range(4)]
for step in (threading.Thread.start, threading.Thread.join):
    for thread in threads:
        step(thread)
put(f"40{int(sys.argv[3]):030x}")
"""


@pytest.fixture(params=FILE_SYSTEMS)
def powered(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[PoweredDisk]:
    disk = PoweredDisk(tmp_path / "disk", request.param)
    yield disk
    disk.remove()


def test_every_committed_fragment_returns_although_cuts_lose_links(powered: PoweredDisk) -> None:
    root, dice, committed, lost_links = str(powered.path), Random(1), set(), 0
    disk_id = directory.prepare(root)
    for number in range(CUTS):
        command = [sys.executable, "-c", WRITER, root, disk_id, str(number)]
        with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as writer:
            lines = [writer.stdout.readline() for _ in range(dice.randrange(20, 200))]
            if is_interrupted := number % 2:
                writer.send_signal(signal.SIGKILL)
            lines += writer.stdout.readlines()
        for sign, ref in map(str.split, lines):
            (committed.add if sign == "+" else committed.discard)(BlobRef(ref))
        powered.cut(dice.choice(list(Kept)) if is_interrupted else Kept.NOTHING, dice)
        lost_links += len(committed - {path.name for path in powered.path.glob("fragments/copies/*/*/*")})
        with closing(LocalDisk(root, disk_id)) as disk:
            for ref in sorted(committed):
                assert disk.read(ref, COPY, 0, READ_BLOCKS_MAX)[1] == Random(ref).randbytes(int(ref[-4:], 16))
    assert lost_links, "no cut has tested the recovery"


def test_a_full_disk_refuses_fragments_and_deletes_its_way_out(powered: PoweredDisk) -> None:
    root, content, refs = str(powered.path), Random(1).randbytes(100_000), []
    with closing(LocalDisk(root, directory.prepare(root), reserve_bytes=0)) as disk:
        with (powered.path / "ballast").open("wb") as ballast:
            os.posix_fallocate(ballast.fileno(), 0, shutil.disk_usage(root).free - (20 << 20))
        with suppress(SlowDown):
            while True:
                put_fragment(disk, ref := BlobRef(f"4f{len(refs):030x}"), content)
                refs.append(ref)
        with suppress(OSError), (powered.path / "rest").open("wb", buffering=0) as rest:
            while rest.write(bytes(4_096)):
                pass
        for ref in refs[::2]:
            disk.delete(ref)
        assert [each.ref for each in disk.fragments(0x4F)] == refs[1::2]
        assert all(disk.read(ref, COPY, 0, READ_BLOCKS_MAX)[1] == content for ref in refs[1::2])
        for ref in refs:
            disk.delete(ref)
    assert len(refs) > 100
    assert eventually(lambda: not disk.fragments(0x4F) and not list(powered.path.glob("fragments/packs/*/*")))
