"""Load tests and benchmarks. Some of them sign requests with the server's own code, which they import from `app/`."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "app"))
