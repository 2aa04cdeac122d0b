"""BleepStore: an S3-compatible object store. app/DESIGN.md maps the packages; docs/reference/python.md lists the public API.

PYTEST_DONT_REWRITE keeps pytest from warning if a program imports this package before it starts pytest.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from bleepstore.version import __version__

if TYPE_CHECKING:
    from bleepstore.bootstrap.app_factory import create_app, read_lifecycle_rules
    from bleepstore.bootstrap.store_factory import build_store
    from bleepstore.bootstrap.worker_hooks import Lifecycle
else:

    def __getattr__(name: str) -> object:
        """Import the server's code on first use, because every command and the pytest plugin import this package."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module("bleepstore.bootstrap.app_factory"), name)


__all__ = ["Lifecycle", "__version__", "build_store", "create_app", "read_lifecycle_rules"]
