"""No test is left out of every group, and a group that fails or is empty fails the run."""

from __future__ import annotations

import fnmatch
import importlib
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable
from functools import partial
from pathlib import Path

import pytest
from hypothesis import given, settings, strategies

from tests import ROOT
from tests.groups import CI_MARKS, EACH_STORE, FULL, OTHERS, USUAL, Group, changes, group_of
from tests.support import components

TESTS = ROOT / "tests"
FILES = {
    path for path in TESTS.rglob("test_*.py") if not {"limits", "node_modules"} & set(path.relative_to(TESTS).parts)
}


def files_of(groups: Iterable[Group]) -> set[Path]:
    places = [place for group in groups for pattern in group.paths.split() for place in TESTS.glob(pattern)]
    return {path for path in FILES if any(path.is_relative_to(place) for place in places)}


def run(*words: str, cwd: Path = ROOT, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "tests.groups", "--jobs", "0", *words]
    environ = {"PATH": os.environ["PATH"], **variables}
    # Run as in a terminal. A shell starts background jobs with SIGINT ignored, and their children inherit that.
    as_job = {"start_new_session": True, "preexec_fn": partial(signal.signal, signal.SIGINT, signal.SIG_DFL)}
    return subprocess.run(command, cwd=cwd, env=environ, capture_output=True, text=True, **as_job)


def outcomes(done: subprocess.CompletedProcess[str]) -> dict[str, str]:
    return dict(re.findall(r"^(\S+) +[\d.]+ +[\d.]+  (.+)", done.stdout, re.MULTILINE))


def test_make_test_full_runs_every_file() -> None:
    unfiltered = [group for group in FULL.values() if group.marks in (USUAL, "image") and not group.environ]
    assert FILES - files_of(unfiltered) == set()


def test_ci_runs_every_test_with_the_ci_marker() -> None:
    marked = {path for path in FILES if re.search(r"\bmark\.ci\b", path.read_text())}
    assert marked
    assert marked - files_of(group for group in OTHERS.values() if group.marks == CI_MARKS) == set()


def test_the_manual_names_every_group() -> None:
    manual = (TESTS / "README.md").read_text()
    assert [name for name in FULL if f"`{name}`" not in manual] == []


def test_a_backend_and_an_engine_can_be_combined() -> None:
    group = group_of("on-sqlite+metadata-rocksdb")
    assert group.environ == {"BLEEPSTORE_TEST_STORAGE": "sqlite", "BLEEPSTORE_TEST_METADATA": "rocksdb"}
    assert group.marks == f"({EACH_STORE}) and {USUAL} and not needs_sqlite and not beside_the_server"


@pytest.mark.full
@pytest.mark.parametrize("name", ["units", "on-metadata-mysql"])
def test_an_unknown_group_is_rejected_with_the_list_of_groups(name: str) -> None:
    done = run(name)
    assert done.returncode == 2
    assert f"'{name.removeprefix('on-')}'. The groups: unit contract" in done.stderr


@pytest.mark.ci
def test_the_run_continues_after_a_failure_and_prints_the_command_to_repeat_it(tmp_path: Path) -> None:
    sample = tmp_path / "test_sample.py"
    sample.write_text("import os\ndef test_way():\n    assert 'BLEEPSTORE_SERVER_SHORT_WAY' not in os.environ\n")
    done = run("long-way", "s3", "--seed", "7", "--", str(sample), "-p", "no:cacheprovider")
    assert done.returncode == 1
    assert outcomes(done) == {"long-way": "FAILED", "s3": "passed"}
    assert done.stdout.endswith(f"make test-full GROUPS=long-way SEED=7 ARGS='{sample} -p no:cacheprovider'\n")


