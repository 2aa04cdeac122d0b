"""Builds the files of a release. `make dist` runs this package, and CONTRIBUTING.md describes it."""

import runpy
from pathlib import Path

ROOT = Path(__file__).parents[1]
VERSION: str = runpy.run_path(str(ROOT / "app/bleepstore/version.py"))["__version__"]
