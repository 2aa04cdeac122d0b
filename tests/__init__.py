"""The test suite. The tests, and the programs that they start, import the package from this checkout."""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).parents[1]

sys.path.insert(0, str(ROOT / "app"))
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (str(ROOT / "app"), os.environ.get("PYTHONPATH"))))