@pytest.mark.full
def test_a_run_resumes_only_what_has_passed_whole_on_the_same_commit(tmp_path: Path) -> None:
    def git(*words: str) -> None:
        author = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
        subprocess.run(["git", *author, *words], cwd=tmp_path, check=True, capture_output=True)

    def resume(*words: str, **variables: str) -> dict[str, str]:
        return outcomes(run("--resume", *words, cwd=tmp_path, **{components.REQUIRED: "1"} | variables))

    omitted = shutil.ignore_patterns("test_*", "conftest.py", "released", "node_modules")
    shutil.copytree(TESTS, tmp_path / "tests", ignore=omitted)
    shutil.copy(ROOT / ".gitignore", tmp_path)
    (tmp_path / "app").symlink_to(ROOT / "app")
    for name in ("pages", "pythons"):
        sample = f"import os\ndef test_sample():\n    assert os.environ.get('FAIL') != '{name}'\n"
        (tmp_path / "tests/packaging" / name / "test_sample.py").write_text(sample)
    git("init")
    git("add", ".")
    git("commit", "-m", "first")

    assert resume("pages", "--", "-k", "sample") == {}  # a run with arguments prints only pytest's summary
    assert resume("pages", **{components.REQUIRED: "0"}) == {"pages": "passed"}
    assert resume("--jobs", "1", "pages", "pythons", FAIL="pythons") == {"pages": "passed", "pythons": "FAILED"}
    assert resume("pages", "pythons", FAIL="pages") == {"pages": "passed earlier", "pythons": "passed"}
    assert outcomes(run("pythons", cwd=tmp_path, FAIL="pythons")) == {"pythons": "FAILED"}
    assert resume("pythons") == {"pythons": "passed"}
    (tmp_path / "tests/packaging/pages/new file.txt").touch()
    assert resume("--since", "HEAD") == {"unit": "no tests", "pages": "passed"}
    git("add", ".")
    git("commit", "-m", "second")
    assert resume("pages") == {"pages": "passed"}


@pytest.mark.parametrize(
    ("path", "some", "other"),
    [
        ("app/bleepstore/console/app.py", {"console", "unit"}, {"cluster"}),
        ("helm/bleepstore/values.yaml", {"helm", "kubernetes"}, {"s3"}),
        ("tests/api/s3/kinds.py", {"s3", "on-aws"}, {"helm"}),
        ("tests/support/brokers.py", {"contract", "server"}, {"pages"}),
        ("tests/support/ports.py", set(FULL), set()),
        ("app/bleepstore/core/store.py", set(FULL), set()),
        ("docs/start/features.md", {"unit", "image"}, {"mutants"}),
        ("a/new/folder.py", set(FULL), set()),
    ],
)
def test_changed_paths_select_groups(path: str, some: set[str], other: set[str]) -> None:
    assert set(changes.groups_for([path])) & (some | other) == some


def test_the_table_of_paths_names_real_files_and_groups() -> None:
    for path, names in changes.AFFECTED.items():
        assert (ROOT / path).exists()
        assert [name for name in names.split() if not fnmatch.filter(FULL, name)] == []


@pytest.mark.ci
def test_a_run_without_any_test_fails(tmp_path: Path) -> None:
    assert run("s3", "--", str(tmp_path), "-p", "no:cacheprovider").returncode == 1


@pytest.mark.full
def test_ctrl_c_lets_the_tests_clean_up(tmp_path: Path) -> None:
    """The fixture's clean-up takes longer than `subprocess.run` would wait before killing pytest."""
    (tmp_path / "test_sample.py").write_text(
        "import os, pathlib, signal, time, pytest\n"
        "@pytest.fixture\n"
        "def tidy():\n"
        "    yield\n"
        "    time.sleep(0.5)\n"
        "    pathlib.Path(__file__).with_name('cleaned').touch()\n"
        "def test_interrupted(tidy):\n"
        "    os.killpg(0, signal.SIGINT)\n"
        "    time.sleep(3600)\n"
    )
    done = run("s3", "unit", "--", str(tmp_path), "-p", "no:cacheprovider")
    assert done.returncode == pytest.ExitCode.INTERRUPTED
    assert (tmp_path / "cleaned").exists()
    assert "== unit" not in done.stdout


@pytest.mark.full
def test_only_the_tests_of_s3_run_against_an_endpoint() -> None:
    done = run("endpoint", "--", "tests/api/iam")
    assert done.returncode == 2
    assert "only the tests in tests/api/s3" in done.stderr
    assert "only the tests in" not in run("endpoint", "--", "tests/api/s3", "--version").stderr


def test_make_test_rejects_external_programs_even_if_they_are_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(components.PYTHON_ONLY, "1")
    with pytest.raises(pytest.fail.Exception, match="needs sh.*mark it `full`"):
        components.require("sh")


def test_hypothesis_examples_do_not_depend_on_imported_modules(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    drawn = []

    @settings(derandomize=True, max_examples=200)
    @given(strategies.text())
    def draw(text: str) -> None:
        drawn.append(text)

    draw()
    before, drawn[:] = list(drawn), []
    (tmp_path / "many_literals.py").write_text(f"WORDS = {[f'word{number}' for number in range(1_000)]}")
    monkeypatch.syspath_prepend(tmp_path)
    importlib.import_module("many_literals")
    draw()
    assert drawn == before
