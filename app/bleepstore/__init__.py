"""BleepStore: an S3-compatible object store. app/DESIGN.md maps the packages; docs/reference/python.md lists the public API.

PYTEST_DONT_REWRITE keeps pytest from warning if a program imports this package before it starts pytest.
"""

from bleepstore.bootstrap.app_factory import create_app, read_lifecycle_rules
from bleepstore.bootstrap.store_factory import (
    DEFAULT_REGION,
    build_store,
    check_master_keys,
    credentials,
    ensure_default_buckets,
    root,
)
from bleepstore.bootstrap.worker_hooks import Lifecycle
from bleepstore.version import __version__

__all__ = [
    "DEFAULT_REGION",
    "Lifecycle",
    "__version__",
    "build_store",
    "check_master_keys",
    "create_app",
    "credentials",
    "ensure_default_buckets",
    "read_lifecycle_rules",
    "root",
]
