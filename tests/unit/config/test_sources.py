"""Every setting can be given in the configuration file, in a variable and as a flag.

test_config.py tries many values on a sample of the settings. This module tries one value on each of them.
"""

from __future__ import annotations

import importlib.util
import json
from functools import reduce
from pathlib import Path

import pytest
import yaml

from bleepstore.cli import settings as flags
from bleepstore.config import Config, all_settings, load_config
from bleepstore.config.kinds import AutoOr, Choice, Flag, FlagOr, Integer, Setting, Size, UnlimitedOr
from bleepstore.config.paths.relative import FilePath
from tests.support.cases import for_each
from tests.support.commands import MASTER_KEY
from tests.system.server.certificates import self_signed

SETTINGS = all_settings()
PARSER = flags.settings_parser()
WORD = "long-enough-for-a-secret-0123456789"
URL = "https://host.example.com"
PEM = "HERE/server.pem"
# Values for the settings that `example` cannot derive from their kind. HERE stands for the directory of `files`.
EXAMPLES = {
    "auth.users": json.dumps([{"name": "ann", "access_key": "ann-key", "secret_key": WORD}]),
    "auth.users_file": "HERE/users",
    "backup.repository": "HERE/backups",
    "client.cert_file": PEM,
    "client.key_file": PEM,
    "cluster.peers": "127.0.0.1:9300,127.0.0.1:9310,127.0.0.1:9320",
    "encryption.keys": MASTER_KEY,
    "encryption.keys_file": "HERE/keys",
    "metadata.raft.urls": URL,
    "observability.audit_targets": json.dumps([{"name": "hook", "type": "webhook", "url": URL}]),
    "notifications.targets": json.dumps([{"name": "hook", "type": "webhook", "url": URL}]),
    "trash.keep": "7d",
    "server.host": "127.0.0.2",
    "server.tls.cert_file": PEM,
    "server.tls.client_ca_file": PEM,
    "server.tls.key_file": PEM,
    "server.trusted_proxies": "10.0.0.0/8",
    "storage.backends": json.dumps({"cold": {"backend": "memory"}}),
    "storage.erasure.disks": "HERE/disk1,HERE/disk2,HERE/disk3",
    "storage.origins": json.dumps({"nas": {"backend": "directory", "path": "HERE/nas"}}),
    "storage.tiered.directory": "HERE/cold",
}
OPENID = ("auth.openid_config_url", "auth.openid_client_id")
KMS, TIERED = ("encryption.kms", "encryption.kms_key_id"), ("storage.backend=tiered",)
# The other settings without which a setting is rejected. Each has its example, unless a value follows.
NEEDS = {
    **{path: TIERED for path in SETTINGS if path.startswith("storage.tiered.")},
    "auth.openid_ca_file": OPENID,
    "auth.openid_config_url": ("auth.openid_client_id",),
    "auth.openid_keys_url": OPENID,
    "auth.openid_token_file": OPENID,
    "backup.every_s": ("backup.repository",),
    "client.key_file": ("client.cert_file",),
    "cluster.peers": ("cluster.secret", "cluster.bind_addr=127.0.0.1:9300"),
    "cluster.read_consistency": ("metadata.engine=raft", "metadata.raft.urls"),
    "encryption.by_default": ("encryption.keys",),
    "encryption.kms": ("encryption.kms_key_id",),
    "encryption.kms_endpoint_url": KMS,
    "encryption.kms_token_file": KMS,
    "queue.enabled": ("queue.redis.url=redis://127.0.0.1:1",),
    "server.tls.cert_file": ("server.tls.key_file",),
    "server.tls.client_ca_file": ("server.tls.cert_file", "server.tls.key_file"),
    "server.tls.key_file": ("server.tls.cert_file",),
    "storage.erasure.data": ("storage.erasure.disks",),
    "storage.erasure.parity": ("storage.erasure.disks",),
    "storage.tiered.directory": (*TIERED, "storage.tiered.cold=directory"),
    "storage.tiered.lag_max_bytes": (*TIERED, "storage.tiered.hot.max_bytes=unlimited"),
}


@pytest.fixture
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory with the files that the examples name. The optional gRPC packages count as installed."""
    self_signed(tmp_path)
    for name, text in {"secret": WORD, "users": f"ann-key:{WORD}", "keys": MASTER_KEY}.items():
        (tmp_path / name).write_text(text)
    for name in ("nas", "work"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path / "work")
    find_spec = importlib.util.find_spec
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: name.startswith("grpc") or find_spec(name))
    return tmp_path


@pytest.mark.ci
@for_each("path", SETTINGS)
def test_every_setting_is_reachable_by_file_variable_and_flag(path: str, files: Path) -> None:
    """If a new setting fails here, it probably needs an entry in EXAMPLES or NEEDS."""
    setting = SETTINGS[path]
    text = example(setting).replace("HERE", str(files))
    expected = setting.kind.parse(text)
    assert expected != value_in(Config(), path), "the example is the default"
    others = {
        name: value or example(SETTINGS[name]).replace("HERE", str(files))
        for name, _, value in (each.partition("=") for each in NEEDS.get(path, ()))
    }
    file = files / "work/settings.yaml"
    file.write_text(yaml.safe_dump(reduce(lambda inner, name: {name: inner}, reversed(path.split(".")), text)))

    assert value_in(load_config(others, {}, str(file)), path) == expected, "by file"
    assert value_in(load_config(others, {setting.variable: text}), path) == expected, "by variable"
    assert value_in(load_config(others | parsed(f"--{path}", text), {}), path) == expected, "by flag"


def example(setting: Setting) -> str:
    """Return a valid value that is not the default."""
    kind = setting.kind.kind if isinstance(setting.kind, AutoOr | UnlimitedOr) else setting.kind
    if setting.path in EXAMPLES:
        return EXAMPLES[setting.path]
    if isinstance(kind, Flag | FlagOr):
        return "false" if setting.default else "true"
    if isinstance(kind, Integer | Size):
        return str(kind.minimum if setting.default == kind.maximum else kind.maximum)
    if isinstance(kind, Choice):
        return next(name for name in kind.names if name != setting.default)
    if isinstance(kind, FilePath):
        return "HERE/secret"
    if setting.path.endswith(("_bind", "_addr")):
        return "127.0.0.1:9100"
    return URL if setting.path.endswith(("_url", "endpoint")) else WORD


def parsed(*arguments: str) -> dict[str, str]:
    """Return the settings that a command takes from these arguments."""
    return flags.overrides(PARSER.parse_args(arguments))


def value_in(config: Config, path: str) -> object:
    return reduce(getattr, path.split("."), config)
