"""Each variable of MinIO that restricts or protects is obeyed, or it stops `bleepstore server`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from bleepstore.config import Config, ConfigError, load_with_sources
from bleepstore.config.minio import options as minio, take_over_record as records
from bleepstore.config.minio.restrictions import CONSOLE_SESSION_S, check_variables, in_stored
from bleepstore.console.login.sessions import SESSION_S

ROOT = {"MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": "long-enough-secret", "MINIO_CONSOLE_ADDRESS": ":9001"}
SKIP = "BLEEPSTORE_SERVER_MINIO_SKIP"
PROVIDER = {
    "MINIO_IDENTITY_OPENID_CONFIG_URL": "https://id.test/.well-known/openid-configuration",
    "MINIO_IDENTITY_OPENID_CLIENT_ID": "store",
}
SKIPPABLE = {
    "MINIO_POLICY_PLUGIN_URL": ("http://opa.test", "plugins"),
    "MINIO_POLICY_OPA_URL": ("http://opa.test", "plugins"),
    "MINIO_IDENTITY_LDAP_SERVER_ADDR": ("ldap.test:636", "ldap"),
    "MINIO_ETCD_ENDPOINTS": ("http://etcd.test", "etcd"),
    "MINIO_IDENTITY_OPENID_CONFIG_URL_two": ("https://id.test", "openid"),
    "MINIO_IDENTITY_PLUGIN_URL": ("http://id.test", "openid"),
    "MINIO_IDENTITY_TLS_ENABLE": ("on", "openid"),
    "MINIO_AUDIT_WEBHOOK_ENABLE_SIEM": ("on", "targets"),
    "MINIO_AUDIT_KAFKA_ENABLE": ("true", "targets"),
    "MINIO_KMS_KES_ENDPOINT": ("https://kes.test", "kms"),
    "MINIO_KMS_SERVER": ("https://kms.test", "kms"),
    "MINIO_API_OBJECT_MAX_VERSIONS": ("100", "limits"),
    "MINIO_STS_DURATION": ("20m", "limits"),
    "MINIO_BROWSER_SESSION_DURATION": ("11h59m", "console"),
    "MINIO_BROWSER_HSTS_SECONDS": ("31536000", "console"),
    "MINIO_STORAGE_CLASS_STANDARD": ("EC:2", "parity"),
}


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def started(**environ: str) -> Config:
    config = load_with_sources({"data_dir": "data"}, ROOT | environ, None, minio.DEFAULTS)[0]
    check_variables(config)
    return config


@pytest.mark.parametrize("name", SKIPPABLE)
def test_an_unsupported_restriction_is_refused_until_its_kind_is_skipped(name: str) -> None:
    value, kind = SKIPPABLE[name]
    others = {each for _, each in SKIPPABLE.values()} - {kind}
    with pytest.raises(ConfigError, match=f"{name}: .*server.minio_skip={kind} omits it") as refusal:
        started(**{name: value, SKIP: ",".join(others)})
    assert ".test" not in str(refusal.value)  # an address may have a login
    assert name in started(**{name: value, SKIP: kind}).ignored_variables


@pytest.mark.parametrize(
    "variables",
    [
        *({"MINIO_API_ROOT_ACCESS": value} for value in ("off", "OFF", "false", "0", "no", "true")),
        PROVIDER | {"MINIO_IDENTITY_OPENID_ROLE_POLICY": "readonly"},
        PROVIDER | {"MINIO_IDENTITY_OPENID_CLAIM_PREFIX": "store/"},
        PROVIDER | {"MINIO_IDENTITY_OPENID_CLAIM_USERINFO": "on"},
        {"MINIO_CONFIG": "/etc/minio.yaml"},
    ],
    ids=lambda variables: "=".join([*variables.items()][-1]),
)
def test_some_restrictions_cannot_be_skipped(variables: dict[str, str]) -> None:
    with pytest.raises(ConfigError, match=f"{[*variables][-1]}: "):
        started(**variables, **{SKIP: "root-access,openid,openid-roles,config,config-file,identities,policy"})


def test_defaults_tuning_and_disabled_features_do_not_stop_the_start() -> None:
    assert CONSOLE_SESSION_S == SESSION_S
    lines = """
        API_ROOT_ACCESS=on API_OBJECT_MAX_VERSIONS=9223372036854775807 API_CORS_ALLOW_ORIGIN=* API_REQUESTS_MAX=1600
        BROWSER=on BROWSER_SESSION_DURATION=12h BROWSER_HSTS_SECONDS=0 BROWSER_HSTS_PRELOAD=off STS_DURATION=7d
        STORAGE_CLASS_STANDARD=EC:0 STORAGE_CLASS_RRS=EC:1 PROMETHEUS_AUTH_TYPE=jwt POLICY_PLUGIN_URL=
        POLICY_PLUGIN_ENABLE_HTTP2=on IDENTITY_TLS_ENABLE=off IDENTITY_OPENID_CLAIM_USERINFO=off KMS_SERVER_NAME=x
        IDENTITY_LDAP_SERVER_ADDR=ldap.test:636 IDENTITY_LDAP_ENABLE=off AUDIT_WEBHOOK_ENDPOINT=http://siem.test
        IDENTITY_OPENID_CONFIG_URL_two=https://id.test IDENTITY_OPENID_ENABLE_two=off AUDIT_KAFKA_ENABLE=off
        NOTIFY_MQTT_ENABLE=on LOGGER_WEBHOOK_ENABLE=on COMPRESSION_ENABLE=on SCANNER_SPEED=slow CONFIG_DIR=/etc
    """
    started(**PROVIDER, **dict(f"MINIO_{each}".split("=") for each in lines.split()))


def test_a_protection_that_our_settings_give_is_accepted() -> None:
    started(MINIO_KMS_KES_ENDPOINT="https://kes.test", BLEEPSTORE_ENCRYPTION_KEYS=f"main:{'A' * 43}=")
    started(MINIO_BROWSER_HSTS_SECONDS="60", MINIO_BROWSER="off")
    started(**PROVIDER, BLEEPSTORE_AUTH_OPENID_CONFIG_URL="https://other.test/.well-known/openid-configuration")


def test_what_a_take_over_has_skipped_stays_accepted(tmp_path: Path) -> None:
    (store := tmp_path / "data" / minio.NODE_DIRECTORY).mkdir(parents=True)
    fields = {"deployment_id": "", "digest": "", "activity_ns": 0, "buckets": [], "stored_bytes": 0}
    (store / records.TAKE_OVER_RECORD).write_text(json.dumps(fields | {"state": "done", "skipped": ["ldap"]}))
    started(MINIO_IDENTITY_LDAP_SERVER_ADDR="ldap.test:636")
    with pytest.raises(ConfigError, match="MINIO_POLICY_PLUGIN_URL"):
        started(MINIO_POLICY_PLUGIN_URL="http://opa.test")


@pytest.mark.parametrize("value", ["off", "false", "0", "Disabled"])
def test_switches_are_obeyed(value: str) -> None:
    variables = PROVIDER | {"MINIO_IDENTITY_OPENID_ROLE_POLICY": "readonly"}
    config = started(**variables, MINIO_IDENTITY_OPENID_ENABLE=value, MINIO_BROWSER=value)
    assert (config.auth.openid_config_url, config.server.console_enabled) == ("", False)
    config = started(**PROVIDER, MINIO_IDENTITY_OPENID_ENABLE="on")
    assert (bool(config.auth.openid_config_url), config.ignored_variables) == (True, ())


def test_the_images_host_does_not_widen_minios_address() -> None:
    assert started(MINIO_ADDRESS="127.0.0.1:9000", BLEEPSTORE_SERVER_HOST="0.0.0.0").server.host == "127.0.0.1"
    assert started(MINIO_ADDRESS="127.0.0.1:9000", BLEEPSTORE_SERVER_HOST="10.0.0.1").server.host == "10.0.0.1"


@pytest.mark.parametrize(("text", "days"), [("24h", 7), ("168h", 7), ("168h30m", 8), ("720h", 30), ("soon", 7)])
def test_unfinished_uploads_are_kept_at_least_as_long_as_in_minio(text: str, days: int) -> None:
    assert started(MINIO_API_STALE_UPLOADS_EXPIRY=text).storage.upload_expiry_days == days


@pytest.mark.parametrize("text", ["4", "EC:", "EC:9", "EC:-1"])
def test_a_malformed_storage_class_is_refused(text: str) -> None:
    with pytest.raises(ConfigError, match="MINIO_STORAGE_CLASS_STANDARD: expected EC:0 to EC:8"):
        started(MINIO_STORAGE_CLASS_STANDARD=text, BLEEPSTORE_STORAGE_ERASURE_DISKS="d{1...4}")


def test_stored_settings_are_judged_by_the_same_table() -> None:
    def kinds(subsystem: str, **values: str) -> list[str]:
        return [each.kind for each in in_stored(subsystem, "_", values)]

    assert kinds("api", root_access="on", cors_allow_origin="*", object_max_versions=str(2**63 - 1)) == []
    assert kinds("api", root_access="off", object_max_versions="10") == ["root-access", "limits"]
    assert kinds("browser", hsts_seconds="60") == ["console"]
    assert kinds("identity_openid", config_url="https://id.test", role_policy="readonly") == ["openid-roles"]
    assert kinds("identity_openid", config_url="https://id.test", enable="off") == []
    assert kinds("audit_webhook", endpoint="https://siem.test") == ["audit"]
    assert kinds("audit_webhook", queue_size="100000") == []
