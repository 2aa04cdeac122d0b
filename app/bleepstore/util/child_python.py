"""Runs one of this package's modules in a new interpreter."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping
from typing import Any


def start_module(name: str, *arguments: str, environ: Mapping[str, str], **options: Any) -> subprocess.Popen[bytes]:
    """Start `python -m name` with this process's import path, which gunicorn.conf.py may have extended."""
    environ = {**environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    return subprocess.Popen([sys.executable, "-P", "-m", name, *arguments], env=environ, **options)
