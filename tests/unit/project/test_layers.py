"""Which package may import which, and which third-party packages an embedded server may load.

    util <- domain <- config, runtime <- observe, metadata, storage, keys, auth <- managed_rqlite
         <- registry, core <- healing, tiering <- cluster <- s3, cli <- iam, admin, grpc_api <- console <- bootstrap <- server

A package may import those to its left, and never its siblings. The tests read every import statement, including those
inside functions and under TYPE_CHECKING, because an import for a type is a dependency too.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

from tests import ROOT

APP = ROOT / "app/bleepstore"

LAYERS = (
    ("util", "version"),
    ("domain",),
    ("config", "runtime"),
    ("observe", "metadata", "storage", "keys", "auth"),
    ("managed_rqlite",),
    ("registry", "core"),
    ("events", "healing", "replication", "select"),
    ("jobs",),
    ("backup",),
    ("tiering",),
    ("cluster",),
    ("s3", "cli"),
    ("iam", "admin", "grpc_api"),
    ("console",),
    ("bootstrap",),
    ("server", "bleepstore"),
    ("__main__", "testing"),
)
LEVELS = {name: level for level, names in enumerate(LAYERS) for name in names}

# Permitted imports from a higher layer, with the reason for each.
EXCEPTIONS = {
    ("cli", "server"): "commands start the server and take its locks; imported when they run",
    ("cli", "bootstrap"): "commands build a store from the configuration",
}

FLASK_USERS = {"s3/flask_adapter.py", "observe/endpoints.py", "tests/unit/__init__.py"}
FORM_READERS = {"s3/parsing/form.py"}  # uses Werkzeug's form parser, which is independent of requests
FLASK_USERS_IN = ("admin/", "console/")
GEVENT_USERS = {"runtime/gevent_hub.py", "runtime/greenlet_pool.py"}
GEVENT_USERS_IN = ("server/",)
FORBIDDEN_IN_SERVER = {"click", "rich", "pydantic", "boto3", "botocore", "requests", "google", "azure", "msgspec"}
VENDOR_ADAPTERS_IN = (
    "config/gcp_accounts.py",
    "events/targets/aws.py",
    "grpc_api/",
    "testing/server.py",
    "observe/traces.py",
    "storage/",
    "metadata/",
    "keys/",
)
DOMAIN_EXCEPTIONS = {"domain/digests.py": {"awscrt", "isal"}}


def modules() -> list[Path]:
    return sorted(APP.rglob("*.py"))


@cache
def imports(path: Path) -> tuple[str, ...]:
    """Return the dotted names of everything a file imports. `from a.x import y` yields both a.x and a.x.y."""
    return tuple(_imports(path))


def _imports(path: Path) -> Iterator[str]:
    for node in ast.walk(ast.parse(path.read_text(), str(path))):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: relative imports hide the layer"
            assert node.module is not None
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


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


def module_name(path: Path) -> str:
    return ".".join(path.relative_to(APP.parent).with_suffix("").parts).removesuffix(".__init__")


def layer_of(name: str) -> str:
    """Return the layer that a dotted name in the package belongs to."""
    parts = name.split(".")
    return (
        parts[1]
        if len(parts) > 1 and ((APP / parts[1]).is_dir() or (APP / f"{parts[1]}.py").is_file())
        else "bleepstore"
    )


def layer_of_file(path: Path) -> str:
    first = path.relative_to(APP).parts[0].removesuffix(".py")
    return "bleepstore" if first == "__init__" else first


def relative(path: Path) -> str:
    return path.relative_to(APP).as_posix()


def may_import(user: str, used: str) -> bool:
    if user == used or (user, used) in EXCEPTIONS:
        return True
    return LEVELS[used] < LEVELS[user]


def test_every_module_has_a_layer() -> None:
    assert {layer_of_file(path) for path in modules()} <= set(LEVELS)


@pytest.mark.parametrize("path", modules(), ids=relative)
def test_modules_import_only_from_lower_layers(path: Path) -> None:
    user = layer_of_file(path)
    wrong = [
        name for name in imports(path) if name.split(".")[0] == "bleepstore" and not may_import(user, layer_of(name))
    ]
    assert not wrong, f"{relative(path)} ({user}) imports {', '.join(wrong)}"


def test_the_domain_is_pure_standard_library() -> None:
    for path in sorted((APP / "domain").rglob("*.py")):
        allowed = sys.stdlib_module_names | {"bleepstore"} | DOMAIN_EXCEPTIONS.get(relative(path), set())
        foreign = {name.split(".")[0] for name in imports(path)} - allowed
        assert not foreign, f"{relative(path)} imports {foreign}"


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
    for path in modules():
        if relative(path) in files or relative(path).startswith(folders):
            continue
        found = {name for name in imports(path) if name.split(".")[0] in packages}
        assert not found, f"{relative(path)} imports {found}"


def test_core_imports_the_interfaces_but_no_engine_or_backend() -> None:
    allowed = (
        "bleepstore.metadata.base",
        "bleepstore.metadata.features",
        "bleepstore.storage.base",
        "bleepstore.storage.buffers",
    )
    for path in sorted((APP / "core").rglob("*.py")):
        for name in imports(path):
            if name.startswith(("bleepstore.metadata", "bleepstore.storage")):
                assert name.startswith(allowed), f"{relative(path)} imports {name}"


def test_the_s3_layer_imports_neither_metadata_nor_storage() -> None:
    for path in sorted((APP / "s3").rglob("*.py")):
        wrong = [name for name in imports(path) if name.startswith(("bleepstore.metadata", "bleepstore.storage"))]
        assert not wrong, f"{relative(path)} imports {wrong}"


def test_the_layer_rule_rejects_upward_and_sibling_imports() -> None:
    assert not may_import("domain", "core")
    assert not may_import("storage", "metadata")
    assert not may_import("core", "s3")
    assert not may_import("s3", "server")
    assert may_import("core", "storage")
