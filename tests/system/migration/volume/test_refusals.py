"""What cannot be taken over stops the start by name, and `server.minio_skip` gives nobody a right."""

from __future__ import annotations

import json
import os
from hashlib import md5

import msgpack
import pytest

from loadtests.support.setups import certificate
from tests.support.commands import MASTER_KEY
from tests.support.components import require_root
from tests.support.servers import boto_client
from tests.system.migration.volume import sample
from tests.system.migration.volume.editing import flip, mark, write_object
from tests.system.migration.volume.lab import SSE_S3, Minio, OnVolume, files, view

SKIP = "BLEEPSTORE_SERVER_MINIO_SKIP"
NOBODY = [False] * 3


def refused(server, *words, writes=False):
    """Return the refusal, after checking its words and that MinIO's files are as they were."""
    before, said = files(server.data_dir), server.refusal()
    assert [each for each in words if each not in said] == [], said
    assert files(server.data_dir) == before
    assert writes or not (server.data_dir / ".bleepstore").exists()
    return said


def without(*keys):
    """Return the sample's objects without these BUCKET/KEYs."""
    objects = sample.served()["objects"]
    return {name: {k: v for k, v in found.items() if f"{name}/{k}" not in keys} for name, found in objects.items()}


def store_settings(server, **subsystems):
    pairs = {name: {"_": [{"key": k, "value": v} for k, v in values.items()]} for name, values in subsystems.items()}
    write_object(server.data_dir / ".minio.sys/config/config.json", pairs)


def change_format(volume, change):
    fields = json.loads((volume / ".minio.sys/format.json").read_text())
    change(fields)
    (volume / ".minio.sys/format.json").write_text(json.dumps(fields))


NEVER = {
    "file system mode": (lambda at: change_format(at, lambda it: it.update(format="fs")), "--gateway "),
    "several drives": (lambda at: change_format(at, lambda it: it.update(format="xl")), "bleepstore migrate DIR…"),
    "unknown field": (lambda at: change_format(at, lambda it: it["xl"].update(pools=2)), "unknown field 'pools'"),
    "unknown version": (lambda at: change_format(at, lambda it: it.update(version="2")), "unknown version"),
    "several pools": (
        lambda at: write_object(at / ".minio.sys/pool.bin", b"\1\0\1\0" + msgpack.packb({"pls": [{}, {}]})),
        "several pools",
    ),
    "linked key": (lambda at: (at / "objects/link").symlink_to("small"), "objects/link is a symbolic link"),
    "linked bucket": (lambda at: (at / "link").symlink_to("objects"), "volume/link is a symbolic link"),
    "pipe": (lambda at: ((at / "objects/p").mkdir(), os.mkfifo(at / "objects/p/xl.meta")), "is not a regular file"),
}


@pytest.mark.parametrize("name", NEVER)
def test_an_unknown_drive_or_a_link_is_refused_whatever_is_skipped(ours, name):
    change, words = NEVER[name]
    change(ours.data_dir)
    ours.environ[SKIP] = "damaged,etags,sse-c,tiered,undecryptable,unknown-formats,identities"
    refused(ours, words)


@pytest.mark.parametrize("kind", ["encryption", "objects", "object_lock", "tierd"])
def test_no_kind_stores_in_plain_or_drops_a_lock(ours, kind):
    ours.environ[SKIP] = kind
    refused(ours, f"server.minio_skip: {kind} is not one of")


def test_a_store_outside_the_volume_is_refused(ours):
    ours.environ["BLEEPSTORE_STORAGE_BACKEND"] = "memory"
    refused(ours, "only into a store on the same volume", f"bleepstore migrate {ours.data_dir}")


@pytest.mark.parametrize(("folder", "words"), [("objects/public", "public cannot be read: "), ("", "volume: ")])
def test_an_unreadable_directory_is_named(ours, tmp_path, folder, words):
    require_root()
    for path in (tmp_path, *tmp_path.parents[:-2]):
        path.chmod(0o755)
    (ours.data_dir / folder).chmod(0o700)
    ours.environ |= {"BLEEPSTORE_RUN_AS": "10001:10001"}
    refused(ours, f"{words}Permission denied for user 10001", "BLEEPSTORE_RUN_AS=0", writes=True)


