"""Configuration: the values of settings, the precedence of sources, and errors that suggest a fix."""

from __future__ import annotations

import base64
import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from hypothesis import given, strategies as st

from bleepstore.config import Config, ConfigError, User, all_settings, load_config, load_with_sources
from bleepstore.config.kinds import AutoOr, Choice, Flag, FlagOr, Integer, Setting, Size, TextList, UnlimitedOr
from bleepstore.config.paths.description import describe_locations
from bleepstore.config.paths.files import absolute
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.trash import Keep
from bleepstore.config.sources.readers import OTHER_VARIABLES
from bleepstore.config.values.buckets import DefaultBucket, DefaultBuckets
from bleepstore.config.values.keys import MasterKey, MasterKeyRing
from bleepstore.domain.names import canonical_id
from tests import ROOT

SETTINGS = all_settings()
# Settings that can be tested alone. The excluded ones must be consistent with each other, or name an existing file.
ALONE = [
    name
    for name in SETTINGS
    if not name.endswith("_file")
    and name
    not in (
        "auth.users",
        "auth.openid_config_url",
        "auth.openid_keys_url",
        "storage.backends",
        "storage.origins",
        "storage.tiered.directory",
        "server.host",
        "server.grpc_bind",  # needs an optional package
        "encryption.by_default",
        "encryption.kms",
        "cluster.read_consistency",
        "cluster.peers",
        "storage.erasure.disks",
        "notifications.targets",
        "queue.enabled",
    )
]


def value_at(config: Config, path: str) -> object:
    value: object = config
    for name in path.split("."):
        value = getattr(value, name)
    return value


def other_value(setting: Setting, draw: st.DataObject) -> tuple[str, object]:
    """Draw a string for a setting, and return it with its parsed value."""
    kind = setting.kind
    if isinstance(kind, AutoOr | UnlimitedOr):
        kind = kind.kind
    if isinstance(kind, FlagOr):
        return draw.draw(st.sampled_from([("true", True), ("false", False), (kind.word, kind.word)]))
    if isinstance(kind, Flag):
        return draw.draw(st.sampled_from([("true", True), ("false", False), ("on", True), ("0", False)]))
    if isinstance(kind, Integer | Size):
        number = draw.draw(st.integers(kind.minimum, kind.maximum))
        return str(number), number
    if isinstance(kind, Choice | Keep):
        name = draw.draw(st.sampled_from(kind.names if isinstance(kind, Choice) else ("off", "1h", "1d12h")))
        return name, name
    if isinstance(kind, DefaultBuckets):
        names = draw.draw(st.lists(st.text("abcdefghij", min_size=3, max_size=9), max_size=4, unique=True))
        return ",".join(f"{name}:versioned" for name in names), tuple(DefaultBucket(name, True) for name in names)
    if isinstance(kind, MasterKeyRing):
        names = draw.draw(st.lists(st.text("abcdefghij", min_size=1, max_size=9), max_size=4, unique=True))
        text = ",".join(f"{name}:{base64.b64encode(bytes(32)).decode()}" for name in names)
        return text, tuple(MasterKey(name, bytes(32)) for name in names)
    if setting.path == "server.trusted_proxies":
        networks = draw.draw(st.lists(st.ip_addresses().map(str), max_size=3))
        return ",".join(networks), tuple(networks)
    if setting.path.endswith(("_bind", "_addr")):
        port = draw.draw(st.integers(9_100, 65_535))
        texts = ["", f"127.0.0.1:{port}", f"[::1]:{port}"]
        # The default secret key is public, so the admin API may listen only on loopback.
        texts += [] if setting.path == "server.admin_bind" else [f":{port}", f"host-1.example:{port}"]
        texts += ["auto"] if setting.path in ("server.admin_bind", "server.console_bind") else []
        text = draw.draw(st.sampled_from(texts))
        return text, text
    words = st.text("abcdefghijklmnopqrstuvwxyz0123456789", min_size=1, max_size=20)
    if isinstance(kind, TextList):
        names = st.builds("http://{}:4001".format, words) if setting.path == "metadata.raft.urls" else words
        texts = draw.draw(st.lists(names, max_size=4))
        return ",".join(texts), tuple(texts)
    text = draw.draw(words.map("s3://{}".format) if setting.path == "backup.repository" else words)
    if setting.path.endswith(("endpoint_url", "console_url", "public_url", "cosmos.endpoint")):
        text = f"https://{text}.example.com"
    return text, text


