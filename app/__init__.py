"""Makes a checkout usable without installation: the package `bleepstore` is in this folder.

`python -m app` runs the command `bleepstore`, and importing `app.x` gives `bleepstore.x`. Wheels do not contain this
file.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))

from bleepstore.util import legacy_imports

legacy_imports.accept()
