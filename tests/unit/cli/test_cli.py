"""The command line's flags, exit codes and output. The server itself is tested over HTTP."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest
import yaml

from bleepstore.cli import main
from bleepstore.config import all_settings, load_config
from bleepstore.config.paths.files import absolute
from bleepstore.metadata.sqlite.connections import open_writer
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.version import __version__
from tests import ROOT
from tests.support.ports import free_port


def run(*arguments: str, **environ: str) -> tuple[int, str, str]:
    kept = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app")}
    command = [sys.executable, "-m", "bleepstore", *arguments]
    done = subprocess.run(command, env=kept | environ, cwd=ROOT, capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout, done.stderr


@pytest.fixture(autouse=True)
def no_settings_around(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("BLEEPSTORE_")]:
        monkeypatch.delenv(name)


@pytest.mark.parametrize("asked", ["version", "--version"])
def test_the_version_is_printed(asked: str) -> None:
    assert run(asked) == (0, f"bleepstore {__version__}\n", "")


@pytest.mark.parametrize(("words", "code"), [("version", 0), ("config check --no-such-flag", 2)])
def test_a_command_that_has_used_tls_exits_before_the_libraries_clean_up(words: str, code: int) -> None:
    """OpenSSL's cleanup crashes only if a thread is in a TLS call at that moment. This cleanup always does."""
    if platform.libc_ver()[0] != "glibc":
        pytest.skip("only glibc has on_exit")
    program = (
        "import atexit, ctypes, ssl, sys; from bleepstore.cli import main; libc = ctypes.CDLL(None);"
        "libc.on_exit(libc.abort, None); atexit.register(print, 'Python has shut down'); sys.exit(main())"
    )
    environ = {"PYTHONPATH": str(ROOT / "app")}
    done = subprocess.run([sys.executable, "-c", program, *words.split()], env=environ, capture_output=True, text=True)
    assert (done.returncode, done.stdout.splitlines()[-1:]) == (code, ["Python has shut down"])


def test_an_unknown_setting_exits_with_code_2_and_a_one_line_error() -> None:
    code, out, err = run("config", "check", BLEEPSTORE_SERVER_PROT="1")
    assert (code, out) == (2, "")
    assert err == (
        "bleepstore: environment: BLEEPSTORE_SERVER_PROT is not a setting; did you mean BLEEPSTORE_SERVER_PORT?\n"
    )


