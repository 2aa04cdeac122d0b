"""Configuration files as users type and save them: YAML's implicit conversions, byte order marks and encodings."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from bleepstore.config import Config, ConfigError, load_config


def loaded(tmp_path: Path, text: str | bytes) -> Config:
    file = tmp_path / "b.yaml"
    file.write_bytes(text if isinstance(text, bytes) else text.encode())
    return load_config({}, {}, str(file))


@pytest.mark.parametrize("typed", ["01234567", "1_000", "0x10", "12:30:45", "0b11", "+7", "20240101", "0", "-5"])
def test_a_string_that_yaml_reads_as_a_number_stays_as_typed(tmp_path: Path, typed: str) -> None:
    users = f"users: [{{name: {typed}, access_key: key-1, secret_key: {typed}}}]"
    config = loaded(tmp_path, f"server: {{region: {typed}}}\nauth: {{secret_key: {typed}, {users}}}")
    assert config.server.region == config.auth.secret_key == typed
    assert config.auth.users[0].name == config.auth.users[0].secret_key == typed


def test_names_in_lists_and_backends_stay_as_typed(tmp_path: Path) -> None:
    backends = "backends: {cold: {backend: aws, buckets: [007], aws: {bucket: 0123}}}"
    config = loaded(tmp_path, f"server: {{default_buckets: [0123]}}\nstorage: {{{backends}}}")
    assert [bucket.name for bucket in config.server.default_buckets] == ["0123"]
    (cold,) = config.storage.backends
    assert (cold.buckets, dict(cold.values)) == (("007",), {"storage.aws.bucket": "0123"})


@pytest.mark.parametrize(("typed", "number"), [("010", 10), ("0900", 900), ("1_000", 1000), ("0x10", 16), ("'80'", 80)])
def test_numbers_are_parsed_as_written_and_never_as_octal(tmp_path: Path, typed: str, number: int) -> None:
    assert loaded(tmp_path, f"server: {{port: {typed}}}").server.port == number
    assert type(loaded(tmp_path, f"server: {{port: {typed}}}").server.port) is int


def test_a_time_of_day_is_not_parsed_as_a_number(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="expected a whole number from 1 to 65535, not 12:30"):
        loaded(tmp_path, "server: {port: 12:30}")


@pytest.mark.parametrize("typed", ["yes", "no", "1.10", "2024-01-01", "true"])
def test_strings_that_yaml_converts_are_rejected_with_advice_to_quote_them(tmp_path: Path, typed: str) -> None:
    for setting in ("server: {region: %s}", "auth: {secret_key: %s}"):
        with pytest.raises(ConfigError, match="expected text.*; put it in quotes"):
            loaded(tmp_path, setting % typed)


def test_a_tab_in_yaml_is_named(tmp_path):
    with pytest.raises(ConfigError, match="line 2.*use spaces instead of tabs"):
        loaded(tmp_path, "server:\n\tport: 1\n")


@pytest.mark.parametrize("typed", ["*abc", "!abc", "@abc", "%abc", "`abc`", "abc: def"])
def test_strings_that_yaml_cannot_parse_are_rejected_with_advice_to_quote_them(tmp_path: Path, typed: str) -> None:
    with pytest.raises(ConfigError, match="put strings with special characters in quotes"):
        loaded(tmp_path, f"auth:\n  secret_key: {typed}\n")


TEXT = "server:\r\n  region: south\r\nmetadata: {sqlite: {path: /srv/größe.db}}\r\n"


@pytest.mark.parametrize(
    "data",
    [
        codecs.BOM_UTF8 + TEXT.encode(),
        TEXT.encode("utf-16"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
        TEXT.encode("utf-16-le"),
        TEXT.encode("utf-16-be"),
        TEXT.encode("utf-32"),
    ],
)
def test_files_and_secrets_are_read_in_every_unicode_encoding(tmp_path: Path, data: bytes) -> None:
    config = loaded(tmp_path, data)
    assert (config.server.region, config.metadata.sqlite.path) == ("south", "/srv/größe.db")
    encoding = "utf-8-sig" if data.startswith(codecs.BOM_UTF8) else "utf-16"
    (tmp_path / "key").write_bytes("a-long-random-text\r\n".encode(encoding))
    assert load_config({"auth.secret_key_file": f"{tmp_path}/key"}, {}).auth.secret_key == "a-long-random-text"


def test_a_non_unicode_encoding_is_rejected_with_the_line_number(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"b\.yaml: line 3 is not UTF-8 text; save the file as UTF-8"):
        loaded(tmp_path, TEXT.encode("latin-1"))
    (tmp_path / "key").write_bytes("größe".encode("latin-1"))
    with pytest.raises(ConfigError, match="line 1 is not UTF-8 text"):
        load_config({"auth.secret_key_file": f"{tmp_path}/key"}, {})


@pytest.mark.parametrize("name", ["auth.users", "storage.backends"])
def test_deeply_nested_documents_are_rejected(tmp_path: Path, name: str) -> None:
    deep = "[" * 100_000 + "]" * 100_000
    with pytest.raises(ConfigError, match="expected JSON such as"):
        load_config({name: deep}, {})
    section, key = name.split(".")
    with pytest.raises(ConfigError, match="is nested too deeply"):
        loaded(tmp_path, f"{section}: {{{key}: {deep}}}")
