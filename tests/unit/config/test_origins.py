"""`storage.origins` and `--origin`."""

import json
import os

import pytest

from bleepstore.cli import main
from bleepstore.cli.config_show import as_yaml
from bleepstore.config import ConfigError, load_config
from bleepstore.config.display import shown
from bleepstore.config.loading import is_in_origin
from bleepstore.config.minio.data_dir import check_minio_data, why_no_origin
from bleepstore.config.sources.readers import GATEWAY_FLAGS, ORIGIN_FLAGS, WRITABLE_FLAGS
from bleepstore.config.values.origins import ORIGINS_MAX, Origin, folder_of
from bleepstore.minio.launch import ServeLaunch
from bleepstore.origins import startup
from bleepstore.origins.exclusions import exclusions
from tests.support.origins import write_files

NAS = {"backend": "directory", "path": "photos"}
KEY = "one:" + "A" * 43 + "="
KEYS = {"access_key_id": "key", "secret_access_key": "hush-hush"}


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def aws(**section):
    return {"backend": "aws", "aws": {"bucket": "abc", **section}}


def load(origins, flags=None):
    return load_config(flags, {"BLEEPSTORE_STORAGE_ORIGINS": json.dumps(origins)})


def test_paths_are_normalised_and_relative_to_their_source(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", "/home/ann")
    gcp = {"backend": "gcp", "gcp": {"bucket": "abc", "credentials_file": "key.json"}}
    write_files(tmp_path, {"etc/b.json": json.dumps({"storage": {"origins": {"1.nas": NAS, "g": gcp}}}).encode()})
    (tmp_path / "photos").mkdir()
    config = load_config({ORIGIN_FLAGS: "here=./etc/../a=b//\0home=~/c/"}, {}, "etc/b.json")
    nas, google, here, home = config.storage.origins
    assert (nas.path, google.gcp.credentials_file) == (f"{tmp_path}/etc/photos", f"{tmp_path}/etc/key.json")
    assert (here, home.path) == (Origin("here", "directory", f"{tmp_path}/a=b", attach_as="here"), "/home/ann/c")


def test_secrets_are_expanded_and_hidden(tmp_path):
    old = aws(prefix="/Ünï 1//+", access_key_id="key", secret_access_key="${OLD}")
    (file := tmp_path / "b.yaml").write_text(json.dumps({"storage": {"origins": {"old": old, "nas": NAS}}}))
    config = load_config({}, {"OLD": "hush-hush"}, str(file))
    assert config.storage.origins[0].aws.secret_access_key == "hush-hush"
    text = as_yaml(shown(config, {}))
    assert "hush-hush" not in text + repr(config)
    file.write_text(text)
    with pytest.raises(ConfigError, match="is the mask"):
        load_config({}, {}, str(file))
    file.write_text(text.replace("********", "hush-hush"))
    assert load_config({}, {}, str(file)).storage.origins == config.storage.origins


@pytest.mark.parametrize(
    ("origins", "flags", "message"),
    [
        ({"a:b": NAS}, {}, "not a valid origin name"),
        (dict.fromkeys(range(ORIGINS_MAX + 1), NAS), {}, "at most 1000 origins"),
        ({"a": {"backend": "local"}}, {}, "expected one of directory"),
        ({"a": {"backend": "azure"}}, {}, "a.azure.container is missing"),
        ({"a": {"backend": "azure", "azure": {"container": "abc"}}}, {}, "give account"),
        ({"a": aws(secret_key="hush-hush")}, {}, "did you mean aws.secret_access_key"),
        ({"a": aws(secret_access_key="hush-hush")}, {}, "give both"),
        ({"a": aws(**KEYS) | {"anonymous": True}}, {}, "cannot be combined"),
        ({"a": aws() | NAS}, {}, "a.aws: this section does not apply"),
        ({"a": NAS | aws()}, {}, "a.path: this key does not apply"),
        ({}, {ORIGIN_FLAGS: "/mnt/photos"}, "--origin: expected BUCKET=DIRECTORY"),
        ({}, {ORIGIN_FLAGS: "abc=https://a:hush-hush@host"}, "goes into storage.origins"),
        ({}, {ORIGIN_FLAGS: "Abc=photos"}, "that S3 allows"),
        ({"abc": NAS}, {ORIGIN_FLAGS: "abc=other"}, "two origins are named abc"),
        ({"a": NAS | {"attach_as": "abc"}}, {ORIGIN_FLAGS: "abc=other"}, "both attached as abc"),
        ({}, {ORIGIN_FLAGS: "abc=photos", "server.default_buckets": "abc:locked"}, "cannot be versioned or locked"),
        ({}, {ORIGIN_FLAGS: "abc=."}, "elsewhere with --data-dir"),
        ({"a": NAS}, {"data_dir": "."}, "overlaps the store's data directory"),
        ({"a": NAS}, {"storage.local.root_dir": "link/objects"}, "backend main"),
        ({"a": NAS}, {"storage.backends": '{"b": {"backend": "sqlite", "sqlite": {"path": "link/b"}}}'}, "backend b"),
        ({"a": NAS}, {"storage.backend": "erasure", "storage.erasure.disks": "d1,d2,link/d3"}, "overlaps"),
        ({"a": NAS}, {"auth.secret_key_file": "link/key"}, "auth.secret_key_file"),
        ({"a": aws(prefix="a/")}, {"storage.backend": "tiered", "storage.aws.bucket": "abc"}, "the cold tier"),
        (
            {"a": aws(endpoint_url="https://s3.eu-west-1.amazonaws.com/")},
            {"storage.backends": json.dumps({"b": aws(prefix="own/")})},
            "overlaps s3://abc/own/",
        ),
    ],
)
def test_a_mistake_is_named(tmp_path, origins, flags, message):
    (tmp_path / "link").symlink_to(write_files(tmp_path / "photos", {"key": b"hush-hush"}))
    with pytest.raises(ConfigError, match=message) as caught:
        load(origins, flags)
    assert "hush-hush" not in str(caught.value)


def test_neighbours_do_not_overlap():
    origins = {"a": NAS, "b": aws(prefix="old/"), "c": aws(endpoint_url="https://s3.example.com")}
    flags = {"data_dir": "photos-index", "storage.backends": json.dumps({"b": aws(prefix="own/")})}
    assert len(load(origins, flags).storage.origins) == 3
    assert load({"a": NAS}, {"metadata.sqlite.path": "./metadata.db"}).storage.origins


@pytest.mark.parametrize(("directory", "message"), [("etc", "the configuration"), ("keys", "secret_key_file")])
def test_the_configuration_and_its_users_keys_are_not_served(tmp_path, directory, message):
    text = b"auth: {users: [{name: ann, access_key: ann, secret_key_file: ../keys/ann}]}"
    write_files(tmp_path, {"etc/b.yaml": text, "keys/ann": b"the-secret-of-ann"})
    with pytest.raises(ConfigError, match=f"{message}.*would become an object"):
        load_config({ORIGIN_FLAGS: f"abc={directory}", "data_dir": "data"}, {}, "etc/b.yaml")


def test_an_origin_is_recognised_before_the_secrets_can_be_read(tmp_path):
    (tmp_path / "b.yaml").write_text(
        json.dumps({"auth": {"secret_key_file": "no"}, "storage": {"origins": {"a": NAS}}})
    )
    found = [is_in_origin(each, {ORIGIN_FLAGS: "abc=more"}, "b.yaml") for each in ("photos/data", "more", "data")]
    assert found == [True, True, False]


@pytest.mark.parametrize(
    ("format_", "file", "advice"), [(b"fs", "abc/k", "--gateway "), (b"xl-single", "abc/k/xl.meta", "migrate")]
)
def test_minios_data_gets_advice_for_its_format(tmp_path, format_, file, advice):
    write_files(tmp_path, {".minio.sys/format.json": b'{"format":"%b"}' % format_, file: b""})
    assert advice in why_no_origin(str(tmp_path))
    assert (why_no_origin("abc") is None) == (why_no_origin(".", is_gateway=True) is None) == (format_ == b"fs")
    with pytest.raises(ConfigError, match=advice):
        check_minio_data(".")


@pytest.mark.parametrize(("kind", "backend"), [("s3", "aws"), ("gcs", "gcp"), ("azure", "azure")])
def test_the_gateway_command_prints_a_valid_configuration(tmp_path, capsys, kind, backend):
    assert main(["minio", "gateway", kind, "--address", ":9000"]) == 2
    (line,) = (each for each in capsys.readouterr().err.splitlines() if "storage:" in each)
    (tmp_path / "b.yaml").write_text(line.replace("BUCKET", "abc").replace("URL", "https://s3.example.com"))
    (origin,) = load_config({}, {}, "b.yaml").storage.origins
    assert (origin.backend, origin.writable) == (backend, True)


def test_an_origin_is_writable_only_if_its_settings_or_a_flag_say_so(tmp_path):
    flags = {ORIGIN_FLAGS: "abc=a\0def=d", WRITABLE_FLAGS: "abc\0nas", GATEWAY_FLAGS: "root"}
    config = load({"nas": NAS, "old": aws()}, flags)
    assert [each.name for each in config.storage.origins if each.writable] == ["nas", "abc", "gateway"]
    assert config.storage.gateway == Origin("gateway", "directory", f"{tmp_path}/root", writable=True, gateway=True)
    assert load({"nas": NAS | {"gateway": True}}).storage.gateway.writable
    assert not load({"nas": NAS | {"gateway": True, "writable": False}}).storage.gateway.writable
    (tmp_path / "b.yaml").write_text(as_yaml(shown(config, {})))
    assert load_config({}, {}, "b.yaml").storage.origins == config.storage.origins


@pytest.mark.parametrize(
    ("origins", "flags", "message"),
    [
        ({}, {WRITABLE_FLAGS: "abc"}, "no origin named 'abc'"),
        ({"old": aws()}, {WRITABLE_FLAGS: "old"}, "set `writable: true`"),
        ({}, {GATEWAY_FLAGS: "s3://abc"}, "expected a directory"),
        ({}, {GATEWAY_FLAGS: "a\0b"}, "two origins are named gateway"),
        ({"nas": NAS | {"gateway": True}}, {GATEWAY_FLAGS: "a"}, "only one origin can be a gateway"),
        ({"nas": NAS | {"gateway": True, "attach_as": "abc"}}, {}, "cannot be combined"),
        ({"old": aws() | {"gateway": True, "anonymous": True}}, {}, "cannot be writable"),
        ({"old": aws(prefix="a") | {"writable": True}}, {}, "must end with a slash"),
        ({}, {GATEWAY_FLAGS: "a", "server.default_buckets": "abc:versioned"}, "cannot be versioned"),
        ({}, {GATEWAY_FLAGS: "a", "encryption.by_default": "true", "encryption.keys": KEY}, "never encrypted"),
        ({}, {GATEWAY_FLAGS: "a", "data_dir": "a/data"}, "overlaps the store's data directory"),
    ],
)
def test_a_mistake_about_writing_is_refused(origins, flags, message):
    with pytest.raises(ConfigError, match=message):
        load(origins, flags)


@pytest.mark.parametrize(
    "pattern",
    [
        "*.tmp", "private/", "photos/private", "./photos/private/", "/ph*/a/*.tmp", "*/private", "other/private",
        "/photos", "photos/", "**/a/private", "photos/**/b.tmp", "/**/private", "/ph**/private", "/p**.tmp", "/**.tmp",
        "**/photos/private", "/**/photos/private", "/ph**s/private", "ph**tmp",
    ],
)  # fmt: skip
def test_what_a_pattern_hides_in_the_root_stays_hidden_in_a_folders_bucket(pattern):
    folder = folder_of(Origin("nas", "directory", "/mnt", exclude=(pattern,), gateway=True), "photos")
    assert (folder.name, folder.path, folder.gateway) == ("nas/photos", "/mnt/photos", False)
    of_root = exclusions((pattern,))
    for key in ("b.tmp", "a/b.tmp", "private", "private/c", "a/private", "a/private/c", "other"):
        is_hidden = of_root.matched(f"photos/{key}") or of_root.matched(key)
        assert bool(exclusions(folder.exclude).matched(key)) == bool(is_hidden), key


def test_a_services_folder_extends_the_prefix():
    assert folder_of(load({"old": aws(prefix="a/") | {"gateway": True}}).storage.gateway, "b").aws.prefix == "a/b/"


@pytest.mark.parametrize(("data_dir", "is_prepared"), [("root", False), ("root/data", False), ("data", True)])
def test_root_never_prepares_a_gateways_directory_for_the_store(data_dir, is_prepared):
    assert ServeLaunch([], {GATEWAY_FLAGS: "root", "data_dir": data_dir}, None).store_directory()[1] is is_prepared


def test_the_check_names_a_folder_that_cannot_be_written(tmp_path, monkeypatch):
    write_files(tmp_path / "root", {"abc/k": b"", "def/k": b""})
    config = load({}, {GATEWAY_FLAGS: "root"})
    monkeypatch.setattr(os, "access", lambda path, *_, **__: not path.endswith("def"))
    (warning,) = startup.probe(config)
    assert warning.endswith(f"cannot write to {tmp_path}/root/def")