def with_defaults_of(folder: Path) -> Config:
    """Return the default configuration for a configuration file in `folder`."""
    return absolute(load_config({"data_dir": f"{folder}/data"}, {}))


@pytest.fixture(autouse=True, scope="module")
def elsewhere(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Run in an empty working directory. Otherwise a `data` directory in the checkout would be used."""
    with contextlib.chdir(tmp_path_factory.mktemp("elsewhere")):
        yield


def file_with(tmp_path: Path, text: str) -> str:
    path = tmp_path / "bleepstore.yaml"
    path.write_text(text)
    return str(path)


def nested(path: str, value: object) -> dict[str, object]:
    head, dot, tail = path.partition(".")
    return {head: nested(tail, value) if dot else value}


# -- Sources and their precedence --------------------------------------------------------------------------------


@given(path=st.sampled_from(ALONE), draw=st.data())
def test_random_values_mean_the_same_in_a_file_a_variable_and_a_flag(
    tmp_path_factory: pytest.TempPathFactory, path: str, draw: st.DataObject
) -> None:
    """Each run draws only some of the settings. test_sources.py tries all of them."""
    text, value = other_value(SETTINGS[path], draw)
    folder = tmp_path_factory.mktemp("config")
    file = file_with(folder, yaml.safe_dump(nested(path, text)))
    in_file = f"{folder}/{value}" if isinstance(SETTINGS[path].kind, FilePath) else value
    assert value_at(load_config({}, {}, file), path) == in_file
    assert value_at(load_config({}, {SETTINGS[path].variable: text}), path) == value
    assert value_at(load_config({path: text}, {}), path) == value


def test_variables_are_named_after_the_settings_without_clash() -> None:
    assert SETTINGS["server.tls.cert_file"].variable == "BLEEPSTORE_SERVER_TLS_CERT_FILE"
    assert len({setting.variable for setting in SETTINGS.values()}) == len(SETTINGS)


def test_a_flag_wins_over_a_variable_and_a_variable_over_the_file(tmp_path: Path) -> None:
    file = file_with(tmp_path, "server: {port: 1111, region: from-file, log_level: debug}")
    environ = {"BLEEPSTORE_SERVER_PORT": "2222", "BLEEPSTORE_SERVER_REGION": "from-variable"}
    config, sources = load_with_sources({"server.port": "3333"}, environ, file)
    assert (config.server.port, config.server.region, config.server.log_level) == (3333, "from-variable", "debug")
    assert {name: source for name, source in sources.items() if name.startswith("server.")} == {
        "server.port": "--server.port",
        "server.region": "BLEEPSTORE_SERVER_REGION",
        "server.log_level": f"{file}: server.log_level",
    }


def test_defaults_need_no_file() -> None:
    config = load_config({}, {})
    assert config == Config()
    assert (config.server.host, config.server.port, config.server.workers) == ("127.0.0.1", 9000, "auto")


def test_the_file_may_be_named_by_a_variable_and_may_be_empty(tmp_path: Path) -> None:
    assert load_config({}, {"BLEEPSTORE_CONFIG": file_with(tmp_path, "server: {port: 9100}")}).server.port == 9100
    assert load_config({}, {}, file_with(tmp_path, "server:\n")) == with_defaults_of(tmp_path)
    assert load_config({}, {}, file_with(tmp_path, "")) == with_defaults_of(tmp_path)


def test_importing_the_configuration_loads_no_yaml_and_no_web_framework() -> None:
    code = (
        "import sys, bleepstore.config; print([m for m in ('yaml', 'flask', 'gevent', 'argparse') if m in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    assert done.stdout.strip() == "[]"


def test_the_adoption_token_is_empty_unless_set() -> None:
    assert load_config({}, {}).storage.adopt == ""
    assert load_config({"storage.adopt": "c0ffee-1"}, {}).storage.adopt == "c0ffee-1"
    assert load_config({}, {"BLEEPSTORE_STORAGE_ADOPT": "c0ffee-1"}).storage.adopt == "c0ffee-1"


# -- Examples in the documentation -------------------------------------------------------------------------------


def test_the_example_file_shows_every_setting_with_its_default() -> None:
    example = ROOT / "bleepstore.example.yaml"
    config, sources = load_with_sources({}, {}, str(example))
    assert config == with_defaults_of(ROOT)
    assert set(sources) == set(SETTINGS)


def pages() -> str:
    """Return the text of the README and of all pages in docs/."""
    return "\n".join(page.read_text() for page in (ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))))


# The first lines of YAML examples that are not server configuration. They are for Prometheus, the chart, Compose and
# `bleepstore admin apply`.
OTHERS = ("scrape_configs:", "services:", "buckets:", "storage:\n  s3:", "dbs:", "- alert:", "- record:", "metrics:")


def test_yaml_in_the_documentation_is_a_valid_configuration(tmp_path: Path) -> None:
    values = (ROOT / "docs/start/kubernetes.md").read_text()  # chart values, which tests/packaging/helm renders
    blocks = [block.split("```")[0] for block in pages().replace(values, "").split("```yaml\n")[1:]]
    ours = [block for block in blocks if not block.startswith(OTHERS)]
    assert len(ours) > 4
    (tmp_path / "master-keys").write_text(f"2026:{base64.b64encode(bytes(32)).decode()}\n")
    (tmp_path / "cluster-secret").write_text("s" * 64)
    for block in ours:
        text = block
        for name in ("master-keys", "cluster-secret"):
            text = text.replace(f"/etc/bleepstore/{name}", str(tmp_path / name))
        load_config({}, {"WEBHOOK_SECRET": f"whsec_{base64.b64encode(bytes(32)).decode()}"}, file_with(tmp_path, text))


NO_SETTINGS = ("backup.failed", "metadata.db", "metadata.db.damage", "metadata.db.converted")


@pytest.mark.ci
def test_settings_and_variables_named_in_the_documentation_exist() -> None:
    import re

    text = pages()
    variables = {setting.variable for setting in SETTINGS.values()}
    named = set(re.findall(r"\bBLEEPSTORE_[A-Z_]+[A-Z]\b", text))
    assert named - variables <= OTHER_VARIABLES | {"BLEEPSTORE_TEST_METADATA"}  # the guide for engines names it
    sections = "|".join({name.partition(".")[0] for name in SETTINGS})
    source = "".join(path.read_text() for path in (ROOT / "app").rglob("*.py"))
    for name in set(re.findall(rf"`(?:--)?((?:{sections})\.[a-z_.]+)`", text)) - set(NO_SETTINGS):
        is_event = re.search(rf'\(\s*"{re.escape(name)}"(, extra=|, exc_info=|,\n|\))', source)
        assert is_event or any(known == name or known.startswith(name + ".") for known in SETTINGS), name


# -- Errors ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("server: {prot: 9000}", "server.prot is not a setting; did you mean server.port?"),
        ("sever: {port: 9000}", "sever is not a setting; did you mean server?"),
        ("data_dir: /srv", "data_dir is not a setting; use --data-dir"),
        ("storage: {data_dir: /srv}", "storage.data_dir is not a setting; use --data-dir"),
        ("cluster: {datadir: /srv}", "did you mean cluster.data_dir?"),
        ("port: 9000", "port is not a setting; did you mean server.port?"),
        ("storage: {root_dir: x}", "did you mean storage.local.root_dir?"),
        ("server: {tls: {cert: x}}", "did you mean server.tls.cert_file?"),
        ("server: 9000", "server is a section"),
        ("- server", "expected sections"),
        ("server: {port: 9000, port: 9001}", "port is given twice"),
        ("server: {port: [1, 2]}", "server.port: expected a whole number from 1 to 65535, not [1, 2]"),
        ("server: {port: 70000}", "from 1 to 65535, not 70000"),
        ("server: {port: true}", "not True"),
        ("server: {port:}", "not nothing"),
        ("server: {workers: many}", "expected auto, or a whole number from 0 to 64, not 'many'"),
        ("server: {max_object_size_bytes: 5.5B}", "expected bytes"),
        ("server: {log_level: loud}", "expected one of debug, info, warning, error, not 'loud'"),
        ("auth: {enabled: maybe}", "expected true or false, not 'maybe'"),
        ("server: {domain: 'a b'}", "expected a host name"),
        ("metadata: {sqlite: {path: ''}}", "must not be empty"),
        ("cluster: {read_consistency: session}", "applies only to metadata.engine: raft; sqlite always shows"),
        ("auth: {access_key: 'a/b'}", 'must not contain "/"'),
        ("server: [", "is not valid YAML"),
        ("server: !!python/object/apply:os.system [id]", "is not valid YAML"),
    ],
)
def test_an_invalid_file_is_rejected_with_its_path_and_advice(tmp_path: Path, text: str, says: str) -> None:
    file = file_with(tmp_path, text)
    with pytest.raises(ConfigError) as refused:
        load_config({}, {}, file)
    assert str(refused.value).startswith(file) or "access key" in str(refused.value)
    assert says in str(refused.value)


def test_the_raft_engine_accepts_a_read_consistency_setting(tmp_path: Path) -> None:
    text = "metadata: {engine: raft, raft: {urls: ['http://node:4001']}}\ncluster: {read_consistency: session}"
    assert load_config({}, {}, file_with(tmp_path, text)).cluster.read_consistency == "session"


def test_a_missing_file_is_named_in_the_error() -> None:
    with pytest.raises(ConfigError, match=r"/no/such\.yaml: cannot be read: No such file"):
        load_config({}, {}, "/no/such.yaml")


def test_an_unknown_variable_is_rejected_with_the_closest_match() -> None:
    with pytest.raises(ConfigError, match="environment: BLEEPSTORE_SERVER_PROT .* did you mean BLEEPSTORE_SERVER_PORT"):
        load_config({}, {"BLEEPSTORE_SERVER_PROT": "1"})


def test_an_unknown_override_is_rejected() -> None:
    with pytest.raises(ConfigError, match=r"did you mean server\.host"):
        load_config({"server.hots": "x"}, {})


@pytest.mark.parametrize(
    ("variable", "value"),
    [
        ("BLEEPSTORE_REQUIRE_COMPONENTS", "1"),
        ("BLEEPSTORE_TEST_ANYTHING", "x"),
        ("BLEEPSTORE_SERVICE_HOST", "10.0.0.7"),
        ("BLEEPSTORE_SERVICE_PORT_HTTP", "9000"),
        ("BLEEPSTORE_PORT", "tcp://10.0.0.7:9000"),
        ("BLEEPSTORE_PORT_9000_TCP_ADDR", "10.0.0.7"),
        ("BLEEPSTORE_SERVER_PORT", "tcp://10.0.0.7:9000"),
        ("BLEEPSTORE_SERVER_SERVICE_HOST", "10.0.0.7"),
    ],
)
def test_variables_set_by_kubernetes_or_the_test_suite_are_ignored(variable: str, value: str) -> None:
    """Kubernetes sets such variables in pods when a service is called "bleepstore" or "bleepstore-server"."""
    assert load_config({}, {variable: value}) == Config()


# -- The data directory ------------------------------------------------------------------------------------------


def test_the_data_directory_holds_database_and_objects() -> None:
    config = load_config({"data_dir": "/srv/bleep"}, {})
    assert config.metadata.sqlite.path == "/srv/bleep/metadata.db"
    assert config.storage.local.root_dir == "/srv/bleep/objects"
    assert config.data_dir == "/srv/bleep"
    assert load_config({}, {"BLEEPSTORE_DATA_DIR": "/srv/bleep"}) == config


def test_an_explicit_path_overrides_the_data_directory() -> None:
    config = load_config({"data_dir": "/srv"}, {"BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR": "/big/objects"})
    assert (config.metadata.sqlite.path, config.storage.local.root_dir) == ("/srv/metadata.db", "/big/objects")


@pytest.mark.parametrize(
    ("engine", "setting", "leaf"),
    [("rocksdb", "metadata.rocksdb.path", "metadata.rocksdb"), ("local", "metadata.local.root_dir", "metadata")],
)
def test_other_engines_keep_their_files_in_the_data_directory(engine: str, setting: str, leaf: str) -> None:
    config = load_config({"data_dir": "/srv/bleep", "metadata.engine": engine}, {})
    assert (config.metadata.path, config.data_dir) == (f"/srv/bleep/{leaf}", "/srv/bleep")
    config = load_config({"data_dir": "/srv/bleep", "metadata.engine": engine, setting: "/fast/rows/"}, {})
    assert (config.metadata.path, config.data_dir) == ("/fast/rows", "/fast")
    with pytest.raises(ConfigError, match=f"{setting}: must not be empty"):
        load_config({"metadata.engine": engine, setting: ""}, {})


def test_a_metadata_server_is_described_without_its_password() -> None:
    config = load_config({"metadata.engine": "redis", "metadata.redis.url": "rediss://me:secret@db:6380/2"}, {})
    assert describe_locations(config)["metadata"] == "redis at rediss://db:6380/2"
    assert config.metadata.path == ""
    config = load_config({"metadata.engine": "dynamodb", "metadata.dynamodb.table": "rows"}, {})
    assert describe_locations(config)["metadata"] == "dynamodb: rows"


def test_an_in_memory_store_has_no_data_directory() -> None:
    config = load_config({"metadata.engine": "memory", "storage.backend": "memory"}, {})
    assert config.data_dir is None


# -- Credentials -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("host", ["0.0.0.0", "::", "10.1.2.3", "files.example.com"])
def test_default_credentials_are_rejected_off_loopback_with_advice(host: str) -> None:
    """S-13, first half."""
    with pytest.raises(ConfigError, match="BLEEPSTORE_AUTH_SECRET_KEY"):
        load_config({"server.host": host}, {})
    assert load_config({"server.host": host, "auth.secret_key": "something-else"}, {}).server.host == host
    assert load_config({"server.host": host, "auth.enabled": "false"}, {}).server.host == host


@pytest.mark.parametrize("bind", [":9002", "0.0.0.0:9002", "192.0.2.1:9002"])
def test_default_credentials_are_rejected_for_an_admin_listener_off_loopback(bind: str) -> None:
    with pytest.raises(ConfigError, match="choose a secret key.*server.admin_bind is"):
        load_config({"server.admin_bind": bind}, {})
    assert load_config({"server.admin_bind": bind, "auth.secret_key": "a-secret-of-ours"}, {})
    assert load_config({"server.admin_bind": "127.0.0.1:9002"}, {})


@pytest.mark.parametrize("host", ["127.0.0.1", "127.8.8.8", "::1", "localhost"])
def test_default_credentials_are_accepted_on_loopback(host: str) -> None:
    assert load_config({"server.host": host}, {}).auth.secret_key == "bleepstore-secret"


def test_a_secret_is_read_from_its_file_without_the_line_end(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("from a file".replace(" ", "-") + "\n")
    environ = {"BLEEPSTORE_AUTH_SECRET_KEY_FILE": str(tmp_path / "secret")}
    assert load_config({}, environ).auth.secret_key == "from-a-file"
    assert load_config({"auth.secret_key": "by-flag"}, environ).auth.secret_key == "by-flag"


def test_a_secret_and_its_file_from_one_source_are_rejected(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("x")
    environ = {"BLEEPSTORE_AUTH_SECRET_KEY_FILE": str(tmp_path / "secret"), "BLEEPSTORE_AUTH_SECRET_KEY": "y"}
    with pytest.raises(ConfigError, match="leave one of them out"):
        load_config({}, environ)


@pytest.mark.parametrize("content", ["", "\n", "x" * 5000])
def test_an_empty_or_oversized_secret_file_is_rejected(tmp_path: Path, content: str) -> None:
    (tmp_path / "secret").write_text(content)
    with pytest.raises(ConfigError, match=r"auth\.secret_key_file"):
        load_config({"auth.secret_key_file": str(tmp_path / "secret")}, {})


@pytest.mark.parametrize("text", ["9100", ":", ":0", ":65536", ":x", "a b:9100", "::1:9100", "[::1]", "http://h:1"])
def test_an_invalid_listen_address_is_rejected(text: str) -> None:
    with pytest.raises(ConfigError, match=r"observability\.metrics_bind"):
        load_config({"observability.metrics_bind": text}, {})


@pytest.mark.parametrize("text", [":9000", "127.0.0.1:9000", "0.0.0.0:9000", "[::]:9000"])
def test_the_metrics_listener_cannot_use_the_s3_address(text: str) -> None:
    with pytest.raises(ConfigError, match=r"observability\.metrics_bind: port 9000 is already used by S3"):
        load_config({"observability.metrics_bind": text}, {})
    assert load_config({"observability.metrics_bind": "127.0.0.2:9000"}, {}).observability.metrics_bind


def test_the_metrics_token_may_be_long_and_is_never_shown(tmp_path: Path) -> None:
    token = "t" * 1_000
    (tmp_path / "token").write_text(token + "\n")
    path = str(tmp_path / "token")
    assert load_config({"observability.metrics_token_file": path}, {}).observability.metrics_token == token
    assert SETTINGS["observability.metrics_token"].is_secret
    with pytest.raises(ConfigError) as caught:
        load_config({"observability.metrics_token": "hush hush"}, {})
    assert "hush" not in str(caught.value)


ANN = {"name": "ann", "access_key": "ann-key", "secret_key": "ann-secret"}


def test_users_come_from_yaml_json_and_secret_files(tmp_path: Path) -> None:
    (tmp_path / "ann").write_text("ann-secret\n")
    by_file = {"name": "ann", "access_key": "ann-key", "secret_key_file": str(tmp_path / "ann")}
    expected = (User("ann", canonical_id("ann"), "ann-key", "ann-secret"),)
    assert load_config({}, {}, file_with(tmp_path, yaml.safe_dump({"auth": {"users": [ANN]}}))).auth.users == expected
    assert load_config({}, {"BLEEPSTORE_AUTH_USERS": json.dumps([by_file])}).auth.users == expected
    assert load_config({"auth.users": json.dumps([ANN | {"id": "0" * 64}])}, {}).auth.users[0].id == "0" * 64


@pytest.mark.full
def test_at_most_ten_thousand_users_are_accepted(tmp_path: Path) -> None:
    lines = [f'    - {{name: "{n}", access_key: "key-{n}", secret_key: "secret-{n}"}}' for n in range(10_001)]
    head = "auth:\n  users:\n"
    users = load_config({}, {}, file_with(tmp_path, head + "\n".join(lines[:-1]))).auth.users
    assert users[-1] == User("9999", canonical_id("9999"), "key-9999", "secret-9999")
    with pytest.raises(ConfigError, match="at most 10000 users"):
        load_config({}, {}, file_with(tmp_path, head + "\n".join(lines)))


@pytest.mark.parametrize(
    ("users", "says"),
    [
        ([ANN | {"acess_key": "x"}], "users[0]: acess_key is not a setting; did you mean access_key?"),
        ([{"name": "ann", "access_key": "k"}], "users[0]: secret_key is missing"),
        ([ANN | {"secret_key_file": "/x"}], "both given"),
        ([ANN | {"id": "short"}], "64 hexadecimal digits"),
        ([ANN | {"access_key": 7}], "put it in quotes"),
        ([ANN, ANN], "two users have the same name, ann"),
        ([ANN, ANN | {"name": "bob"}], "two users have the same access_key, ann-key"),
        ([ANN | {"name": "root"}], "two users have the same name, root"),
        ([ANN | {"access_key": "bleepstore"}], "two users have the same access_key, bleepstore"),
        ([ANN | {"id": canonical_id("root")}], "two users have the same id"),
        (["ann"], "users[0]: expected name, access_key"),
        ("ann", "expected a list"),
    ],
)
def test_invalid_users_are_rejected(users: object, says: str) -> None:
    with pytest.raises(ConfigError) as refused:
        load_config({"auth.users": json.dumps(users)}, {})
    assert says in str(refused.value)
    assert "ann-secret" not in str(refused.value)


@pytest.mark.parametrize("text", ['{"secret_key": "hush"', "hush"])
def test_configuration_errors_show_no_secret(text: str) -> None:
    with pytest.raises(ConfigError) as refused:
        load_config({"auth.users": text}, {})
    assert "hush" not in str(refused.value)
    with pytest.raises(ConfigError) as refused:
        load_config({"auth.secret_key": "hush \x01"}, {})
    assert "hush" not in str(refused.value)
    assert "hush" not in repr(User("ann", "0" * 64, "key", "hush"))


# -- TLS and sizes -----------------------------------------------------------------------------------------------


def test_tls_requires_an_existing_certificate_and_key_file(tmp_path: Path) -> None:
    (tmp_path / "pem").write_text("x")
    pem = str(tmp_path / "pem")
    with pytest.raises(ConfigError, match="key_file: is needed as well"):
        load_config({"server.tls.cert_file": pem}, {})
    with pytest.raises(ConfigError, match="cert_file: is needed as well"):
        load_config({"server.tls.key_file": pem}, {})
    with pytest.raises(ConfigError, match=r"--server\.tls\.key_file: cannot read .*/none: No such file"):
        load_config({"server.tls.cert_file": pem, "server.tls.key_file": str(tmp_path / "none")}, {})
    tls = {"server.tls.cert_file": pem, "server.tls.key_file": pem}
    assert load_config(tls, {}).server.tls.cert_file == pem


@pytest.mark.parametrize(
    ("text", "size"), [("5GiB", 5 << 30), ("5 GB", 5 * 10**9), ("1_024", 1024), ("64kib", 65536), ("7b", 7), ("7", 7)]
)
def test_sizes_may_have_units(text: str, size: int) -> None:
    assert load_config({"server.max_object_size_bytes": text}, {}).server.max_object_size_bytes == size


def test_sizes_may_have_fractions_of_a_unit_but_not_of_a_byte() -> None:
    def size_of(text: str) -> object:
        return load_config({"storage.reserve_bytes": text}, {}).storage.reserve_bytes

    for text, size in {"1.5 GB": 1_500_000_000, ".5MiB": 1 << 19, "0.1 KiB": 102, "4.35 TB": 4_350 * 10**9}.items():
        assert size_of(text) == size
    for text in ("1.5", "1.5 B", "1,5 GB", "1.5.0 GB", "1. GB", "1.5_0 GB", "-0.5 GB", "1e3 GB"):
        with pytest.raises(ConfigError, match="expected auto, or bytes"):
            size_of(text)


def test_signing_hosts_may_be_written_with_commas_and_ports() -> None:
    config = load_config({"server.signing_hosts": "minio:9000, localhost:9000,[::1]:9000,"}, {})
    assert config.server.signing_hosts == ("minio:9000", "localhost:9000", "[::1]:9000")


def test_several_domains_may_be_written_with_commas() -> None:
    assert (
        load_config({"server.domain": "s3.example.com, s3.internal"}, {}).server.domain == "s3.example.com, s3.internal"
    )
    with pytest.raises(ConfigError, match="expected a host name"):
        load_config({"server.domain": "s3.example.com,a b"}, {})


def test_the_region_may_be_empty() -> None:
    assert load_config({"server.region": ""}, {}).server.region == ""


def test_the_charts_spare_key_is_off_if_the_operator_has_an_identity_key(tmp_path: Path) -> None:
    def spare(**auth: str) -> str:
        environ = {f"BLEEPSTORE_AUTH_{name.upper()}": value for name, value in auth.items()}
        return load_config(environ=environ | {"CHART_SPARE_IDENTITY_KEY_FILE": "/chart"}).auth.spare_identity_key_file

    (tmp_path / "key").write_text("passphrase")
    assert spare() == spare(identity_key="") == "/chart"
    assert spare(identity_key="passphrase") == spare(identity_key_file=str(tmp_path / "key")) == ""
    assert spare(identity_key="passphrase", spare_identity_key_file="/own") == "/own"
