"""`make dist` says what is wrong before it builds anything. tests/packaging/image/test_release.py tests its files."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.support.components import require
from tests.support.dist import committed_copy, make_dist

pytestmark = pytest.mark.ci


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A repository with the release program, and with a file from an earlier build."""
    made = committed_copy(tmp_path / "checkout", "release", "app/bleepstore/version.py", ".gitignore")
    (made / "dist").mkdir()
    (made / "dist/earlier").touch()
    return made


def refusal(checkout: Path, *arguments: str) -> str:
    """Run the program with only git and tar on the PATH, and return its errors."""
    (programs := checkout.parent / "bin").mkdir()
    for name in ("git", "tar"):
        (programs / name).symlink_to(require(name))
    done = make_dist(checkout, *arguments, path=[programs])
    assert done.returncode == 1
    assert [each.name for each in (checkout / "dist").iterdir()] == ["earlier"]
    return done.stderr


@pytest.mark.parametrize("name", ["app/bleepstore/version.py", "untracked.py"])
def test_uncommitted_changes_are_refused(checkout: Path, name: str) -> None:
    with (checkout / name).open("a") as file:
        file.write("# changed\n")
    assert name in refusal(checkout, "wheel").partition("Commit or remove")[2]


def test_a_tree_without_history_is_refused(checkout: Path) -> None:
    shutil.rmtree(checkout / ".git")
    assert "a clone of the repository" in refusal(checkout)


def test_every_missing_program_is_named_with_the_parts_that_need_it(checkout: Path) -> None:
    lines = {line.split()[0]: line.partition("needed for: ")[2] for line in refusal(checkout).splitlines()}
    assert lines["go"] == "sboms platform-wheel"
    assert lines["helm"] == "chart"
    assert lines["docker"] == "image-slim image image-cluster"


def test_an_engine_that_does_not_run_is_reported(checkout: Path) -> None:
    assert "Start the container engine" in refusal(checkout, "image", "--docker", require("false"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [(["wheels"], "There is no part wheels"), (["--image", "registry.example.com/store:1"], "without a tag")],
)
def test_wrong_arguments_are_refused(checkout: Path, arguments: list[str], message: str) -> None:
    assert message in refusal(checkout, *arguments)


def test_a_failing_part_keeps_the_earlier_files(checkout: Path) -> None:
    """The copy has no pyproject.toml."""
    assert "ended with status 1" in refusal(checkout, "wheel").splitlines()[-1]
