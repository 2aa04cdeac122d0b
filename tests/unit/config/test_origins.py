"""`storage.origins` and `--origin`."""

import json

import pytest

from bleepstore.cli import main
from bleepstore.cli.config_show import as_yaml
from bleepstore.config import ConfigError, load_config
from bleepstore.config.display import shown
from bleepstore.config.loading import is_in_origin
from bleepstore.config.minio.data_dir import check_minio_data, why_no_origin
from bleepstore.config.sources.readers import ORIGIN_FLAGS
from bleepstore.config.values.origins import ORIGINS_MAX, Origin
from tests.support.origins import write_files

NAS = {"backend": "directory", "path": "photos"}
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
    ("format_", "file", "advice"), [(b"fs", "abc/k", "--origin BUCKET="), (b"xl-single", "abc/k/xl.meta", "migrate")]
)
def test_minios_data_gets_advice_for_its_format(tmp_path, format_, file, advice):
    write_files(tmp_path, {".minio.sys/format.json": b'{"format":"%b"}' % format_, file: b""})
    assert advice in why_no_origin(str(tmp_path))
    assert (why_no_origin("abc") is None) == (format_ == b"fs")
    with pytest.raises(ConfigError, match=advice):
        check_minio_data(".")


@pytest.mark.parametrize(("kind", "backend"), [("s3", "aws"), ("gcs", "gcp"), ("azure", "azure")])
def test_the_gateway_command_prints_a_valid_configuration(tmp_path, capsys, kind, backend):
    assert main(["minio", "gateway", kind, "--address", ":9000"]) == 2
    (line,) = (each for each in capsys.readouterr().err.splitlines() if "storage:" in each)
    (tmp_path / "b.yaml").write_text(line.replace("BUCKET", "abc").replace("URL", "https://s3.example.com"))
    assert load_config({}, {}, "b.yaml").storage.origins[0].backend == backend
