"""Which package may import which, and which third-party packages an embedded server may load.

A package may import those in earlier rows of `LAYERS`, and never its siblings. The tests read every import statement,
including those inside functions and under TYPE_CHECKING, because an import for a type is a dependency too.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from functools import cache
from graphlib import CycleError, TopologicalSorter

import pytest

from tests import ROOT
from tests.unit.project.source import APP, assert_none, imports, module_name, modules, relative

LAYERS = (
    ("util", "version"),
    ("domain",),
    ("config", "runtime"),
    ("observe", "metadata", "storage", "keys", "auth"),
    ("admin_client", "managed_rqlite", "s3_client"),
    ("registry", "core"),
    ("backup", "events", "healing", "origins", "replication", "select"),
    ("jobs", "migration", "tiering"),
    ("cluster",),
    ("s3",),
    ("history", "iceberg", "watching"),
    ("iam", "admin", "grpc_api"),
    ("console",),
    ("bootstrap",),
    ("server", "bleepstore"),
    ("minio",),
    ("cli",),
    ("__main__", "testing"),
)
LEVELS = {name: level for level, names in enumerate(LAYERS) for name in names}

# Outside `cli`, only these programs may name it, because they run a command.
ENTRY_POINTS = {"app/bleepstore/__main__.py", "loadtests/soak_server.py"}
NAMES_CLI = re.compile(r"bleepstore\.cli\b|from bleepstore import [^\n]*\bcli\b")
FLASK_USERS = {"observe/endpoints.py", "bootstrap/app_factory.py"}
FORM_READERS = {"s3/parsing/form.py"}  # uses Werkzeug's parser of header options, which is independent of requests
FLASK_USERS_IN = ("s3/flask_app/", "admin/", "console/")
GEVENT_USERS = {"runtime/gevent_hub.py", "runtime/greenlet_pool.py"}
GEVENT_USERS_IN = ("server/",)
FORBIDDEN_IN_SERVER = {"click", "rich", "pydantic", "boto3", "botocore", "requests", "google", "azure", "msgspec"}
VENDOR_ADAPTERS_IN = (
    "config/values/gcp_accounts.py",
    "events/targets/aws.py",
    "grpc_api/",
    "testing/server.py",
    "observe/traces.py",
    "storage/",
    "metadata/",
    "keys/",
)
CORE_AND_FEATURES = ("core/", "backup/", "events/", "jobs/", "replication/", "select/")
# A repository reuses a backend's client or its directories, whichever backend the store itself has.
BACKEND_REUSERS = {"backup/repositories/s3.py", "backup/scratch.py"}
STORES = ("bleepstore.metadata", "bleepstore.storage")
DOMAIN_EXCEPTIONS = {"domain/digests.py": {"awscrt", "isal"}}


def assert_no_import(is_wrong: Callable[[str, str], bool]) -> None:
    """Fail with every import that breaks a rule. `is_wrong` receives the importing file and the imported name."""
    files = {relative(path): imports(path) for path in modules()}
    assert_none(f"{file} imports {name}" for file, names in files.items() for name in names if is_wrong(file, name))


def test_there_are_no_import_cycles() -> None:
    """Modules in an import cycle cannot be understood or tested separately. Imports for types count too."""
    names = {module_name(path): path for path in modules()}
    known = {
        name: {used for each in imports(path) for used in (each, each.rpartition(".")[0]) if used in names} - {name}
        for name, path in names.items()
    }
    for used in known.values():
        # `from package import module` needs the module, not what the package itself imports.
        used -= {each for each in used if any(other.rpartition(".")[0] == each for other in used)}
    try:
        TopologicalSorter(known).prepare()
    except CycleError as error:
        pytest.fail(" -> ".join(error.args[1]))


@cache
def layer_of(name: str) -> str:
    """Return the layer that a dotted name in the package belongs to."""
    parts = name.split(".")
    return (
        parts[1]
        if len(parts) > 1 and ((APP / parts[1]).is_dir() or (APP / f"{parts[1]}.py").is_file())
        else "bleepstore"
    )


def layer_of_file(file: str) -> str:
    first = file.partition("/")[0].removesuffix(".py")
    return "bleepstore" if first == "__init__" else first


def package_of(name: str) -> str:
    return name.partition(".")[0]


def may_import(user: str, used: str) -> bool:
    return user == used or LEVELS[used] < LEVELS[user]


def test_every_module_has_a_layer() -> None:
    assert {layer_of_file(relative(path)) for path in modules()} <= set(LEVELS)


def test_modules_import_only_from_lower_layers() -> None:
    assert_no_import(
        lambda file, name: package_of(name) == "bleepstore" and not may_import(layer_of_file(file), layer_of(name))
    )


def test_only_entry_points_name_the_command_line() -> None:
    """This searches the text, because a string can import a module too: in `LazyModule`, or after `python -m`."""
    paths = (*modules(), *(APP / "container").iterdir(), *(ROOT / "loadtests").rglob("*.py"))
    outside = (path for path in paths if path.is_file() and not path.is_relative_to(APP / "cli"))
    assert {path.relative_to(ROOT).as_posix() for path in outside if NAMES_CLI.search(path.read_text())} == ENTRY_POINTS


def test_the_domain_is_pure_standard_library() -> None:
    allowed = sys.stdlib_module_names | {"bleepstore"}
    assert_no_import(
        lambda file, name: (
            file.startswith("domain/") and package_of(name) not in allowed | DOMAIN_EXCEPTIONS.get(file, set())
        )
    )


@pytest.mark.parametrize(
    ("packages", "files", "folders"),
    [
        ({"flask", "werkzeug"}, FLASK_USERS | FORM_READERS, FLASK_USERS_IN),
        ({"gevent", "greenlet"}, GEVENT_USERS, GEVENT_USERS_IN),
        ({"gunicorn"}, set(), ("server/",)),
        (FORBIDDEN_IN_SERVER, set(), VENDOR_ADAPTERS_IN),
    ],
    ids=["flask", "gevent", "gunicorn", "heavy"],
)
def test_frameworks_are_imported_only_by_the_permitted_modules(
    packages: set[str], files: set[str], folders: tuple[str, ...]
) -> None:
    assert_no_import(
        lambda file, name: package_of(name) in packages and file not in files and not file.startswith(folders)
    )


def test_core_imports_the_interfaces_but_no_engine_or_backend() -> None:
    allowed = (
        "bleepstore.metadata.base",
        "bleepstore.metadata.features",
        "bleepstore.metadata.properties",
        "bleepstore.metadata.system_property",
        "bleepstore.storage.base",
        "bleepstore.storage.buffers",
    )
    assert_no_import(
        lambda file, name: (
            file.startswith(CORE_AND_FEATURES)
            and name.startswith("bleepstore.metadata" if file in BACKEND_REUSERS else STORES)
            and not name.startswith(allowed)
        )
    )


def test_the_s3_layer_imports_neither_metadata_nor_storage() -> None:
    assert_no_import(lambda file, name: file.startswith("s3/") and name.startswith(STORES))


def test_the_layer_rule_rejects_upward_and_sibling_imports() -> None:
    assert not may_import("domain", "core")
    assert not may_import("storage", "metadata")
    assert not may_import("core", "s3")
    assert not may_import("s3", "server")
    assert may_import("core", "storage")