OBJECTS = {
    "tiered": (lambda folder: mark(folder, "transition-status", b"complete"), "remote tier"),
    "sse-c": (lambda folder: mark(folder, "server-side-encryption-sealed-key", b"AA=="), "SSE-C"),
    "damaged": (lambda folder: flip(folder / "xl.meta", 40), "xl.meta is damaged: its checksum is wrong"),
}


@pytest.mark.parametrize("kind", OBJECTS)
def test_an_object_that_cannot_be_read_is_left_out_only_on_request(ours, kind):
    change, words = OBJECTS[kind]
    change(ours.data_dir / "objects/empty")
    refused(ours, "objects/empty", words, f"server.minio_skip={kind} leaves it out")
    ours.environ[SKIP] = kind
    with ours.running():
        assert view(ours) == sample.served() | {"objects": without("objects/empty")}
    assert f"Left out as {kind}" in ours.log()
    assert "objects/empty" in (ours.data_dir / ".bleepstore/minio-differences.txt").read_text()


def test_an_outdated_version_never_takes_the_place_of_one_that_is_left_out(ours):
    mark(ours.data_dir / "history/k", "transition-status", b"complete")
    mark(ours.data_dir / "locked/k", "transition-status", b"complete", index=2)
    ours.environ[SKIP] = "tiered"
    expected = without("history/k")
    del expected["locked"]["k"][1]
    with ours.running():
        assert view(ours)["objects"] == expected
    assert "and 2 older ones" in ours.log()


@pytest.mark.parametrize("name", ["purgestatus", "free-version"])
def test_a_version_that_minio_has_deleted_stays_deleted(ours, name):
    mark(ours.data_dir / "history/k", name, b"PENDING" if name == "purgestatus" else b"")
    with ours.running():
        assert ours.client().get_object(Bucket="history", Key="k")["Body"].read() == b"older"


@pytest.mark.parametrize(
    ("key", "words"),
    [
        ("history/k", "do not match its ETag"),
        ("objects/packed", "its compressed data is damaged"),
        ("objects/sse-kms", "its encrypted data fails authentication"),
    ],
)
def test_damaged_bytes_are_found_while_they_are_copied(ours, key, words):
    file = ours.data_dir / key / "xl.meta"
    flip(file, file.read_bytes().rindex(b"newer") if key == "history/k" else -1)
    refused(ours, key, words, "server.minio_skip=damaged", writes=True)
    ours.environ[SKIP] = "damaged"
    with ours.running():
        assert view(ours)["objects"] == without(key)
    assert "take_over.restarted" in ours.log()


def test_a_missing_or_short_part_is_damage(filled):
    minio, served = filled()
    os.truncate(next((minio.data_dir / "objects/large").glob("*/part.1")), 1_000_000)
    next((minio.data_dir / "objects/parts-with-gaps").glob("*/part.7")).unlink()
    ours = OnVolume(minio.data_dir, environ={})
    refused(ours, "part.1 has the wrong size", "part.7 is missing", writes=True)
    ours.environ[SKIP] = "damaged"
    with ours.running():
        assert served["objects"]["objects"].keys() - view(ours)["objects"]["objects"] == {"large", "parts-with-gaps"}


def test_etags_of_no_compat_are_copied_only_as_unverified(tmp_path):
    with Minio(tmp_path / "volume", ["--no-compat"]).running() as minio:
        s3 = minio.client(request_checksum_calculation="when_required", s3={"payload_signing_enabled": False})
        s3.create_bucket(Bucket="fast")
        etag = s3.put_object(Bucket="fast", Key="k", Body=b"bytes")["ETag"]
        assert md5(b"bytes").hexdigest() not in etag
        minio.mc("admin user add m ann ann-secret-123")
    ours = OnVolume(minio.data_dir, environ={})
    refused(ours, "fast/k", "server.minio_skip=etags", writes=True)
    ours.environ[SKIP] = "etags"
    with ours.running():
        assert ours.client().get_object(Bucket="fast", Key="k")["Body"].read() == b"bytes"
    assert "Copied unverified" in ours.log()


