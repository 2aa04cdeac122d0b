"""Keeps `import app` and `python -m app` working in a checkout. `app` was the name of `bleepstore` in earlier releases.

Python prefers this module to the directory of the same name, which is only the source root.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent / "app"))

from bleepstore.util import legacy_imports

legacy_imports.accept_former_name()

if __name__ == "__main__":
    from bleepstore.cli import main

    legacy_imports.warn(stacklevel=1)
    sys.exit(main())
