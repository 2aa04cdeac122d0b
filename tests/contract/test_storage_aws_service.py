"""S3-specific tests of the aws backend: abandoned multipart uploads, and error messages for a bad configuration."""

from __future__ import annotations

from collections.abc import Callable
from email.utils import formatdate
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import BlobMissing, ServiceUnavailable
from bleepstore.domain.types import Health
from bleepstore.storage.aws.backend import ABANDONED_AFTER_S, AwsStorage
from bleepstore.storage.remote import retry
from bleepstore.storage.remote.part_memory import PART_BYTES
from tests.contract.aws_suite import BUCKET, client_of, config_of, make_storage, patient_client
from tests.contract.storage_contract import FAR_FUTURE_MS, SHORT, put, read_all
from tests.support.servers import RunningServer
from tests.support.waiting import let_pass, wait_until

__all__ = ["patient_client"]  # a fixture

LARGE = b"seventeen bytes.\n" * (1 << 20)
ABANDONED_S = 3_600


def opened(endpoint: str, place: Path, **settings: str) -> AwsStorage:
    client_of(endpoint)
    storage = make_storage(endpoint, place, **settings)
    storage.open()
    return storage


def hasty(endpoint: str, place: Path) -> AwsStorage:
    """Return a backend that treats an upload as abandoned after ABANDONED_S without a new part."""
    client_of(endpoint)
    storage = AwsStorage(config_of(endpoint, place).storage.aws, abandoned_after_s=ABANDONED_S)
    storage.open()
    return storage


def uploads(endpoint: str, storage: AwsStorage) -> list[Any]:
    page = client_of(endpoint).list_multipart_uploads(Bucket=BUCKET, Prefix=storage.prefix)
    return list(page.get("Uploads", ()))


def wait_for_parts(endpoint: str, storage: AwsStorage, count: int) -> float:
    """Wait until the backend's uploads have `count` parts in total, and return the time of the newest part."""

    def times_s() -> list[float]:
        list_parts = client_of(endpoint).list_parts
        pages = [
            list_parts(Bucket=BUCKET, Key=each["Key"], UploadId=each["UploadId"]) for each in uploads(endpoint, storage)
        ]
        return [part["LastModified"].timestamp() for page in pages for part in page.get("Parts", ())]

    wait_until(lambda: len(times_s()) >= count, f"{count} parts")
    return max(times_s())


@pytest.fixture(params=[pytest.param("moto", marks=pytest.mark.full), pytest.param("bleepstore", marks=pytest.mark.ci)])
def endpoint(request: pytest.FixtureRequest) -> str:
    if request.param == "moto":
        return str(request.getfixturevalue("moto"))
    server: RunningServer = request.getfixturevalue("server")
    return server.endpoint


def test_closing_an_uncommitted_writer_aborts_its_multipart_upload(endpoint: str, tmp_path: Path) -> None:
    storage = opened(endpoint, tmp_path)
    with storage.create() as writer:
        writer.write(LARGE)
        assert len(uploads(endpoint, storage)) == 1
    assert uploads(endpoint, storage) == []
    storage.close()


@pytest.mark.ci
def test_only_abandoned_uploads_are_cleaned_up(server: RunningServer, tmp_path: Path) -> None:
    storage = hasty(server.endpoint, tmp_path)
    dead, living = storage.create(), storage.create()
    dead.write(LARGE)
    living.write(LARGE)
    patient = opened(server.endpoint, tmp_path)
    assert patient.clean_up() == 0
    patient.close()
    newest_s = wait_for_parts(server.endpoint, storage, 4)
    let_pass(1.1)  # the service reports times in whole seconds
    living.write(LARGE)
    living.write(LARGE)
    wait_for_parts(server.endpoint, storage, 5)

    def an_hour_later(parsed: dict[str, Any], **_: object) -> None:
        parsed["ResponseMetadata"]["HTTPHeaders"]["date"] = formatdate(int(newest_s) + ABANDONED_S + 1, usegmt=True)

    storage.upstream.client.meta.events.register("after-call.s3", an_hour_later)
    assert storage.clean_up() == 1
    assert storage.clean_up() == 0
    assert read_all(storage.read(living.commit())) == LARGE * 3
    with pytest.raises(ServiceUnavailable):
        dead.commit()  # the upload was cleaned up as abandoned, so the commit must not be acknowledged
    dead.discard()
    assert uploads(server.endpoint, storage) == []
    storage.close()


def test_uploads_of_other_programs_are_left_alone(endpoint: str, tmp_path: Path) -> None:
    """Even under the backend's prefix, only keys that have the exact form of a blob's key belong to it."""
    client = client_of(endpoint)
    storage = AwsStorage(config_of(endpoint, tmp_path).storage.aws, abandoned_after_s=-1)
    storage.open()
    ref = "4f" + "0" * 30
    ours = f"{storage.prefix}blobs/4f/{ref}"
    theirs = [
        f"{storage.prefix}blobs/{name}" for name in ("film.mkv", f"5f/{ref}", f"4f/{ref}.mkv", ref, f"4f/x/{ref}")
    ]
    for key in (ours, *theirs):
        client.create_multipart_upload(Bucket=BUCKET, Key=key)
    assert storage.clean_up() == 1
    assert {each["Key"] for each in uploads(endpoint, storage)} == set(theirs)
    assert storage.clean_up() == 0
    storage.close()


