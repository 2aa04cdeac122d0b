"""Volumes that a real MinIO has filled, and the sample volume, which needs no MinIO."""

from __future__ import annotations

import shutil
from functools import cache

import pytest

from tests.system.migration.volume import sample
from tests.system.migration.volume.lab import Minio, OnVolume, fill, view


@pytest.fixture(scope="session")
def filled(tmp_path_factory):
    """Return a function that gives a stopped MinIO with a volume of its own, and what it served from that."""

    @cache
    def original(release, drives):
        with Minio(tmp_path_factory.mktemp("filled") / "volume", release=release, drives=drives).running() as minio:
            fill(minio)
            return minio.data_dir, view(minio)

    def copy(release="2025", drives=1):
        volume, served = original(release, drives)
        own = shutil.copytree(volume, tmp_path_factory.mktemp("copy") / "volume")
        return Minio(own, release=release, drives=drives), served

    return copy


@pytest.fixture
def ours(tmp_path):
    """A BleepStore that has not been started, on the sample volume."""
    server = OnVolume(sample.unpack(tmp_path / "volume"), environ={})
    yield server
    server.kill9()
