"""The permissions of the files and directories that the server creates."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from bleepstore.util import file_modes
from tests.support.components import require_root
from tests.unit.umask import umask_of


@pytest.mark.parametrize(
    ("directory", "umask", "made"),
    [
        (0o755, 0o022, 0o600),  # an ordinary directory
        (0o700, 0o000, 0o600),
        (0o770, 0o002, 0o660),  # a directory shared with a group
        (0o2775, 0o022, 0o640),  # Kubernetes' fsGroup, with a umask stricter than the server's mode
        (0o777, 0o077, 0o600),
        (0o1777, 0o000, 0o600),  # /tmp
    ],
)
def test_a_new_file_is_private_to_its_owner_or_to_the_directorys_group(
    tmp_path: Path, directory: int, umask: int, made: int
) -> None:
    tmp_path.chmod(directory)
    with umask_of(umask):
        os.close(os.open(tmp_path / "file", os.O_CREAT | os.O_RDWR, file_modes.file_mode(tmp_path)))
        file_modes.make_directories(tmp_path / "one" / "two")
    assert mode_of(tmp_path / "file") == made
    assert mode_of(tmp_path / "one") & 0o666 == made
    assert mode_of(tmp_path / "one") & 0o007 == mode_of(tmp_path / "one" / "two") & 0o007 == 0


@pytest.mark.parametrize(
    ("directory", "before", "after"), [(0o755, 0o644, 0o600), (0o770, 0o664, 0o660), (0o755, 0o400, 0o400)]
)
def test_restricting_a_file_removes_other_users_permissions(
    tmp_path: Path, directory: int, before: int, after: int
) -> None:
    tmp_path.chmod(directory)
    file = tmp_path / "file"
    file.touch()
    file.chmod(before)
    file_modes.restrict(file)
    assert mode_of(file) == after


@pytest.mark.full
def test_a_file_created_by_root_belongs_to_the_directorys_owner(tmp_path: Path) -> None:
    require_root()
    os.chown(tmp_path, 10_001, 0)
    os.close(file_modes.open_file(tmp_path / "file", os.O_RDWR))
    assert ((tmp_path / "file").stat().st_uid, mode_of(tmp_path / "file")) == (10_001, 0o600)
    (tmp_path / "roots").touch()
    os.close(file_modes.open_file(tmp_path / "roots", os.O_RDWR))
    assert (tmp_path / "roots").stat().st_uid == 0


def test_a_missing_file_needs_no_restriction(tmp_path: Path) -> None:
    file_modes.restrict(tmp_path / "missing" / "file")


def test_an_existing_directory_keeps_its_mode(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    file_modes.make_directories(tmp_path)
    assert mode_of(tmp_path) == 0o755


def test_creating_a_directory_over_a_file_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(FileExistsError):
        file_modes.make_directories(tmp_path / "file")


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def test_the_nearest_existing_path_is_the_path_itself_or_an_ancestor(tmp_path: Path) -> None:
    assert file_modes.nearest_existing(str(tmp_path)) == str(tmp_path)
    assert file_modes.nearest_existing(str(tmp_path / "missing" / "file")) == str(tmp_path)


def test_a_denied_permission_is_recognised_in_a_message() -> None:
    assert file_modes.is_permission_denied("cannot read /data/key: Permission denied")
    assert not file_modes.is_permission_denied("cannot read /data/key: No such file or directory")
