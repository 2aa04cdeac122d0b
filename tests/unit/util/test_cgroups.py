"""The limits of control groups, as cgroups v1 and v2 show them on a host and in a container."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.server.worker_count import resolve_workers
from bleepstore.util import cgroups

MIB = 1 << 20
V1 = "5:cpu,cpuacct:/a/b c\n4:memory:/a/b c\n1:name=systemd:/other\n0::/\n"
V1_UNLIMITED = "9223372036854771712"


def tree(root: Path, own_groups: str, files: dict[str, object]) -> tuple[Path, Path]:
    for name, text in (files | {"own": own_groups}).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    return root, root / "own"


@pytest.mark.parametrize(
    ("own_groups", "files", "limit_bytes"),
    [
        ("0::/", {"memory.max": 300}, 300),
        ("0::/host/path", {"memory.max": 300}, 300),
        ("", {"memory.max": 300}, 300),
        ("0::/a/b", {"a/memory.max": 300, "a/b/memory.max": "max", "other/memory.max": 1}, 300),
        ("0::/a/b", {"a/memory.max": 300, "a/b/memory.max": 200, "a/b/c/memory.max": 1}, 200),
        ("0::/ä:b", {"ä:b/memory.max": 300}, 300),
        ("0::/", {"memory.max": "max", "memory.high": "max"}, None),
        ("0::/", {"memory.max": "max", "memory.high": 300}, 300),
        ("0::/", {"memory.max": 300, "memory.high": 200}, 200),
        ("0::/", {"memory.max": 200, "memory.high": 300}, 200),
        ("0::/a/b", {"a/memory.high": 200, "a/b/memory.high": "max", "a/b/memory.max": 300}, 200),
        ("0::/a/b", {"a/b/memory.high": 300, "a/b/c/memory.high": 1, "other/memory.high": 1}, 300),
        (V1, {"memory/memory.limit_in_bytes": 300}, 300),
        (V1, {"memory/a/memory.limit_in_bytes": 300, "memory/a/b c/memory.limit_in_bytes": V1_UNLIMITED}, 300),
        (V1, {"memory/a/b c/memory.limit_in_bytes": 200, "memory/other/memory.limit_in_bytes": 1}, 200),
        (V1, {"memory/memory.limit_in_bytes": V1_UNLIMITED}, None),
    ],
)
def test_the_memory_is_the_lowest_limit(tmp_path: Path, own_groups: str, files: dict, limit_bytes: int | None) -> None:
    machine_bytes = cgroups.memory_bytes(tmp_path, tmp_path / "absent")
    assert cgroups.memory_bytes(*tree(tmp_path, own_groups, files)) == (limit_bytes or machine_bytes)


@pytest.mark.parametrize(
    ("own_groups", "files", "cpus"),
    [
        ("0::/a/b", {"a/cpu.max": "150000 100000", "a/b/cpu.max": "max 100000"}, 2),
        ("0::/a/b", {"a/cpu.max": "400000 100000", "a/b/cpu.max": "300000 100000"}, 3),
        (V1, {"cpu,cpuacct/a/cpu.cfs_quota_us": 50_000, "cpu,cpuacct/a/cpu.cfs_period_us": 100_000}, 1),
        (V1, {"cpu/a/cpu.cfs_quota_us": -1, "cpu/a/cpu.cfs_period_us": 100_000}, None),
    ],
)
def test_the_cpu_quota_is_the_lowest_one(tmp_path: Path, own_groups: str, files: dict, cpus: int | None) -> None:
    assert cgroups.cpu_quota(*tree(tmp_path, own_groups, files)) == cpus


@pytest.mark.parametrize("file", ["a/memory.max", "a/memory.high", "memory.high"])
@pytest.mark.parametrize(("memory_mib", "workers"), [(64, 1), (511, 1), (512, 2), (1_024, 4)])
def test_the_memory_limits_only_the_automatic_number_of_workers(
    tmp_path: Path, file: str, memory_mib: int, workers: int
) -> None:
    paths = tree(tmp_path, "0::/a", {file: memory_mib * MIB})
    assert resolve_workers("auto", 64, *paths, shared=True) == workers
    assert resolve_workers(6, 64, *paths, shared=True) == 6
