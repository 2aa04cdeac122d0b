"""Gives each node a block device of its own, whose file system a test can freeze. This requires root."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from tests.support.cluster import Cluster, RunningNode
from tests.support.components import require, require_root
from tests.support.disks import unmount

IMAGE_BYTES = 2 << 30  # the file is sparse


@contextmanager
def running_on_own_disks(cluster: Cluster) -> Iterator[Cluster]:
    require_root()
    with ExitStack() as mounted:
        for node in cluster.nodes:
            node.directory.mkdir(parents=True)
            with open(image := cluster.folder / f"{node.name}.img", "wb") as file:
                file.truncate(IMAGE_BYTES)
            subprocess.run(["mkfs.ext4", "-q", "-E", "lazy_journal_init", image], check=True)
            command = [require("mount"), "-o", "loop,noinit_itable", str(image), str(node.directory)]
            if subprocess.run(command, check=False).returncode:
                pytest.skip("component missing: loop devices. Get it by: run where mount(2) is allowed")
            mounted.callback(unmount, node.directory)
        with cluster.running():
            yield cluster


@contextmanager
def frozen_disk(node: RunningNode) -> Iterator[None]:
    """Make every write to a node's directory wait in the kernel until the block ends."""
    assert node.directory.is_mount(), "only a file system of the test may be frozen"
    subprocess.run(["fsfreeze", "--freeze", node.directory], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", node.directory], check=True)
