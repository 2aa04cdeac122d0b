"""What the image's `mc` answers without a server. tests/clients/tools/image_mc/ has the rest."""

from __future__ import annotations

import json

import pytest

from bleepstore.minio.mc.commands import COMMANDS, main
from tests import ROOT


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("", "a command is missing"),
        ("mirror a s/b", "the command `mirror`"),
        ("admin user svcacct add s ann --secret-key hidden", "the command `admin user svcacct`"),
        ("admin policy set s readwrite user=ann", "Use: mc admin policy attach"),
        ("rm -r --force --dangerous s", "the flag --dangerous"),
        ("cp --enc-c=hidden a s/b", "the flag --enc-c"),
        ("admin user add s ann -hidden", "write -- before the keys"),
        ("mb http://ann:hidden@host/b", "does not begin with an alias"),
    ],
)
def test_anything_else_exits_2_and_says_what_to_use(line: str, cause: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--config-dir", "/dev/null", *line.split()]) == 2
    said = capsys.readouterr().err
    assert all(each in said for each in (cause, "state file", "real client"))
    assert "hidden" not in said


def test_an_error_is_a_json_line_with_the_flag(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["version", "enable", "--json"]) == 1
    error = {"message": "usage: mc version enable ALIAS/BUCKET"}
    assert json.loads(capsys.readouterr().out) == {"status": "error", "error": error}


def test_the_help_and_the_manual_have_every_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    said, manual = capsys.readouterr().out, (ROOT / "docs/reference/mc.md").read_text()
    assert [name for name in COMMANDS if f"mc {name} " not in said or f"`{name}" not in manual] == []
