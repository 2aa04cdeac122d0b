"""Load tests and benchmarks. Some of them sign requests with the server's own code, which they import from `app/`."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "app"))

# A benchmark also runs without its folder's name: `python -m loadtests.erasure` is `loadtests.storage.erasure`.
__path__ += [str(Path(__file__).with_name(folder)) for folder in ("clusters", "features", "metadata", "storage")]
