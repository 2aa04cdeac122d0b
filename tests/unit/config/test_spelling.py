"""Advice for an unknown setting corrects its spelling, and never leads to a setting about something else."""

from __future__ import annotations

import pytest

from bleepstore.cli import main
from bleepstore.config import ConfigError, load_config
from bleepstore.config.kinds import nearest
from bleepstore.config.model import all_settings


def advice(name: str, capsys: pytest.CaptureFixture[str]) -> list[str]:
    """Return the errors for a name as a setting, a variable and a flag."""
    errors = []
    for overrides, environ in (({name: "1"}, {}), ({}, {f"BLEEPSTORE_{name.upper().replace('.', '_')}": "1"})):
        with pytest.raises(ConfigError) as refused:
            load_config(overrides, environ)
        errors.append(str(refused.value))
    with pytest.raises(SystemExit):
        main(["config", "show", f"--{name}", "1"])
    return [*errors, capsys.readouterr().err]


@pytest.mark.parametrize(
    "name",
    ["cluster.enabled", "server.admin_port", "server.enabled", "server.tls.enabled", "enabled", "grpc-port",
     "queue.postgres.url", "backup.aws.bucket", "cluster.tls.cert_file", "auth.secret_key_path", "auth.disabled"],
)  # fmt: skip
def test_a_setting_about_something_else_is_not_suggested(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    for error in advice(name, capsys):
        assert "did you mean" not in error


def test_the_related_names_are_listed_instead(capsys: pytest.CaptureFixture[str]) -> None:
    error = advice("cluster.enabled", capsys)[0]
    assert "cluster.peers" in error
    assert "auth." not in error
    assert "server.admin_bind" in advice("server.admin_port", capsys)[0]


def test_no_setting_is_suggested_for_its_name_in_another_section() -> None:
    names = list(all_settings())
    for section in ("cluster", "backup"):
        for rest in sorted({name.partition(".")[2] for name in names})[::5]:
            assert (nearest(f"{section}.{rest}", names) or section).startswith(section), rest


@pytest.mark.parametrize(
    ("typed", "meant"),
    [("cluter.peers", "cluster.peers"), ("auth.accessKey", "auth.access_key"), ("server.tls.cert", "server.tls.cert_file"),
     ("storage.root_dri", "storage.local.root_dir"), ("auht.enabeld", "auth.enabled")],
)  # fmt: skip
def test_a_slip_is_corrected(typed: str, meant: str, capsys: pytest.CaptureFixture[str]) -> None:
    setting, variable, flag = advice(typed, capsys)
    assert f"did you mean {meant}?" in setting
    assert f"did you mean {all_settings()[meant].variable}?" in variable
    assert f"did you mean --{meant}?" in flag
