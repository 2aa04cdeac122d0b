"""Every text input that a user supplies, in every form in which it may be saved.

tests/api/admin/test_inputs.py covers the inputs of `bleepstore admin`.
"""

from __future__ import annotations

import base64
import gzip
import json
import os
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest

from bleepstore.backup.export.file_reader import ImportRefused, open_checked, parse
from bleepstore.cli import lifecycle
from bleepstore.config import ConfigError, load_config
from bleepstore.config.sources.readers import SECRET_FILES
from bleepstore.server.certificate import Certificate, check_certificate
from bleepstore.util.text_files import SECRET_MAX_BYTES, TEXT_MAX_BYTES, read_secret
from tests.contract.metadata.importing import BRANCHED, appended
from tests.support.cases import for_each, full_except
from tests.support.components import require_python
from tests.support.saved_as import ENCODED, WAYS, saved_as
from tests.system.server.certificates import self_signed

SECRET = "a-secret:#of-a-test"
ONE, TWO = (base64.b64encode(bytes([each]) * 32).decode() for each in (1, 2))
EXPORT = "".join(appended(BRANCHED))


def setting_in(name: str) -> Callable[[str], object]:
    section, field = name.removesuffix("_file").split(".")
    return lambda path: getattr(getattr(load_config({name: path}, {}), section), field)


def configured_secret(path: str) -> str:
    return load_config({}, {}, path).auth.secret_key


def secret_in_toml(path: str) -> str:
    link = Path(f"{hash(path)}.toml")  # in the working directory, because a pipe has no name of its own
    link.unlink(missing_ok=True)
    link.symlink_to(path)
    return configured_secret(str(link))


def secret_of_a_user(path: str) -> str:
    users = json.dumps([{"name": "ann", "access_key": "ann", "secret_key_file": path}])
    return load_config({"auth.users": users}, {}).auth.users[0].secret_key


def key_names(path: str) -> list[str]:
    return [each.name for each in load_config({"encryption.keys_file": path}, {}).encryption.keys]


def listed_users(path: str) -> dict[str, str]:
    return {each.access_key: each.secret_key for each in load_config({"auth.users_file": path}, {}).auth.users}


def rule_ids(path: str) -> list[str]:
    return [rule.id for rule in lifecycle._read(path).rules]


INPUTS: dict[str, tuple[str, Callable[[str], object], object]] = {
    "yaml": (f"# Größe\nauth:\n  secret_key: '{SECRET}'\n", configured_secret, SECRET),
    "toml": (f"# Größe\n[auth]\nsecret_key = '{SECRET}'\n", secret_in_toml, SECRET),
    "json": (json.dumps({"auth": {"secret_key": SECRET}}, indent=1), configured_secret, SECRET),
    "secret of a user": (f"{SECRET}\n", secret_of_a_user, SECRET),
    "master keys": (f"# by Ann, 2026\nnew:{ONE}  # since May, 2026\nold:{TWO}\n", key_names, ["new", "old"]),
    "users": (f"# Größe\nann:{SECRET}  # Ann\n\n bob : b \n", listed_users, {"ann": SECRET, "bob": "b"}),
    "rules as json": (
        '{"Rules": [\n{"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}]}\n',
        rule_ids,
        ["old"],
    ),
    "rules as xml": (
        '<?xml version="1.0"?>\n<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter/>\n'
        "<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>\n",
        rule_ids,
        ["old"],
    ),
} | {name: (f"{SECRET} \n", setting_in(name), SECRET) for name in sorted(SECRET_FILES - {"encryption.keys_file"})}


@pytest.mark.parametrize("name", INPUTS)
@for_each("way", WAYS)
def test_an_input_parses_identically_in_every_saved_form_and_on_every_read(tmp_path, monkeypatch, name, way):
    monkeypatch.chdir(tmp_path)  # the project's directory may have the store of `make run`
    text, read, expected = INPUTS[name]
    with saved_as(way, text, Path(tempfile.mkdtemp(dir=tmp_path)) / "input") as path:
        assert [read(path), read(path)] == [expected, expected]


@pytest.mark.parametrize("way", WAYS)
def test_a_certificate_in_any_saved_form_loads_in_a_worker_and_on_reload(tmp_path: Path, way: str) -> None:
    with saved_as(way, self_signed(tmp_path).read_text(), tmp_path / "input") as path:
        config = load_config({"server.tls.cert_file": path, "server.tls.key_file": path}, {})
        Certificate(path, path)
        check_certificate(config)


@pytest.mark.ci
@pytest.mark.parametrize("way", full_except(WAYS, "pipe"))
def test_a_google_service_account_is_read_in_any_saved_form(tmp_path: Path, way: str) -> None:
    accounts = require_python("bleepstore.config.values.gcp_accounts", "google-auth")
    key = self_signed(tmp_path).read_text().partition("-----BEGIN CERTIFICATE")[0]
    account = {"private_key": key, "client_email": "ann@example.com", "token_uri": "http://127.0.0.1:1/token"}
    with saved_as(way, json.dumps(account, indent=1), tmp_path / "input") as path:
        assert accounts.credentials_in(path, "scope", "setting").service_account_email == "ann@example.com"


