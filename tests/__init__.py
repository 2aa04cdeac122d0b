"""The test suite. The tests, and the programs that they start, import the package from this checkout."""

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from pathlib import Path

ROOT = Path(__file__).parents[1]

sys.path.insert(0, str(ROOT / "app"))
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (str(ROOT / "app"), os.environ.get("PYTHONPATH"))))


class _MovedToSupport:
    """Keeps old import paths such as `tests.fault_proxy` working, because plug-ins' contract tests use them."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        package, _, module = name.partition(".")
        if package != __name__ or not (ROOT / "tests" / "support" / f"{module}.py").is_file():
            return None
        from bleepstore.util.legacy_imports import AliasFinder

        return AliasFinder(lambda _: import_module(f"{__name__}.support.{module}")).find_spec(name, None)


sys.meta_path.append(_MovedToSupport())
