"""A small volume that MinIO has written, and what MinIO served from it, for tests that need no MinIO.

`python -m tests.system.migration.volume.sample` writes both files again.
"""

from __future__ import annotations

import json
import shutil
import tarfile
import tempfile
from functools import cache
from pathlib import Path

from tests.system.migration.volume.lab import Minio, fill, view

ARCHIVE = Path(__file__).with_name("sample.tar.gz")
VIEW = Path(__file__).with_name("sample.json")


@cache
def sample_files() -> dict[str, bytes]:
    with tarfile.open(ARCHIVE) as archive:
        return {each.name: archive.extractfile(each).read() for each in archive}


def unpack(volume: Path) -> Path:
    for name, content in sample_files().items():
        (volume / name).parent.mkdir(parents=True, exist_ok=True)
        (volume / name).write_bytes(content)
    (volume / ".minio.sys/tmp").mkdir()
    return volume


def served():
    return json.loads(VIEW.read_text())


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        volume = Path(folder, "volume")
        with Minio(volume).running() as minio:
            fill(minio, is_small=True)
            VIEW.write_text(json.dumps(view(minio), separators=(",", ":")) + "\n")
        for name in ("tmp", "pool.bin"):  # the latter has the path of the drive
            shutil.rmtree(volume / ".minio.sys" / name)
        with tarfile.open(ARCHIVE, "w:gz") as archive:
            for path in sorted(each for each in volume.rglob("*") if each.is_file()):
                archive.add(path, str(path.relative_to(volume)))


if __name__ == "__main__":
    main()
