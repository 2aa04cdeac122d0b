"""Compiles schemas/object_store.proto into the package: python -m tests.system.server.grpc_api.stubs."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests import ROOT

PACKAGE = "bleepstore/grpc_api/v1"


def generate(source_root: Path) -> list[Path]:
    """Write the generated files below `source_root`, and return their paths."""
    outputs = [f"--{kind}_out={source_root}" for kind in ("python", "pyi", "grpc_python")]
    command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{PACKAGE}=schemas", *outputs]
    subprocess.run([*command, "schemas/object_store.proto"], cwd=ROOT, check=True)
    return sorted((source_root / PACKAGE).glob("object_store_pb2*"))


if __name__ == "__main__":
    generate(ROOT / "app")