@pytest.mark.parametrize(
    "arguments",
    [["serve", "--prot", "1"], ["srve"], [], ["serve", "--server.po", "1"], ["config"], ["--port", "1", "fsck"]],
)
def test_a_usage_error_exits_with_code_2(arguments: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    assert ended.value.code == 2
    assert capsys.readouterr().err.count("\n") <= 3


def test_the_error_for_a_mistyped_flag_suggests_the_closest_match(capsys: pytest.CaptureFixture[str]) -> None:
    for given, meant in (
        ("--server.prot", "--server.port"),
        ("--prot=1", "--port"),
        ("--verison", "`bleepstore --version`"),
        ("--hlep", "--help"),
        ("--tls.cert_file", "--server.tls.cert_file"),
    ):
        with pytest.raises(SystemExit):
            main(["serve", given, "my-password"])
        error = capsys.readouterr().err
        assert f"did you mean {meant}?" in error
        assert "my-password" not in error


@pytest.mark.parametrize(
    ("line", "ending"),
    [
        ("backup b --kep 3", "--kep; did you mean --keep?"),
        ("backup b --meta", "--meta; did you mean --metadata-only?"),
        ("admin users add ann --polcy=secret", "--polcy; did you mean --policy?"),
        ("admin status --endpont x", "--endpont; did you mean --endpoint-url?"),
        ("admin status --endpoint x", "--endpoint; did you mean --endpoint-url?"),
        ("admin apply f --diff", "--diff"),
        ("server /data --adress :1", "--adress; did you mean --address?"),
        ("fsck --server.prot 1", "--server.prot; did you mean --server.port?"),
        ("backup b --scratch-dir d", "--scratch-dir; did you mean --scratch?"),
        ("admin status --secret-key x", "--secret-key; did you mean --auth.secret_key?"),
        ("config check --engine x", "--engine; did you mean --metadata.engine?"),
        ("restore b --keep 3", "--keep"),
        ("migrate a --endpoint-url b", "--endpoint-url"),
        ("admin buckets fork a b --to 2h", "--to"),
        ("version --config x", "--config"),
        ("admin --json status", "--json; a command must come before its options"),
    ],
)
def test_advice_on_a_flag_comes_from_the_commands_own_flags(
    line: str, ending: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        main(line.split())
    assert ended.value.code == 2
    assert capsys.readouterr().err.endswith(f"unrecognized arguments: {ending}\n")


def help_of(capsys: pytest.CaptureFixture[str], *arguments: str) -> str:
    with pytest.raises(SystemExit) as ended:
        main(list(arguments))
    assert ended.value.code == 0
    return capsys.readouterr().out


def test_the_main_help_lists_each_command_once_under_a_subject(capsys: pytest.CaptureFixture[str]) -> None:
    text = help_of(capsys, "--help")
    with pytest.raises(SystemExit):
        main(["no-such-command"])
    choices = re.findall(r"[a-z-]+", capsys.readouterr().err.partition("choose from")[2])
    assert sorted(re.findall(r"^  ([a-z][a-z-]+)  ", text, re.MULTILINE)) == sorted(choices)
    assert "\nCheck and repair:\n  fsck  " in text


def test_help_settings_lists_every_setting(capsys: pytest.CaptureFixture[str]) -> None:
    text = help_of(capsys, "serve", "--help-settings")
    assert "usage" not in text
    for setting in all_settings().values():
        assert setting.flag in text
        assert setting.help.split()[0] in text
    assert "bleepstore-secret" not in text


@pytest.mark.parametrize("command", ["serve", "presign", "fsck", "backup"])
def test_the_help_of_a_command_names_the_common_flags(capsys: pytest.CaptureFixture[str], command: str) -> None:
    text = help_of(capsys, command, "--help")
    shown = ["--config", "--data-dir", "--help-settings"]
    if command == "serve":
        shown += ["--host", "--port", "--workers", "--log-level", "--log-format"]
    for flag in shown:
        assert flag in text


def test_config_show_prints_yaml_with_sources_and_without_secrets(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    users = '[{"name": "ann", "access_key": "ann-key", "secret_key": "hush-hush"}]'
    monkeypatch.setenv("BLEEPSTORE_AUTH_USERS", users)
    assert main(["config", "show", "--port", "9001", "--auth.secret_key", "top-secret"]) == 0
    text = capsys.readouterr().out
    assert "top-secret" not in text
    assert "hush-hush" not in text
    shown = yaml.safe_load(text)
    assert shown["server"]["port"] == 9001
    assert shown["auth"]["users"][0]["name"] == "ann"
    assert shown["metadata"]["sqlite"]["path"] == os.path.abspath("data/metadata.db")
    port = next(line for line in text.splitlines() if "port:" in line)
    assert port.endswith("# --server.port")


def test_the_default_configuration_shown_is_a_valid_file(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert main(["config", "show"]) == 0
    (tmp_path / "shown.yaml").write_text(capsys.readouterr().out)
    shown = load_config({}, {}, str(tmp_path / "shown.yaml"))
    assert shown.storage == absolute(load_config({}, {})).storage


def test_default_buckets_are_shown_as_they_are_written(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("BLEEPSTORE_SERVER_DEFAULT_BUCKETS", "photos,logs:versioned,site:versioned:download")
    assert main(["config", "show"]) == 0
    shown = yaml.safe_load(capsys.readouterr().out)
    assert shown["server"]["default_buckets"] == ["photos", "logs:versioned", "site:versioned:download"]


BACKEND = '{"cold": {"backend": "aws", "aws": {"bucket": "b", "secret_access_key": "hush-hush"}}}'
USER = '[{"name": "ann", "access_key": "ann-key", "secret_key": "hush-hush"}]'


@pytest.mark.ci
@pytest.mark.parametrize(
    ("flag", "value"),
    [
        ("--auth.secret_key", "hush-hush"),
        ("--observability.metrics_token", "hush-hush"),
        ("--storage.azure.connection_string", "hush-hush"),
        ("--auth.users", USER),
        ("--storage.backends", BACKEND),
    ],
)
def test_a_configuration_with_masked_secrets_is_rejected(
    flag: str, value: str, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    """Users may run `config show >bleepstore.yaml`, and the masking asterisks would be an easily guessed secret."""
    assert main(["config", "show", flag, value]) == 0
    (tmp_path / "shown.yaml").write_text(capsys.readouterr().out)
    assert main(["config", "check", "--config", str(tmp_path / "shown.yaml")]) == 2
    assert "replace it with the secret" in capsys.readouterr().err


def test_check_names_engines_that_do_not_exist(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["config", "check", "--metadata.engine", "sqlight", "--storage.backend", "memory"]) == 2
    assert capsys.readouterr().err == (
        "bleepstore: metadata.engine: sqlight does not exist; choose one of cosmos, dynamodb, firestore, local, memory, postgres, raft, redis, rocksdb, sqlite\n"
    )
    assert main(["config", "check", "--metadata.engine", "memory", "--storage.backend", "s4"]) == 2
    assert (
        "storage.backend: s4 does not exist; choose one of aws, azure, erasure, gcp, local, memory, sqlite"
        in capsys.readouterr().err
    )


def test_check_warns_of_a_server_without_authentication(capsys: pytest.CaptureFixture[str]) -> None:
    flags = ["--metadata.engine", "memory", "--storage.backend", "memory", "--port", str(free_port())]
    assert main(["config", "check", *flags]) == 0
    assert capsys.readouterr().err == ""
    assert main(["config", "check", *flags, "--auth.enabled", "false"]) == 0
    assert "anyone" in capsys.readouterr().err


@pytest.mark.parametrize("command", ["fsck", "sweep"])
def test_maintenance_commands_do_not_create_a_missing_store(
    command: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main([command, "--data-dir", str(tmp_path / "typo")]) == 2
    assert "does not exist" in capsys.readouterr().err
    assert not (tmp_path / "typo").exists()
    assert main([command, "--metadata.engine", "memory", "--storage.backend", "memory"]) == 2


@pytest.mark.parametrize(("schema", "advice"), [(5, "Start the server once"), (999, "written by a newer BleepStore")])
def test_fsck_rejects_another_schema_version_with_advice(
    schema: int, advice: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "metadata.db"
    SqliteStore.from_path(path).migrate()
    connection = open_writer(str(path), "full")
    connection.execute(f"PRAGMA user_version = {schema}")
    connection.close()
    assert main(["fsck", "--data-dir", str(tmp_path)]) == 2
    assert advice in capsys.readouterr().err


def test_a_presigned_url_names_server_object_and_time_to_live(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["presign", "get", "photos", "a b/ü.txt", "--expires", "60", "--host", "::1", "--port", "9001"]) == 0
    url = urlsplit(capsys.readouterr().out.strip())
    assert (url.scheme, url.netloc, url.path) == ("http", "[::1]:9001", "/photos/a%20b/%C3%BC.txt")
    query = parse_qs(url.query)
    assert query["X-Amz-Expires"] == ["60"]
    assert query["X-Amz-Credential"][0].startswith("bleepstore/")


def test_a_presigned_url_may_name_another_endpoint_and_user(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("BLEEPSTORE_AUTH_USERS", '[{"name": "ann", "access_key": "ann-key", "secret_key": "hush-hush"}]')
    assert main(["presign", "PUT", "b", "k", "--endpoint-url", "https://files.example.com/", "--user", "ann"]) == 0
    url = capsys.readouterr().out.strip()
    assert url.startswith("https://files.example.com/b/k?")
    assert "Credential=ann-key%2F" in url
    assert main(["presign", "PUT", "b", "k", "--endpoint-url", "127.0.0.1:9000"]) == 0
    assert capsys.readouterr().out.startswith("http://127.0.0.1:9000/b/k?")
    assert main(["presign", "PUT", "b", "k", "--user", "bob", "--metadata.engine", "memory"]) == 2
    assert "the users are root, ann. The keys of stored users cannot be read: " in capsys.readouterr().err


@pytest.mark.parametrize("seconds", ["0", "604801"])
def test_presign_rejects_an_expiry_of_zero_or_more_than_a_week(
    seconds: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["presign", "GET", "b", "k", "--expires", seconds]) == 2
    assert "604800" in capsys.readouterr().err


def test_the_version_command_imports_no_server_dependencies() -> None:
    code = (
        "import sys, bleepstore.cli; bleepstore.cli.main(['version']); "
        "print([m for m in ('flask', 'gunicorn', 'gevent', 'lxml', 'yaml', 'apsw') if m in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    assert done.stdout.splitlines()[-1] == "[]"