@pytest.mark.parametrize("way", WAYS)
def test_an_export_has_the_same_records_in_any_saved_form(tmp_path: Path, way: str) -> None:
    with saved_as(way, EXPORT, tmp_path / "input") as path, open_checked(path) as file:
        assert [parse(line) for _, line in file.numbered()] == [parse(line) for line in EXPORT.encode().splitlines()]


def test_errors_in_a_compressed_utf_16_export_count_empty_lines_in_the_line_number(tmp_path: Path) -> None:
    first, _, *rest = EXPORT.splitlines(keepends=True)
    (tmp_path / "input").write_bytes(gzip.compress(ENCODED["powershell"]("".join(["\n", first, '\n{"a" 1}\n', *rest]))))
    with (
        pytest.raises(ImportRefused, match="line 4: is not valid JSON at column 6"),
        open_checked(str(tmp_path / "input")),
    ):
        pass


def test_a_pipe_that_only_workers_read_is_read_before_they_are_forked(tmp_path: Path) -> None:
    with saved_as("pipe", SECRET, tmp_path) as path:
        load_config({"encryption.kms": "vault", "encryption.kms_key_id": "k", "encryption.kms_token_file": path}, {})
        assert Path(path).read_bytes() == b""  # the pipe is drained, as another worker would find it
        assert read_secret(path) == SECRET


def test_a_file_is_read_again_each_time(tmp_path: Path) -> None:
    for secret in ("one", "two"):
        (tmp_path / "secret").write_text(secret)
        assert read_secret(str(tmp_path / "secret")) == secret


@pytest.mark.parametrize(
    ("text", "said"),
    [("\r\n \n", "is empty"), ("#" * (SECRET_MAX_BYTES + 1), f"is over {SECRET_MAX_BYTES} bytes")],
    ids=["empty", "long"],
)
def test_an_empty_or_oversized_secret_is_rejected(tmp_path: Path, text: str, said: str) -> None:
    (tmp_path / "secret").write_text(text)
    for name in ("auth.secret_key_file", "encryption.keys_file"):
        with pytest.raises(ConfigError, match=said):
            load_config({name: str(tmp_path / "secret")}, {})


def test_an_oversized_configuration_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "big").touch()
    os.truncate(tmp_path / "big", TEXT_MAX_BYTES + 1)
    with pytest.raises(ConfigError, match=f"is over {TEXT_MAX_BYTES} bytes"):
        load_config({}, {}, str(tmp_path / "big"))


def test_a_master_key_after_a_comma_in_a_comment_is_still_loaded() -> None:
    keys = load_config({"encryption.keys": f"#old:{ONE},new:{TWO}"}, {}).encryption.keys
    assert [each.name for each in keys] == ["new"]


@pytest.mark.parametrize(
    ("text", "read", "place"),
    [
        *(
            (f"\nauth:\n  secret_key: {typed}\n", configured_secret, f"line 3, column {column}")
            for typed, column in [
                ("*hunter2", 15), ("!hunter2", 15), ("!hunter2!x y", 15), ("@hunter2", 15), ('"hunter2', 15),
                ("hunter2: x", 22), ("hunter2\x01", 22), ("!!int hunter2", 15), ("!!bool hunter2", 15),
            ]
        ),
        ("auth: {secret_key:hunter2}", configured_secret, "line 1, column 8"),
        ("auth: {secret_key: abc,hunter2}", configured_secret, "line 1, column 24"),
        ("auth:\n  secret_key: hunter2\n  secret_key: x", configured_secret, "line 3, column 3"),
        ("auth:\n  secret_key=hunter2: x", configured_secret, "auth.secret_key=… is not a setting"),
        ("[auth]\nsecret_key = hunter2\n", secret_in_toml, "line 2, column 14"),
        ("[auth]\nsecret_key = 'hunter2", secret_in_toml, "line 2, column 22"),
        ("""auth: {users: '[{"secret_key": hunter2}]'}""", configured_secret, "line 1, column 17"),
        (f"\n# keys\na:{ONE}, b:hunter2\n", key_names, "line 3, column 49"),
        ("\nann:x\nhunter2\n", listed_users, "line 3, column 8"),
        ("ann:hunter2 and more\n", listed_users, "line 1, column 5"),
        ('\n\n{"Rules": hunter2}', rule_ids, "line 3 column 11"),
    ],
)  # fmt: skip
def test_a_syntax_error_reports_its_position_without_revealing_secrets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, read: Callable[[str], object], place: str
) -> None:
    monkeypatch.chdir(tmp_path)
    with saved_as("plain", text, tmp_path / "input") as path, pytest.raises(ConfigError) as refused:
        read(path)
    assert place in str(refused.value)
    assert "hunter2" not in str(refused.value).replace(path, "")
