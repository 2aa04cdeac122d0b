"""Substitution of ${NAME} in a configuration file."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.cli.config_show import as_yaml
from bleepstore.config import Config, ConfigError, load_config
from bleepstore.config.display import shown


@pytest.fixture(autouse=True)
def empty_working_directory(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Relative data paths follow a store in the working directory, and `make run` leaves one in the checkout."""
    monkeypatch.chdir(tmp_path_factory.mktemp("cwd"))


def loaded(folder: Path, text: str, **environ: str) -> Config:
    (folder / "b.yaml").write_text(text)
    return load_config({}, environ, str(folder / "b.yaml"))


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("${A}", "one"),
        ("x${A}${B_2}y", "xone${A}y"),
        ("$${A}", "${A}"),
        ("$${UNSET}-$${a}", "${UNSET}-${a}"),
        ("pa$$word$A${a}${", "pa$$word$A${a}${"),
    ],
)
def test_only_upper_case_names_in_braces_are_replaced_and_only_once(tmp_path: Path, written: str, meant: str) -> None:
    assert loaded(tmp_path, f"auth:\n  secret_key: {written}", A="one", B_2="${A}").auth.secret_key == meant


def test_every_kind_of_value_can_come_from_a_variable(tmp_path: Path) -> None:
    text = """
server: {port: "${PORT}", short_way: "${NO}", max_object_size_bytes: "${PORT}KiB", default_buckets: ["${NAME}"]}
auth: {users: [{name: ann, access_key: a, secret_key: "${BLEEPSTORE_ODD}"}]}
storage: {backends: {cold: {backend: local, local: {root_dir: "${DIR}/cold"}, buckets: ["${NAME}-*"]}}}
metadata: {sqlite: {path: "${NAME}/m.db"}}
"""
    odd = "0123'#,{\"}:"
    config = loaded(tmp_path, text, PORT="81", NO="false", NAME="photos", BLEEPSTORE_ODD=odd, DIR="/srv")
    server, (cold,) = config.server, config.storage.backends
    assert (server.port, server.short_way, server.max_object_size_bytes) == (81, False, 81 << 10)
    assert (server.default_buckets[0].name, config.auth.users[0].secret_key) == ("photos", odd)
    assert (cold.buckets, dict(cold.values)) == (("photos-*",), {"storage.local.root_dir": "/srv/cold"})
    assert config.metadata.sqlite.path == f"{tmp_path}/photos/m.db"


@pytest.mark.parametrize(
    ("written", "said"),
    [
        ("${UNSET}", r"auth\.secret_key: the variable UNSET is not set; set it, or write \$\$\{UNSET\}"),
        ("${UNSET:-hunter2}", r"\$\{UNSET\} cannot have a default"),
        ("${UNSET:hunter2}", "cannot have a default"),
        ("${EMPTY}", r"auth\.secret_key \(with EMPTY\): must not be empty"),
    ],
)
def test_an_unset_or_empty_variable_is_rejected_as_a_secret(tmp_path: Path, written: str, said: str) -> None:
    with pytest.raises(ConfigError, match=said):
        loaded(tmp_path, f"auth:\n  secret_key: {written}", EMPTY="")


def test_only_file_values_that_are_not_overridden_are_expanded(tmp_path: Path) -> None:
    text = "auth:\n  secret_key: ${UNSET}"
    (tmp_path / "secret").write_text("${A}")
    for source in ({"BLEEPSTORE_AUTH_SECRET_KEY": "${A}"}, {"BLEEPSTORE_AUTH_SECRET_KEY_FILE": f"{tmp_path}/secret"}):
        assert loaded(tmp_path, text, A="one", **source).auth.secret_key == "${A}"


def test_config_show_output_round_trips_and_hides_secrets(tmp_path: Path) -> None:
    config = loaded(tmp_path, 'auth: {openid_client_id: "$${A}/$$${A}/${A}/"}', A="one")
    assert loaded(tmp_path, as_yaml(shown(config, {}))).auth == config.auth
    assert config.auth.openid_client_id == "${A}/$${A}/one/"
    config = loaded(tmp_path, "auth:\n  secret_key: ${A}", A="hunter2")
    assert "auth.secret_key (with A)" in as_yaml(shown(config, config.sources))
    assert "hunter2" not in as_yaml(shown(config, config.sources))


@pytest.mark.parametrize("environ", [{}, {"STAGE": "prod"}])
def test_a_data_path_that_exists_unexpanded_is_refused_until_it_is_escaped(
    tmp_path: Path, environ: dict[str, str]
) -> None:
    (tmp_path / "data/${STAGE}/objects").mkdir(parents=True)
    for text in ("storage: {local: %s}", "storage: {backends: {cold: {backend: local, local: %s}}}"):
        with pytest.raises(ConfigError, match=r"to keep using it, write data/\$\$\{STAGE\}/objects"):
            loaded(tmp_path, text % '{root_dir: "data/${STAGE}/objects"}', **environ)
    config = loaded(tmp_path, 'storage: {local: {root_dir: "data/$${STAGE}/objects"}}', **environ)
    assert config.storage.local.root_dir == f"{tmp_path}/data/${{STAGE}}/objects"


def test_an_empty_variable_is_rejected_as_the_metrics_token(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"metrics_token \(with TOKEN\): must not be empty"):
        loaded(tmp_path, 'observability: {metrics_token: "${TOKEN}"}', TOKEN="")
