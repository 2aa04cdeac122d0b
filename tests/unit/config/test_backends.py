"""Named backends in the configuration: accepted settings, error messages and display."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from bleepstore.cli import main
from bleepstore.config import Config, ConfigError, load_config
from bleepstore.config.checks.backends import config_of
from bleepstore.registry import object_storage, object_storages
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.multi import MultiBackend

COLD = {"backend": "aws", "aws": {"bucket": "our-archive", "secret_access_key": "hush-hush"}}
WARM = {"backend": "local", "local": {"root_dir": "/srv/warm"}}


def loaded(backends: object, **flags: str) -> Config:
    return load_config({"storage.backends": json.dumps(backends), **flags}, {})


def refusal(backends: object, **flags: str) -> str:
    with pytest.raises(ConfigError) as refused:
        loaded(backends, **flags)
    assert "hush-hush" not in str(refused.value)
    return str(refused.value)


def test_an_entry_becomes_the_storage_section_of_its_backend() -> None:
    config = loaded(
        {"cold": COLD | {"garbage_grace_s": 7_200}, "warm": WARM},
        **{"storage.local.root_dir": "/srv/main", "storage.aws.region": "eu-west-1", "storage.reserve_bytes": "1GiB"},
    )
    cold, warm = (config_of(config, each).storage for each in config.storage.backends)
    assert (cold.backend, cold.aws.bucket, cold.aws.secret_access_key) == ("aws", "our-archive", "hush-hush")
    assert cold.garbage_grace_s == 7_200
    assert (warm.backend, warm.local.root_dir, warm.garbage_grace_s) == ("local", "/srv/warm", "auto")
    assert cold.aws.region == ""  # not inherited from the main backend's own section
    assert cold.local.root_dir != "/srv/main"
    assert warm.reserve_bytes == 1 << 30  # settings common to all backends are inherited


def test_backends_can_be_configured_in_a_yaml_file(tmp_path: Path) -> None:
    entry = COLD | {"buckets": ["archive-*", "logs"], "location": "deep-freeze", "default": True}
    path = tmp_path / "bleepstore.yaml"
    path.write_text(yaml.safe_dump({"storage": {"backends": {"cold": entry, "warm": WARM}}}, sort_keys=False))
    config = load_config({}, {}, str(path))
    cold, warm = config.storage.backends
    assert (cold.name, cold.kind, cold.buckets) == ("cold", "aws", ("archive-*", "logs"))
    assert (cold.location, cold.is_default) == ("deep-freeze", True)
    assert (warm.location, warm.is_default, warm.buckets) == ("warm", False, ())
    assert "hush-hush" not in repr(config)


def test_backends_can_be_configured_as_json_in_a_variable() -> None:
    config = load_config({}, {"BLEEPSTORE_STORAGE_BACKENDS": json.dumps({"cold": COLD})})
    assert [each.name for each in config.storage.backends] == ["cold"]


@pytest.mark.parametrize("nothing", ["", "{}", "null", "[]"])
def test_an_empty_value_configures_no_named_backends(nothing: str) -> None:
    assert load_config({"storage.backends": nothing}, {}).storage.backends == ()


@pytest.mark.parametrize(
    ("backends", "words"),
    [
        ([WARM], "expected a mapping of names to backends"),
        ({"Cold": WARM}, "'Cold' is not a valid backend name"),
        ({"main": WARM}, "main is reserved"),
        ({"a:b": WARM}, "is not a valid backend name"),
        ({"cold": "local"}, "cold: expected backend:"),
        ({"cold": {"local": {"root_dir": "/srv/warm"}}}, "cold: expected backend:"),
        ({"warm": WARM | {"bucket": ["x"]}}, "did you mean buckets?"),
        ({"warm": {"backend": "local", "local": {"rootdir": "/x"}}}, "did you mean local.root_dir?"),
        ({"warm": {"backend": "local", "local": "/x"}}, "warm.local is a section"),
        (
            {"warm": WARM | {"aws": {"bucket": "x"}}},
            "warm.aws: this section does not apply, because its backend is local",
        ),
        ({"warm": WARM | {"default": "perhaps"}}, "warm.default: expected true or false"),
        ({"warm": WARM | {"location": "a b"}}, "warm.location"),
        ({"warm": WARM | {"reserve_bytes": "much"}}, "warm.reserve_bytes: expected auto, or bytes"),
        ({"warm": {"backend": "local"}}, "warm.local.root_dir is missing"),
        ({"warm": {"backend": "sqlite"}}, "warm.sqlite.path is missing"),
        ({"warm": {"backend": "memory", "memory": {"persistence": True}}}, "warm.memory.snapshot_path is missing"),
        ({"warm": WARM | {"default": True}, "cold": COLD | {"default": "yes"}}, "warm and cold are both the default"),
        ({"warm": WARM | {"location": "x"}, "cold": COLD | {"location": "x"}}, "have the location x"),
        ({"warm": WARM | {"location": "us-east-1"}}, "which is server.region"),
        (
            {"warm": WARM, "w2": {"backend": "local", "local": {"root_dir": "/srv/../srv/warm/"}}},
            "same storage location as warm",
        ),
        ({"warm": {"backend": "local", "local": {"root_dir": "./data/objects"}}}, "set by storage.backend"),
        ({"cold": COLD, "cold2": COLD | {"buckets": "x"}}, "cold2 has the same storage location as cold"),
    ],
)
def test_invalid_backend_entries_are_rejected_with_the_reason(backends: object, words: str) -> None:
    message = refusal(backends)
    assert words in message
    assert message.startswith("--storage.backends: ")


def test_invalid_json_is_rejected_without_being_echoed() -> None:
    with pytest.raises(ConfigError, match="expected JSON such as") as refused:
        load_config({"storage.backends": '{"cold": hush-hush}'}, {})
    assert "hush-hush" not in str(refused.value)


def test_a_named_backend_does_not_default_to_the_data_directory() -> None:
    assert "warm.local.root_dir is missing" in refusal({"warm": {"backend": "local"}}, data_dir="/srv/data")


def test_the_registry_builds_named_backends_from_their_own_settings(tmp_path: Path) -> None:
    entry = {"backend": "local", "local": {"root_dir": str(tmp_path / "warm")}, "garbage_grace_s": 5}
    storage = object_storages(loaded({"warm": entry}, data_dir=str(tmp_path)))
    assert isinstance(storage, MultiBackend)
    storage.open()
    with storage.members()["warm"].create() as writer:
        ref = writer.commit()
    assert ref.startswith("warm:")
    assert (tmp_path / "warm" / "blobs").is_dir()
    assert not (tmp_path / "objects").exists() or not list((tmp_path / "objects" / "blobs").iterdir())
    storage.close()
    assert isinstance(object_storages(loaded({})), LocalStorage)


def test_the_error_for_an_unknown_backend_type_names_its_entry() -> None:
    with pytest.raises(ConfigError, match=r"storage\.backends: cold: s4 does not exist; choose one of"):
        object_storages(loaded({"cold": {"backend": "s4"}}))


def test_config_show_prints_named_backends_without_secrets(capsys: pytest.CaptureFixture[str]) -> None:
    assert (
        main(
            [
                "config",
                "show",
                "--storage.backends",
                json.dumps({"cold": COLD | {"storage_class": "GLACIER"}, "warm": WARM}),
            ]
        )
        == 0
    )
    text = capsys.readouterr().out
    assert "hush-hush" not in text
    shown = yaml.safe_load(text)["storage"]["backends"]
    assert shown["cold"]["aws"]["bucket"] == "our-archive"
    assert shown["cold"]["storage_class"] == "GLACIER"
    assert shown["warm"] == {
        "backend": "local", "buckets": [], "location": "warm", "default": False, "local": {"root_dir": "/srv/warm"},
    }  # fmt: skip


def test_config_check_reports_an_invalid_named_backend(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["config", "check", "--storage.backends", '{"cold": {"backend": "local"}}']) == 2
    assert "cold.local.root_dir is missing" in capsys.readouterr().err


def test_an_entry_point_with_a_misspelt_class_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (package := tmp_path / "mine-1.dist-info").mkdir()
    (package / "entry_points.txt").write_text("[bleepstore.storage]\nmine = json:Misspelt\n")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(ConfigError, match="mine cannot be loaded: json has no class 'Misspelt'"):
        object_storage("mine", load_config(environ={}))