def test_sse_c_of_a_real_minio_is_refused(tmp_path):
    trusted, flags = str(certificate(tmp_path / "certs")[0]), ["--certs-dir", str(tmp_path / "certs")]
    with Minio(tmp_path / "volume", flags, scheme="https", trusted=trusted).running() as minio:
        s3 = minio.client()
        s3.create_bucket(Bucket="own")
        s3.put_object(Bucket="own", Key="k", Body=b"x", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    refused(OnVolume(minio.data_dir), "own/k", "SSE-C")


def test_chacha20_of_a_processor_without_aes_is_refused(tmp_path):
    with Minio(tmp_path / "volume", environ={"GODEBUG": "cpu.aes=off"}, release="2023").running() as minio:
        minio.client().create_bucket(Bucket="sealed")
        minio.client().put_object(Bucket="sealed", Key="k", Body=b"x", **SSE_S3)
    refused(OnVolume(minio.data_dir), "ChaCha20")


@pytest.mark.parametrize("key", ["", MASTER_KEY.replace("AA", "BB", 1)])
def test_without_the_master_key_neither_encrypted_objects_nor_any_grants_arrive(ours, key):
    ours.environ["MINIO_KMS_SECRET_KEY"] = key
    refused(ours, "config.json", "the master key main", "MINIO_KMS_SECRET_KEY", "and 4 more")
    ours.environ[SKIP] = "undecryptable,config,identities"
    refused(ours, "server.minio_skip=config,identities,policy")
    ours.environ[SKIP] += ",policy"
    if not key:  # the bucket `history` encrypts by default
        refused(ours, "bucket history: encryption", writes=True)
        return
    with ours.running():
        seen = view(ours)
    encrypted = [f"objects/{name}" for name in sample.served()["objects"]["objects"] if "sse-" in name]
    assert seen["objects"] == without(*encrypted)
    assert (seen["rights"]["ann"], seen["anonymous"]) == (NOBODY, [403] * 3)


SETTINGS = [
    ({"identity_ldap": {"server_addr": "a:1"}}, {"MINIO_IDENTITY_LDAP_SERVER_ADDR": "a:1"}, "ldap,identities"),
    ({"policy_plugin": {"url": "http://a"}}, {"MINIO_POLICY_PLUGIN_URL": "http://a"}, "plugins,identities,policy"),
    ({"etcd": {"endpoints": "http://a"}}, {"MINIO_ETCD_ENDPOINTS": "http://a"}, "etcd,identities"),
    ({"identity_openid": {"config_url": "http://a"}}, {"MINIO_IDENTITY_OPENID_CONFIG_URL_TWO": "http://a"}, "openid"),
    ({"audit_webhook": {"enable": "on", "endpoint": "http://a"}}, {"MINIO_NOTIFY_MQTT_ENABLE": "on"}, "targets"),
]


@pytest.mark.parametrize(("stored", "variables", "kinds"), SETTINGS, ids=[each[2] for each in SETTINGS])
def test_a_setting_without_effect_is_skipped_only_with_the_grants_that_it_governs(ours, stored, variables, kinds):
    ours.environ = dict(variables)
    refused(ours, *variables, f"server.minio_skip={kinds} ")
    store_settings(ours, **stored)
    ours.environ = {SKIP: kinds.rpartition(",")[0]}
    refused(ours, *stored, f"server.minio_skip={kinds} ")
    ours.environ = {SKIP: kinds}
    with ours.running():
        seen = view(ours)
    assert seen["objects"] == sample.served()["objects"]
    assert (seen["rights"]["ann"] == NOBODY) == ("identities" in kinds)
    assert (seen["anonymous"] == [403] * 3) == ("policy" in kinds)


def test_settings_that_a_real_minio_has_stored_are_found(tmp_path):
    with Minio(tmp_path / "volume").running() as minio:
        minio.mc(
            f"admin config set m notify_webhook:hook endpoint={minio.endpoint}",
            "admin config set m api cors_allow_origin=https://app.test root_access=off",
        )
    ours = OnVolume(minio.data_dir, environ={SKIP: "identities,policy"})
    refused(ours, "notify_webhook:hook", "MINIO_API_CORS_ALLOW_ORIGIN='https://app.test'", "MINIO_API_ROOT_ACCESS=on")
    ours.environ = {SKIP: "targets", "MINIO_API_CORS_ALLOW_ORIGIN": "https://app.test", "MINIO_API_ROOT_ACCESS": "on"}
    with ours.running():
        assert "notify_webhook:hook" in ours.log()


def test_variables_that_restrict_cannot_be_skipped(ours):
    ours.environ = {"MINIO_API_ROOT_ACCESS": "off", SKIP: "openid,identities,policy"}
    refused(ours, "MINIO_API_ROOT_ACCESS=off")
    ours.environ = {
        "MINIO_IDENTITY_OPENID_CONFIG_URL": "https://127.0.0.1:1/.well-known/openid-configuration",
        "MINIO_IDENTITY_OPENID_CLIENT_ID": "id",
        "MINIO_IDENTITY_OPENID_ROLE_POLICY": "readonly",
        SKIP: "openid",
    }
    refused(ours, "MINIO_IDENTITY_OPENID_ROLE_POLICY: it decides the rights")


def test_lifecycle_rules_do_not_arrive_without_the_replication_that_holds_them_back(tmp_path):
    with Minio(tmp_path / "far").running() as far, Minio(tmp_path / "volume").running() as minio:
        far.mc("mb --with-versioning m/copy")
        remote = far.endpoint.replace("//", f"//{far.access_key}:{far.secret_key}@")
        minio.mc("mb --with-versioning m/data", f"replicate add m/data --remote-bucket {remote}/copy")
        minio.mc("ilm rule add m/data --expire-days 1")
    ours = OnVolume(minio.data_dir, environ={SKIP: "replication"})
    refused(ours, "bucket data", "server.minio_skip=replication,lifecycle")
    ours.environ[SKIP] = "replication,lifecycle"
    with ours.running():
        assert view(ours)["settings"]["data"]["lifecycle"] == []


def test_a_policy_that_bleepstore_refuses_takes_its_holders_with_it(ours):
    denial = {"Effect": "Deny", "Action": ["s3:*"], "Resource": ["*"], "Condition": {"Unheard": {"aws:x": ["1"]}}}
    iam = ours.data_dir / ".minio.sys/config/iam"
    write_object(iam / "policies/odd/policy.json", {"Policy": {"Version": "2012-10-17", "Statement": [denial]}})
    write_object(iam / "policydb/users/ann.json", {"policy": "odd"})
    refused(ours, "policy odd", "user ann", "server.minio_skip=refused-identities", writes=True)
    assert not list((ours.data_dir / ".bleepstore/objects").glob("blobs/*/*"))
    ours.environ[SKIP] = "refused-identities"
    with ours.running():
        rights = view(ours)["rights"]
    assert rights == sample.served()["rights"] | dict.fromkeys(("ann", "narrow", "inheriting"), NOBODY)
    assert "take_over.identities_left_out" in ours.log()


def test_a_service_account_whose_policy_cannot_be_read_gains_nothing(ours):
    account = {"secretKey": "narrow-secret-123", "parentUser": "ann", "status": "on", "sessionToken": "a.e30.c"}
    write_object(
        ours.data_dir / ".minio.sys/config/iam/service-accounts/narrow/identity.json", {"credentials": account}
    )
    ours.environ[SKIP] = "refused-identities,damaged"
    refused(ours, "service-accounts/narrow/identity.json", "'sa-policy' is missing")


def test_a_deleted_policy_does_not_become_one_that_only_bleepstore_has_built_in(ours):
    mapping = {"policy": "AmazonS3FullAccess,AdministratorAccess"}
    write_object(ours.data_dir / ".minio.sys/config/iam/policydb/users/built-in.json", mapping)
    with ours.running():
        assert view(ours)["rights"]["built-in"] == NOBODY
        assert "Buckets" in boto_client(ours.endpoint, "of-root", "of-root-secret-123").list_buckets()
