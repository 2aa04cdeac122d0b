"""Configuring the server with MinIO's environment variables and command line."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.cli.invocation import with_command
from bleepstore.config import load_config, load_with_sources
from bleepstore.config.kinds import ConfigError
from bleepstore.config.minio import options as minio
from bleepstore.config.values.buckets import DefaultBucket

KEYS = {"MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": "long-enough-secret"}


def test_minios_variables_are_understood() -> None:
    config, sources = load_with_sources({}, {**KEYS, "MINIO_DOMAIN": "s3.example.com", "MINIO_SITE_REGION": "eu-1"})
    assert (config.auth.access_key, config.auth.secret_key) == ("admin", "long-enough-secret")
    assert (config.server.domain, config.server.region) == ("s3.example.com", "eu-1")
    assert sources["auth.secret_key"] == "MINIO_ROOT_PASSWORD"


def test_minio_variables_override_the_file_but_not_our_variables_or_flags(tmp_path: Path) -> None:
    file = tmp_path / "bleepstore.yaml"
    file.write_text("auth: {access_key: from-file, secret_key: from-file}\nserver: {region: from-file}")
    environ = {**KEYS, "MINIO_REGION": "from-minio", "BLEEPSTORE_AUTH_ACCESS_KEY": "ours"}
    config = load_config({}, environ, str(file))
    assert (config.auth.access_key, config.auth.secret_key) == ("ours", "long-enough-secret")
    assert config.server.region == "from-minio"
    assert load_config({"server.region": "flag"}, environ, str(file)).server.region == "flag"


def test_root_credentials_may_be_read_from_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "user").write_text("admin\n")
    (tmp_path / "password").write_text("long-enough-secret\n")
    monkeypatch.setattr(minio, "SECRETS_DIR", str(tmp_path))
    environ = {"MINIO_ROOT_USER_FILE": str(tmp_path / "user"), "MINIO_ROOT_PASSWORD_FILE": "password"}
    config = load_config({}, environ)
    assert (config.auth.access_key, config.auth.secret_key) == ("admin", "long-enough-secret")


def test_only_the_key_file_that_minios_image_always_names_may_be_missing(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    environ = {"MINIO_KMS_SECRET_KEY_FILE": "kms_master_key"}
    assert not load_config({}, environ).encryption.keys
    with pytest.raises(ConfigError, match="cannot read"):
        load_config({}, {"MINIO_KMS_SECRET_KEY_FILE": "other"})
    (tmp_path / "kms_master_key").write_text(f"first:{'A' * 43}=")
    assert len(load_config({}, environ).encryption.keys) == 1


def test_the_first_non_empty_alias_of_a_variable_wins(tmp_path: Path) -> None:
    environ = {
        "MINIO_ROOT_USER": "new", "MINIO_ACCESS_KEY": "old", "MINIO_ROOT_PASSWORD": "",
        "MINIO_ROOT_PASSWORD_FILE": "", "MINIO_SECRET_KEY": "old-secret-text", "MINIO_SECRET_KEY_FILE": "/nowhere",
        "MINIO_SITE_REGION": "a", "MINIO_REGION": "b", "MINIO_BROWSER": "off",
    }  # fmt: skip
    config = load_config({}, environ)
    assert (config.auth.access_key, config.auth.secret_key) == ("new", "old-secret-text")
    assert config.server.region == "a"


@pytest.mark.parametrize(
    ("address", "host", "port"),
    [(":9000", "0.0.0.0", "9000"), ("127.0.0.1:1", "127.0.0.1", "1"), ("[::1]:9", "::1", "9")],
)
def test_the_address_flag_sets_host_and_port(address: str, host: str, port: str) -> None:
    found = minio.overrides(["/data"], address, None, None)
    assert found.pop("server.dual_stack", None) == (None if address.startswith(":") else "false")
    assert found == {"data_dir": "/data", "server.host": host, "server.port": port}


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ("--compat server data", "server --compat data"),
        ("minio -S server --quiet --config-dir=c server data", "server -S server --quiet --config-dir=c data"),
        ("--json gateway s3", "gateway --json s3"),
        ("--port 1 server", "serve --port 1 server"),
        ("--certs-dir", "serve --certs-dir"),
    ],
)
def test_minios_global_flags_may_come_before_the_command(given: str, meant: str) -> None:
    assert with_command(given.split()) == meant.split()


@pytest.mark.parametrize("address", ["9000", "host", ":http", "host:"])
def test_an_invalid_address_is_rejected(address: str) -> None:
    with pytest.raises(ConfigError, match="--address"):
        minio.overrides(["/data"], address, None, None)


def test_certificates_are_found_where_minio_keeps_them(tmp_path: Path) -> None:
    assert minio.overrides(["/data"], None, None, str(tmp_path)) == {"data_dir": "/data"}
    for name in ("public.crt", "private.key"):
        (tmp_path / name).write_text("")
    assert minio.overrides(["/data"], None, None, str(tmp_path)) == {
        "data_dir": "/data",
        "server.tls.cert_file": str(tmp_path / "public.crt"),
        "server.tls.key_file": str(tmp_path / "private.key"),
    }


def test_the_console_address_configures_a_separate_listener() -> None:
    assert minio.overrides(["/data"], None, ":9001", None)["server.console_bind"] == ":9001"
    config = load_config({}, {"MINIO_CONSOLE_ADDRESS": "127.0.0.1:9001"})
    assert config.server.console_bind == "127.0.0.1:9001"
    with pytest.raises(ConfigError, match=r"port 9001 is already used by observability\.metrics_bind"):
        load_config({"observability.metrics_bind": ":9001", "server.console_bind": ":9001"}, {})


def test_the_address_and_the_data_directory_may_come_from_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    assert load_config({}, {**KEYS, "MINIO_ADDRESS": ":9123"}).server.port == 9123
    assert load_config({}, {**KEYS, "MINIO_ADDRESS": ":9123"}).server.host == "127.0.0.1"
    config = load_config({}, {**KEYS, "MINIO_ADDRESS": "10.0.0.1:9123", "BLEEPSTORE_SERVER_PORT": "9124"})
    assert (config.server.host, config.server.port) == ("10.0.0.1", 9124)
    with pytest.raises(ConfigError, match="MINIO_ADDRESS: expected HOST:PORT"):
        load_config({}, {"MINIO_ADDRESS": "9123"})
    monkeypatch.setenv("MINIO_VOLUMES", "/mnt/data")
    assert minio.overrides([], None, None, None) == {"data_dir": "/mnt/data"}
    assert minio.overrides(["/data"], None, None, None) == {"data_dir": "/data"}
    monkeypatch.setenv("MINIO_VOLUMES", "/mnt/disk{1...4}")
    assert minio.overrides([], None, None, None) == {"storage.erasure.disks": "/mnt/disk{1...4}"}
    assert minio.overrides(["/a", "/b", "/c"], None, None, None) == {"storage.erasure.disks": "/a,/b,/c"}
    assert minio.overrides(["http://node{1...4}/data"], None, None, None) == {}


@pytest.mark.parametrize("text", ["one,two:public", "one;two:public", " one  two:public\n", "one, ;two:public;"])
def test_default_buckets_are_separated_as_in_bitnamis_image(text: str) -> None:
    found = load_config({}, {"MINIO_DEFAULT_BUCKETS": text}).server.default_buckets
    assert found == (DefaultBucket("one"), DefaultBucket("two", access="public"))


def test_a_default_bucket_accepts_the_private_option_of_mc() -> None:
    assert load_config({}, {"MINIO_DEFAULT_BUCKETS": "one:private"}).server.default_buckets == (DefaultBucket("one"),)
    with pytest.raises(ConfigError, match="cannot be combined"):
        load_config({}, {"MINIO_DEFAULT_BUCKETS": "one:private:public"})


def test_server_allows_any_origin_only_if_requests_need_the_operators_secret() -> None:
    def origins(environ: dict[str, str]) -> tuple[str, ...]:
        return load_with_sources({"server.host": "127.0.0.1"}, environ, None, minio.DEFAULTS)[0].server.cors_origins

    unchecked, named = (
        {**KEYS, "BLEEPSTORE_AUTH_ENABLED": "false"},
        {"MINIO_API_CORS_ALLOW_ORIGIN": "http://a, http://b"},
    )
    assert origins(KEYS) == ("*",)
    assert origins({}) == origins(unchecked) == origins({**KEYS, "BLEEPSTORE_SERVER_CORS_ORIGINS": ""}) == ()
    assert origins(named) == origins(KEYS | named) == ("http://a", "http://b")
    assert load_config({}, KEYS).server.cors_origins == ()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_environment_file_wins_over_minios_variables_and_not_over_ours(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, encoding: str
) -> None:
    file = tmp_path / "config.env"
    lines = (
        "", "# a comment", "export MINIO_ROOT_USER = 'from-file'", 'MINIO_ROOT_PASSWORD="long-secret"', "MINIO_REGION=a",
        "MINIO_VOLUMES=/mnt/data", "MINIO_OPTS=--quiet", "BLEEPSTORE_SERVER_PORT=1",
    )  # fmt: skip
    file.write_bytes("\r\n".join(lines).encode(encoding))
    config = load_config({}, {**KEYS, minio.ENV_FILE: str(file), "BLEEPSTORE_SERVER_REGION": "ours"})
    assert (config.auth.access_key, config.auth.secret_key) == ("from-file", "long-secret")
    assert (config.server.region, config.server.port) == ("ours", 9000)
    assert config.ignored_variables == ("MINIO_OPTS", "MINIO_REGION", "MINIO_VOLUMES")
    monkeypatch.setenv(minio.ENV_FILE, str(file))
    assert minio.overrides([], None, None, None) == {"data_dir": "/mnt/data"}


@pytest.mark.parametrize("value", ["a\\nb\\\\c", "a #b", "it's", "$HOME=="])
@pytest.mark.parametrize("quote", ["", '"'])
def test_values_in_the_environment_file_are_literal(tmp_path: Path, value: str, quote: str) -> None:
    (tmp_path / "env").write_text(f"MINIO_ROOT_PASSWORD={quote}{value}{quote}\n")
    assert minio.with_env_file({minio.ENV_FILE: str(tmp_path / "env")})["MINIO_ROOT_PASSWORD"] == value


def test_an_invalid_environment_file_is_rejected_without_echoing_its_content(tmp_path: Path) -> None:
    (tmp_path / "env").write_text("\nMINIO_ROOT_PASSWORD hunter2\n")
    with pytest.raises(ConfigError, match=r"env: line 2: expected NAME=VALUE$"):
        load_config({}, {minio.ENV_FILE: str(tmp_path / "env")})
    with pytest.raises(ConfigError, match="MINIO_CONFIG_ENV_FILE: cannot read"):
        load_config({}, {minio.ENV_FILE: str(tmp_path)})


def test_variables_without_effect_are_listed_as_ignored(tmp_path: Path) -> None:
    (tmp_path / "password").write_text("long-enough-secret")
    used = {
        "MINIO_ROOT_USER": "admin",
        "MINIO_ROOT_PASSWORD_FILE": str(tmp_path / "password"),
        "MINIO_ADDRESS": ":9123",
    }
    used["MINIO_VOLUMES"] = str(tmp_path / "data")
    ignored = {"MINIO_ACCESS_KEY": "old", "MINIO_BROWSER": "off", minio.ENV_FILE: str(tmp_path / "absent")}
    config = load_config({"data_dir": used["MINIO_VOLUMES"]}, {**used, **ignored, "MINIO_EMPTY": "", "OTHER": "x"})
    assert config.ignored_variables == tuple(ignored)
