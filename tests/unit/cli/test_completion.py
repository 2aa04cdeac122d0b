"""`bleepstore completion`: a real shell loads the script and completes command lines with it."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from bleepstore.cli import main
from tests.support.waiting import PATIENCE_S

# Simulates how bash handles the tab key.
ASK = """
source "$1"; shift
COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); COMP_LINE="$*"; COMP_POINT=${#COMP_LINE}
completer=$(complete -p bleepstore); completer=${completer#*-F }
"${completer%% *}" bleepstore "${@: -1}" "${@: -2:1}"
printf '%s\\n' "${COMPREPLY[@]}"
"""


@pytest.fixture(scope="module")
def script(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("completion") / "bleepstore.bash"
    with pytest.MonkeyPatch.context() as patch, open(path, "w") as file:
        patch.setattr("sys.stdout", file)
        assert main(["completion", "bash"]) == 0
    return path


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (("ser",), {"serve", "server"}),
        (("admin", "us"), {"users"}),
        (("admin", "users", ""), {"list", "show", "add", "remove", "enable", "disable"}),
        (("admin", "keys", "add", "--exp"), {"--expires"}),
        (("serve", "--wor"), {"--workers"}),
        (("completion", ""), {"bash", "zsh", "tcsh"}),
    ],
)
def test_bash_completes_commands_and_options(script: Path, words: tuple[str, ...], expected: set[str]) -> None:
    command = ["bash", "--norc", "-c", ASK, "bash", str(script), "bleepstore", *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=True)
    assert expected <= set(done.stdout.split())
    assert all(each.startswith(words[-1]) for each in done.stdout.split())
    assert done.stderr == ""


@pytest.mark.ci
@pytest.mark.parametrize("shell", ["zsh", "tcsh"])
def test_completion_scripts_are_generated_for_zsh_and_tcsh(shell: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["completion", shell]) == 0
    script = capsys.readouterr().out
    assert "move-bucket" in script
    assert "users" in script