def test_a_deleted_bucket_is_unavailable_rather_than_empty(endpoint: str, tmp_path: Path) -> None:
    client = client_of(endpoint)
    client.create_bucket(Bucket="to-vanish")
    storage = opened(endpoint, tmp_path, bucket="to-vanish")
    storage.write_mark(b"mine")
    ref = put(storage, SHORT)
    for key in (f"{storage.prefix}blobs/{ref[:2]}/{ref}", f"{storage.prefix}identity.json"):
        client.delete_object(Bucket="to-vanish", Key=key)
    with pytest.raises(BlobMissing):
        storage.read(ref, 3)
    client.delete_bucket(Bucket="to-vanish")
    calls: list[Callable[[], object]] = [
        lambda: storage.read(ref),
        lambda: storage.read(ref, 3),
        lambda: storage.delete(ref),
        lambda: put(storage, SHORT),
        lambda: put(storage, LARGE),
        lambda: list(storage.scan(FAR_FUTURE_MS)),
        storage.read_mark,
        lambda: storage.write_mark(b"mine"),
    ]
    for call in calls:
        with pytest.raises(ServiceUnavailable):
            call()
    assert "to-vanish" not in {each["Name"] for each in client.list_buckets()["Buckets"]}
    client.create_bucket(Bucket="to-vanish")
    assert storage.read_mark() is None
    assert read_all(storage.read(put(storage, SHORT))) == SHORT
    storage.close()


def test_the_abandoned_upload_timeout_allows_for_the_slowest_permitted_client(tmp_path: Path) -> None:
    config = config_of("http://127.0.0.1:1", tmp_path)
    storage = AwsStorage.from_config(config)
    slowest_s = PART_BYTES / config.server.limits.body_min_bytes_per_s
    assert slowest_s < storage._abandoned_after_s < ABANDONED_AFTER_S


# -- messages for the operator -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("settings", "complaint"),
    [
        ({"bucket": ""}, "storage.aws.bucket"),
        ({"secret_access_key": ""}, "access_key_id and secret_access_key"),
        ({"access_key_id": ""}, "access_key_id and secret_access_key"),
    ],
)
def test_a_missing_bucket_or_incomplete_credentials_are_configuration_errors(
    tmp_path: Path, settings: dict[str, str], complaint: str
) -> None:
    with pytest.raises(ConfigError, match=complaint):
        make_storage("http://127.0.0.1:1", tmp_path, **settings)


@pytest.mark.parametrize(
    ("settings", "advice"),
    [
        ({"bucket": "no-such-bucket-here"}, "NoSuchBucket: there is no such bucket; check storage.aws.bucket"),
        ({"access_key_id": "nobody"}, "InvalidAccessKeyId: check storage.aws.access_key_id"),
        ({"secret_access_key": "wrong-and-long-enough"}, "SignatureDoesNotMatch: check storage.aws.access_key_id"),
    ],
)
@pytest.mark.ci
def test_upstream_rejection_is_reported_with_advice(
    server: RunningServer, tmp_path: Path, settings: dict[str, str], advice: str, caplog: pytest.LogCaptureFixture
) -> None:
    storage = opened(server.endpoint, tmp_path, **settings)
    health = storage.check()
    assert not health.ok
    assert health.detail.startswith(advice)
    with pytest.raises(ServiceUnavailable) as raised:
        put(storage, SHORT)
    (record,) = (each for each in caplog.records if each.name == "bleepstore.storage")
    assert vars(record)["reason"].startswith(advice)
    assert vars(record)["attempts"] == 1
    for word in settings.values():
        assert word not in raised.value.message + record.getMessage() + vars(record)["reason"] + health.detail
    storage.close()


@pytest.mark.parametrize("region", ["", "eu-central-9"])
@pytest.mark.ci
def test_a_missing_or_wrong_region_is_discovered_from_the_service(
    server: RunningServer, tmp_path: Path, region: str
) -> None:
    storage = opened(server.endpoint, tmp_path, region=region)
    assert storage.check() == Health(ok=True)
    assert read_all(storage.read(put(storage, LARGE))) == LARGE
    storage.close()


@pytest.mark.ci
def test_virtual_hosted_style_falls_back_to_path_style_for_an_ip_address(server: RunningServer, tmp_path: Path) -> None:
    storage = opened(server.endpoint, tmp_path, use_path_style="false")
    assert read_all(storage.read(put(storage, SHORT))) == SHORT
    storage.close()


@pytest.mark.ci
def test_missing_credentials_are_reported_and_looked_up_again_later(
    server: RunningServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_PROFILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(name, str(tmp_path / "none"))
    monkeypatch.setattr(retry, "FIRST_PAUSE_S", 0.01)
    storage = opened(server.endpoint, tmp_path, access_key_id="", secret_access_key="")
    assert storage.check().detail.startswith("NoCredentialsError: check storage.aws.access_key_id")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", server.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", server.secret_key)
    with pytest.raises(ServiceUnavailable):
        put(storage, SHORT)  # credentials are not looked up again for every request
    monkeypatch.setattr(storage.upstream._found._source, "_ask_from_s", 0.0)
    assert read_all(storage.read(put(storage, SHORT))) == SHORT
    storage.close()


def test_a_profile_that_does_not_exist_is_a_configuration_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_PROFILE", "nobody-has-written-it")
    storage = make_storage("http://127.0.0.1:1", tmp_path)
    with pytest.raises(ConfigError, match=r"storage\.aws: ProfileNotFound"):
        storage.open()
