"""The import paths of earlier releases resolve to the current modules. Each test imports in a new process."""

from __future__ import annotations

import subprocess
import sys

import pytest

from bleepstore.util.legacy_imports import legacy_paths
from tests import ROOT
from tests.support.waiting import PATIENCE_S

PACKAGE = ROOT / "app" / "bleepstore"


def run(code: str) -> str:
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", code], cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_every_legacy_path_maps_to_a_module_and_has_no_stub_file() -> None:
    for old, current in legacy_paths().items():
        target = PACKAGE / current.partition(":")[0].replace(".", "/")
        assert target.with_suffix(".py").is_file() or target.is_dir(), current
        former = PACKAGE / f"{old.partition(':')[0].replace('.', '/')}.py"
        assert not former.exists() or (":" in old and "forward_moved_names(__name__)" in former.read_text()), old


@pytest.mark.ci  # imports the packages of every engine and backend
def test_every_old_path_can_be_imported() -> None:
    run(
        "import importlib, warnings\n"
        "from operator import attrgetter\n"
        "warnings.simplefilter('ignore')\n"
        "from bleepstore.util.legacy_imports import legacy_paths\n"
        "for old, current in legacy_paths().items():\n"
        "    (old, _, old_name), (current, _, name) = old.removesuffix('.*').partition(':'), current.partition(':')\n"
        "    was, now = (importlib.import_module(f'bleepstore.{each}') for each in (old, current))\n"
        "    if old_name:\n"
        "        assert attrgetter(old_name.split('(')[0])(was) is attrgetter(name.split('(')[0])(now), (old, old_name)\n"
        "    else:\n"
        "        assert was is now or hasattr(was, '__path__') and hasattr(was, '__getattr__'), old\n"
    )


@pytest.mark.ci
@pytest.mark.parametrize("package", ["bleepstore", "app"])
def test_each_form_of_import_gives_the_current_module(package: str) -> None:
    run(
        "from bleepstore.config import kinds\n"
        "from bleepstore.metadata.engines import memory\n"
        "from bleepstore.storage.local import backend as local\n"
        "from bleepstore.storage.remote import backend as remote, upstream\n"
        f"import {package}.storage.remote_upstream\n"
        f"from {package} import settings\n"
        f"from {package}.metadata.kv.memory import MemoryStore\n"
        f"from {package}.storage.local import LocalStorage\n"
        f"from {package}.storage.remote import RemoteStorage\n"
        f"assert {package}.storage.remote_upstream is upstream and settings is kinds\n"
        "assert (MemoryStore, LocalStorage, RemoteStorage) == (memory.MemoryStore, local.LocalStorage, remote.RemoteStorage)\n"
        "assert upstream.__spec__.name == upstream.__name__ == 'bleepstore.storage.remote.upstream'\n"
    )


def test_the_modules_of_a_moved_package_are_loaded_only_once() -> None:
    run(
        "from bleepstore.core.backup.blob_copy import Damaged\n"
        "from app.core.export.import_state import require_finished\n"
        "from bleepstore.core.replication import progress\n"
        "from bleepstore.core.backup import HOLD_FIRST_S\n"
        "from bleepstore.backup import blob_copy\n"
        "from bleepstore.core import import_state, replication_progress\n"
        "assert (Damaged, require_finished) == (blob_copy.Damaged, import_state.require_finished)\n"
        "assert progress is replication_progress"
    )


@pytest.mark.ci
@pytest.mark.parametrize(
    "statement",
    ["import bleepstore.nothing", "import app.core.nothing", "from bleepstore.storage.local import Nothing"],
)
def test_a_path_that_never_existed_is_an_import_error(statement: str) -> None:
    assert run(f"try:\n    {statement}\nexcept ImportError as error:\n    print('othing' in str(error))") == "True"


def test_a_constructor_accepts_the_old_names_of_its_parameters() -> None:
    run(
        "from bleepstore.metadata.sql.checkpoint import WalKeeper\n"
        "old = WalKeeper('path', None, None, beside=1, note_complete=2)\n"
        "assert vars(old) == vars(WalKeeper('path', None, None, background=1, record_content=2))"
    )


@pytest.mark.ci
def test_the_server_never_loads_the_table_of_legacy_paths() -> None:
    code = (
        "import bleepstore, bleepstore.cli, bleepstore.config, bleepstore.server.run\n"
        "from bleepstore.util.legacy_imports import legacy_paths\n"
        "bleepstore.create_app(bleepstore.config.load_config({'metadata.engine': 'memory', 'storage.backend': 'memory'}, {}))\n"
        "print(legacy_paths.cache_info().currsize)\n"
    )
    assert run(code) == "0"


def test_metadata_base_still_exports_the_types_that_it_uses() -> None:
    run(
        "from bleepstore.metadata.base import Bucket, SlowDown\n"
        "from bleepstore.domain import errors, types\n"
        "assert Bucket is types.Bucket and SlowDown is errors.SlowDown"
    )


def test_the_helpers_for_contract_tests_keep_their_paths() -> None:
    run(
        "from tests.fault_proxy import answer\nfrom tests.support import fault_proxy\nassert answer is fault_proxy.answer"
    )
