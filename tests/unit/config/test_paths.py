"""Relative paths in a configuration file are resolved against its directory, not against the working directory."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from bleepstore.config import Config, ConfigError, load_config, load_with_sources
from bleepstore.config.checks.backends import config_of
from tests import ROOT

EVERY_PATH = """
server: {tls: {cert_file: tls/cert.pem, key_file: ./tls/key.pem}}
auth:
  secret_key_file: root.key
  users: [{name: ann, access_key: ann-key, secret_key_file: ann.key}]
metadata: {sqlite: {path: db/metadata.db}}
storage:
  local: {root_dir: ./objects}
  sqlite: {path: ../beside/objects.db}
  memory: {snapshot_path: snapshot}
  gcp: {credentials_file: gcp.json}
  backends:
    cold: {backend: local, local: {root_dir: cold}}
    cloud: {backend: gcp, gcp: {bucket: b, credentials_file: gcp.json}}
observability: {metrics_token_file: token, audit_file: audit.log}
"""


@pytest.fixture
def conf(tmp_path: Path) -> Path:
    """Create a directory for a configuration file, with the files that a configuration may name."""
    folder = tmp_path / "conf"
    (folder / "tls").mkdir(parents=True)
    for name in ("tls/cert.pem", "tls/key.pem", "gcp.json"):
        (folder / name).write_text("{}")
    for name in ("root", "ann"):
        (folder / f"{name}.key").write_text(f"{name}-secret\n")
    (folder / "token").write_text("metrics-token")
    return folder


@pytest.fixture
def away(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to an empty working directory that is not the configuration's directory."""
    folder = tmp_path / "away"
    folder.mkdir()
    monkeypatch.chdir(folder)
    return folder


def loaded(file: Path, text: str = "", **environ: str) -> Config:
    if text:
        file.write_text(text)
    return load_config({}, environ, str(file))


def leave_data(folder: Path) -> None:
    """Create the data that an earlier release would have left in its working directory."""
    (folder / "data" / "objects" / "blobs").mkdir(parents=True)
    (folder / "data" / "metadata.db").write_bytes(b"SQLite format 3\0")


# -- Relative to the file ----------------------------------------------------------------------------------------


def test_relative_paths_resolve_against_the_files_directory(conf: Path, away: Path) -> None:
    config = loaded(conf / "b.yaml", EVERY_PATH)
    storage = config.storage
    assert config.server.tls.cert_file == f"{conf}/tls/cert.pem"
    assert config.server.tls.key_file == f"{conf}/tls/key.pem"
    assert config.auth.secret_key == "root-secret"
    assert config.auth.users[0].secret_key == "ann-secret"
    assert config.metadata.sqlite.path == f"{conf}/db/metadata.db"
    assert storage.local.root_dir == f"{conf}/objects"
    assert storage.sqlite.path == f"{conf}/../beside/objects.db"
    assert storage.memory.snapshot_path == f"{conf}/snapshot"
    assert storage.gcp.credentials_file == f"{conf}/gcp.json"
    assert config_of(config, storage.backends[0]).storage.local.root_dir == f"{conf}/cold"
    assert config_of(config, storage.backends[1]).storage.gcp.credentials_file == f"{conf}/gcp.json"
    assert config.observability.metrics_token == "metrics-token"
    assert config.observability.audit_file == f"{conf}/audit.log"
    assert config.elsewhere == ()


