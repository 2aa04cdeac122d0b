"""Tests the space that `mc stat` and `mc admin info` show."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest

from tests.clients.tools.mc import mc_and_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

UNITS = {"MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40, "PiB": 1 << 50}


def assert_total(shown: str, size_bytes: float) -> None:
    """mc rounds to a whole number from 10 on, and to one decimal below that."""
    found = re.search(r"\(total: ([\d.]+) (\w+)\)", shown)
    assert found, shown
    assert float(found[1]) == pytest.approx(size_bytes / UNITS[found[2]], abs=0.06 if "." in found[1] else 0.6), shown


def test_stat_shows_a_buckets_usage_only_to_those_who_may_see_all_buckets(tmp_path: Path) -> None:
    with mc_and_server(tmp_path) as mc:

        def usage(key: str = "") -> str:
            shown = (mc.by(key, "secret-of-ann") if key else mc)("stat", "b/photos")
            return " ".join(shown.partition("Usage:")[2].split())

        mc("mb", "--with-versioning", "b/photos", "b/other")
        for bucket, key in (("photos", "a"), ("photos", "a"), ("photos", "b"), ("other", "c")):
            mc.server.client().put_object(Bucket=bucket, Key=key, Body=bytes(100))
        assert usage() == "Total size: 300 B Objects count: 2 Versions count: 3"
        mc("admin", "user", "add", "b", "ann", "secret-of-ann")
        mc("admin", "policy", "attach", "b", "readwrite", "--user", "ann")
        assert usage("ann") == "Total size: 0 B Objects count: 0 Versions count: 0", "as with MinIO"
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["admin:DataUsageInfo"]}]}
        (tmp_path / "usage.json").write_text(json.dumps(policy))
        mc("admin", "policy", "create", "b", "usage", "usage.json")
        mc("admin", "policy", "attach", "b", "usage", "--user", "ann")
        assert usage("ann") == usage()


def test_admin_info_shows_the_space_of_a_single_disk(tmp_path: Path) -> None:
    with mc_and_server(tmp_path) as mc:
        assert_total(mc("admin", "info", "b"), shutil.disk_usage(tmp_path).total)


def test_admin_info_shows_no_space_for_a_backend_without_a_disk(tmp_path: Path) -> None:
    with mc_and_server(tmp_path, "--storage.backend", "memory") as mc:
        assert "total:" not in mc("admin", "info", "b")


@pytest.mark.parametrize(("count", "data", "parity"), [(4, 2, 2), (6, 1, 2), (4, 1, 2), (12, 8, 2)])
def test_admin_info_shows_the_usable_space_of_several_disks(tmp_path: Path, count: int, data: int, parity: int) -> None:
    disks = [tmp_path / f"disk{number}" for number in range(count)]
    for disk in disks:
        disk.mkdir()
    settings = {"disks": ",".join(map(str, disks)), "data": data, "parity": parity}
    flags = [f"--storage.erasure.{name}={value}" for name, value in settings.items()]
    usable_bytes = shutil.disk_usage(tmp_path).total * count * data / (data + parity)
    with mc_and_server(tmp_path, "--storage.backend=erasure", *flags) as mc:
        assert_total(mc("admin", "info", "b"), usable_bytes)
        disks[0].rename(tmp_path / "unplugged")
        wait_until(lambda: f"{count - 1} drives online, 1 drive offline" in mc("admin", "info", "b"), "the loss")
        assert_total(mc("admin", "info", "b"), usable_bytes)