def test_paths_do_not_depend_on_the_working_directory_or_how_the_file_is_named(
    conf: Path, away: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = loaded(conf / "b.yaml", EVERY_PATH)
    for folder, path in ((away, "../conf/b.yaml"), (conf, "b.yaml"), (conf / "tls", str(conf / "b.yaml"))):
        monkeypatch.chdir(folder)
        assert load_config({}, {}, path) == config
        assert load_config({}, {"BLEEPSTORE_CONFIG": path}) == config


def test_default_paths_resolve_against_the_files_directory(conf: Path, away: Path) -> None:
    """If a file sets only the path of the objects, the metadata path must not depend on the working directory."""
    config = loaded(conf / "b.yaml", "storage: {local: {root_dir: /srv/objects}}")
    assert config.metadata.sqlite.path == f"{conf}/data/metadata.db"
    assert config.storage.local.root_dir == "/srv/objects"


def test_paths_in_variables_and_flags_are_relative_to_the_working_directory(conf: Path, away: Path) -> None:
    (conf / "b.yaml").write_text(EVERY_PATH)
    environ = {"BLEEPSTORE_METADATA_SQLITE_PATH": "m.db"}
    config = load_config({"storage.local.root_dir": "o"}, environ, str(conf / "b.yaml"))
    assert (config.metadata.sqlite.path, config.storage.local.root_dir) == ("m.db", "o")
    backends = json.dumps({"cold": {"backend": "local", "local": {"root_dir": "cold"}}})
    config = load_config({"storage.backends": backends}, {}, str(conf / "b.yaml"))
    assert config_of(config, config.storage.backends[0]).storage.local.root_dir == "cold"


def test_the_data_directory_replaces_only_default_paths(conf: Path, away: Path) -> None:
    config = loaded(conf / "b.yaml", "storage: {local: {root_dir: objects}}", BLEEPSTORE_DATA_DIR="d")
    assert (config.metadata.sqlite.path, config.storage.local.root_dir) == ("d/metadata.db", f"{conf}/objects")


def test_paths_in_a_piped_file_resolve_against_the_data_or_working_directory(away: Path) -> None:
    """An example is `--config <(envsubst <template)`."""
    for environ, folder in (({}, away), ({"BLEEPSTORE_DATA_DIR": "/srv/store"}, Path("/srv/store"))):
        reading, writing = os.pipe()
        os.write(writing, b"storage: {local: {root_dir: objects}, sqlite: {path: s.db}}")
        os.close(writing)
        config = load_config({}, environ, f"/dev/fd/{reading}")
        os.close(reading)
        assert config.storage.local.root_dir == f"{folder}/objects"
        assert config.storage.sqlite.path == f"{folder}/s.db"


@pytest.mark.full
def test_data_paths_in_a_bind_mounted_file_resolve_against_the_data_directory(conf: Path, away: Path) -> None:
    """With `docker run -v ./bleepstore.yaml:/etc/bleepstore.yaml`, data next to the file is lost with the container."""
    (away / "b.yaml").write_text("auth: {secret_key_file: root.key}\nstorage: {local: {root_dir: ./data/objects}}")
    (conf / "b c.yaml").touch()
    code = (
        "from bleepstore.config import load_config; c = load_config({}, {'BLEEPSTORE_DATA_DIR': '/srv/store'}, 'b c.yaml');"
        "print(c.storage.local.root_dir, c.auth.secret_key)"
    )
    script = f'mount --bind "{away}/b.yaml" "b c.yaml" && exec "{sys.executable}" -c "{code}"'
    rights = ["-m"] if os.geteuid() == 0 else ["-r", "-m"]
    if subprocess.run(["unshare", *rights, "true"], capture_output=True).returncode != 0:
        pytest.skip("this container may not mount anything: run the tests with CAP_SYS_ADMIN")
    done = subprocess.run(
        ["unshare", *rights, "sh", "-c", script], cwd=conf, env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app")},
        capture_output=True, text=True,
    )  # fmt: skip
    assert (done.stdout, done.stderr) == ("/srv/store/data/objects root-secret\n", "")


# -- Links -------------------------------------------------------------------------------------------------------


def test_paths_in_a_symlinked_file_resolve_against_the_links_directory(conf: Path, away: Path, tmp_path: Path) -> None:
    """Kubernetes mounts `bleepstore.yaml -> ..data/bleepstore.yaml`, and the target of `..data` changes over time."""
    (conf / "b.yaml").write_text("storage: {local: {root_dir: objects}}")
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc" / "b.yaml").symlink_to(conf / "b.yaml")
    assert loaded(tmp_path / "etc" / "b.yaml").storage.local.root_dir == f"{tmp_path}/etc/objects"


def test_existing_data_next_to_a_symlinks_target_is_found(conf: Path, away: Path, tmp_path: Path) -> None:
    (conf / "b.yaml").write_text("{}")
    (tmp_path / "b.yaml").symlink_to(conf / "b.yaml")
    leave_data(conf)
    assert loaded(tmp_path / "b.yaml").metadata.sqlite.path == f"{conf}/data/metadata.db"


# -- Data of earlier versions ------------------------------------------------------------------------------------


def linked(conf: Path) -> Path:
    (conf / "link.yaml").symlink_to("b.yaml")
    return conf / "link.yaml"


def test_a_store_in_the_working_directory_is_neither_opened_nor_ignored(conf: Path, away: Path) -> None:
    leave_data(away)
    with pytest.raises(ConfigError, match="the working directory has a store") as refused:
        loaded(conf / "b.yaml", "{}")
    assert load_with_sources({}, {}, str(conf / "b.yaml"), reads_data=False), "some commands need only the keys"
    lines = str(refused.value).splitlines()
    for folder, advice in ((away, lines[2:4]), (conf, lines[5:7])):
        config = loaded(conf / "b.yaml", "\n".join(advice))
        assert config.metadata.path == f"{folder}/data/metadata.db"
        assert config.storage.local.root_dir == f"{folder}/data/objects"


def test_the_advice_names_each_section_once(conf: Path, away: Path) -> None:
    leave_data(away)
    with pytest.raises(ConfigError, match="the working directory has a store") as refused:
        loaded(conf / "b.yaml", "storage: {backends: {cold: {backend: local, local: {root_dir: cold}}}}")
    advice = "\n".join(str(refused.value).splitlines()[2:4]).replace("cold: {", "cold: {backend: local, ")
    config = loaded(conf / "b.yaml", advice)
    assert (config.storage.local.root_dir, config.metadata.path) == (f"{away}/data/objects", f"{away}/data/metadata.db")


def test_a_link_above_the_file_does_not_select_the_working_directory(conf: Path, away: Path, tmp_path: Path) -> None:
    leave_data(away)
    (tmp_path / "alias").symlink_to(conf)
    with pytest.raises(ConfigError, match="the working directory has a store"):
        loaded(tmp_path / "alias" / "b.yaml", "{}")


def test_the_working_directory_is_used_if_it_is_the_data_directory(conf: Path, away: Path) -> None:
    """A container whose file is in a read-only directory must find the data of its first start."""
    leave_data(away)
    text = "metadata: {sqlite: {path: data/metadata.db}}"
    assert loaded(conf / "b.yaml", text, BLEEPSTORE_DATA_DIR=str(away)).metadata.path == f"{away}/data/metadata.db"


def test_a_linked_file_uses_data_in_the_working_directory_and_suggests_settings(conf: Path, away: Path) -> None:
    leave_data(away)
    config = loaded(linked(conf), "storage: {backends: {cold: {backend: local, local: {root_dir: cold}}}}")
    assert config.metadata.sqlite.path == f"{away}/data/metadata.db"
    assert config.storage.local.root_dir == f"{away}/data/objects"
    # A directory that does not exist yet is created next to the existing data.
    assert config_of(config, config.storage.backends[0]).storage.local.root_dir == f"{away}/cold"
    assert [each.path for each in config.elsewhere] == [
        f"{away}/data/metadata.db", f"{away}/data/objects", f"{away}/cold",
    ]  # fmt: skip
    for each in config.elsewhere:
        written = yaml.safe_load(each.line)
        for name in each.setting.split("."):
            written = written[name]
        assert written == each.path


def test_adding_the_suggested_settings_ends_the_warning(
    conf: Path, away: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    leave_data(away)
    before = loaded(linked(conf), "{}")
    lines = "\n".join(each.line for each in before.elsewhere)
    monkeypatch.chdir(conf.parent)
    after = loaded(conf / "b.yaml", lines)
    assert (after.metadata.path, after.storage.local) == (before.metadata.path, before.storage.local)
    assert after.elsewhere == ()


def test_the_source_of_a_default_path_is_reported(conf: Path, away: Path) -> None:
    (conf / "b.yaml").write_text("{}")

    def source(path: Path | None) -> str:
        return load_with_sources({}, {}, path and str(path))[1]["metadata.sqlite.path"]

    assert source(None) == "default, relative to the current directory"
    assert source(conf / "b.yaml") == f"default, relative to {conf}"
    leave_data(away)
    assert source(linked(conf)) == f"default, with data outside {conf}"


def test_data_in_both_directories_is_rejected_and_both_are_named(conf: Path, away: Path) -> None:
    leave_data(away)
    leave_data(conf)
    with pytest.raises(ConfigError) as refused:
        loaded(conf / "b.yaml", "{}")
    for folder in (away, conf):
        assert f'metadata: {{sqlite: {{path: "{folder}/data/metadata.db"}}}}' in str(refused.value)
        assert f'storage: {{local: {{root_dir: "{folder}/data/objects"}}}}' in str(refused.value)
    # Signing a URL needs only the keys, so the location of the data does not matter.
    assert load_with_sources({}, {}, str(conf / "b.yaml"), reads_data=False)[0].metadata.sqlite.path.startswith(
        str(conf)
    )


def test_metadata_and_objects_found_in_different_directories_are_rejected(conf: Path, away: Path) -> None:
    """The metadata and the objects may belong to two different stores."""
    (conf / "data").mkdir()
    (conf / "data" / "metadata.db").write_bytes(b"x")
    (away / "data" / "objects" / "blobs").mkdir(parents=True)
    with pytest.raises(ConfigError, match="data in 2 directories"):
        loaded(conf / "b.yaml", "{}")


def test_existing_data_that_the_configuration_does_not_use_is_ignored(conf: Path, away: Path) -> None:
    leave_data(away)
    engines = "metadata: {engine: memory}\nstorage: {backend: sqlite}"
    assert loaded(conf / "b.yaml", engines).storage.sqlite.path == f"{conf}/data/objects.db"
    named = "metadata: {sqlite: {path: /srv/m.db}}\nstorage: {local: {root_dir: /srv/objects}}"
    assert loaded(conf / "b.yaml", named).elsewhere == ()


def test_two_paths_to_the_same_directory_do_not_conflict(conf: Path, away: Path) -> None:
    leave_data(conf)
    (away / "data").symlink_to(conf / "data")
    assert loaded(conf / "b.yaml", "{}").metadata.sqlite.path == f"{conf}/data/metadata.db"
    shared = "metadata: {sqlite: {path: ../conf/data/metadata.db}}\nstorage: {local: {root_dir: ../conf/data/objects}}"
    assert loaded(conf / "b.yaml", shared).elsewhere == ()


def test_each_key_file_falls_back_to_the_working_directory_separately(conf: Path, away: Path) -> None:
    (away / "old.key").write_text("old-secret")
    (away / "root.key").write_text("another-secret")
    users = "users: [{name: ann, access_key: ann-key, secret_key_file: old.key}]"
    config = loaded(conf / "b.yaml", f"auth: {{secret_key_file: root.key, {users}}}")
    assert config.auth.secret_key == "root-secret"
    assert config.auth.users[0].secret_key == "old-secret"
    with pytest.raises(ConfigError, match=f"cannot read {conf}/none.key"):
        loaded(conf / "b.yaml", "auth: {secret_key_file: none.key}")


# -- A file in a read-only directory -----------------------------------------------------------------------------


def test_new_data_goes_to_the_data_directory_if_the_files_directory_is_read_only(
    conf: Path, away: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In containers, the file is mounted under /etc and BLEEPSTORE_DATA_DIR points to the volume."""
    text = "storage: {backends: {cold: {backend: local, local: {root_dir: cold}}}}"
    (conf / "b.yaml").write_text(text)
    monkeypatch.setattr(os, "access", lambda path, mode: not str(path).startswith(str(conf)))
    config = loaded(conf / "b.yaml", BLEEPSTORE_DATA_DIR="/data")
    assert config_of(config, config.storage.backends[0]).storage.local.root_dir == "/data/cold"
    assert [each.line for each in config.elsewhere] == [
        'storage: {backends: {cold: {local: {root_dir: "/data/cold"}}}}'
    ]
    # Only the data directory can replace the file's directory, because the working directory may change.
    assert loaded(conf / "b.yaml").metadata.sqlite.path == f"{conf}/data/metadata.db"


# -- Paths that no shell has expanded ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("typed", "meant"),
    [('"/srv/x y"', "/srv/x y"), ("'/srv'", "/srv"), (" /srv ", "/srv"), ("~/store", "HOME/store"), ("~", "HOME"),
     ('"~/store"', "HOME/store"), ("/a~b", "/a~b"), ("/srv/it's", "/srv/it's")],
)  # fmt: skip
def test_paths_are_unquoted_trimmed_and_tilde_expanded(
    typed: str, meant: str, away: Path, conf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`docker --env-file` and lists in Compose files keep quotes. Neither they nor YAML expand "~"."""
    monkeypatch.setenv("HOME", "/home/ann")
    meant = meant.replace("HOME", "/home/ann")
    assert load_config({}, {"BLEEPSTORE_DATA_DIR": typed}).storage.local.root_dir == f"{meant}/objects"
    assert load_config({"data_dir": typed}, {}).metadata.sqlite.path == f"{meant}/metadata.db"
    assert load_config({}, {"BLEEPSTORE_METADATA_SQLITE_PATH": typed}).metadata.sqlite.path == meant
    text = yaml.safe_dump({"storage": {"local": {"root_dir": typed}}, "observability": {"audit_file": typed}})
    config = loaded(conf / "b.yaml", text)
    assert config.storage.local.root_dir == config.observability.audit_file == meant


def test_the_configuration_files_path_is_unquoted_and_tilde_expanded(
    conf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (conf / "b.yaml").write_text("server: {port: 9100}")
    monkeypatch.setenv("HOME", str(conf))
    for typed in ("~/b.yaml", f'"{conf}/b.yaml"'):
        assert load_config({}, {"BLEEPSTORE_CONFIG": typed}).server.port == 9100
        assert load_config({}, {}, typed).server.port == 9100
    with pytest.raises(ConfigError, match=r"--config: \$X is not expanded here"):
        load_config({}, {}, "$X/b.yaml")


@pytest.mark.parametrize("typed", ["~/store", '"/srv"', "$HOME/store"])
def test_an_existing_directory_with_the_unexpanded_name_is_still_used(typed: str, away: Path) -> None:
    (away / typed / "objects").mkdir(parents=True)
    config = load_config({}, {"BLEEPSTORE_DATA_DIR": typed})
    for path in (config.metadata.sqlite.path, config.storage.local.root_dir, config.storage.sqlite.path):
        assert os.path.realpath(path).startswith(f"{away}/{typed}/")


@pytest.mark.parametrize("typed", ["$HOME/store", "${HOME}/store", "~nobody-here/store"])
def test_a_path_with_a_variable_or_an_unknown_home_directory_is_rejected(typed: str, away: Path) -> None:
    for environ in ({"BLEEPSTORE_DATA_DIR": typed}, {"BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": typed}):
        with pytest.raises(ConfigError, match=r"^BLEEPSTORE_\w+: .* is not expanded here; write the full path"):
            load_config({}, environ)


def test_quotes_around_non_path_variables_are_stripped(away: Path) -> None:
    environ = {
        "BLEEPSTORE_SERVER_PORT": '"9100"',
        "BLEEPSTORE_SERVER_REGION": "'eu-1'",
        "BLEEPSTORE_AUTH_USERS": """'[{"name": "ann", "access_key": "a", "secret_key": "s"}]'""",
    }
    config = load_config({}, environ)
    assert (config.server.port, config.server.region, config.auth.users[0].name) == (9100, "eu-1", "ann")
