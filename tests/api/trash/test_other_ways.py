"""The ways beside S3 to create a bucket or to change its settings refuse a trash, and the names of trashes."""

import pytest

from bleepstore.config import ConfigError, load_config
from tests.api.history.scene import Scene
from tests.api.s3.backends import MIB, blobs, body, flags
from tests.support.commands import admin_request, administered, command
from tests.support.origins import write_files
from tests.support.waiting import wait_until

RESERVED = "reserved for the trash"


@pytest.mark.parametrize(
    "settings",
    [
        {"server.default_buckets": "photos--trash"},
        {"storage.origins": '{"old": {"backend": "directory", "path": "/srv/old", "attach_as": "photos--trash"}}'},
    ],
)
def test_the_configuration_cannot_name_a_trash(settings):
    with pytest.raises(ConfigError, match=f"(?s){next(iter(settings))}.*{RESERVED}"):
        load_config(settings, {})


@pytest.mark.full
def test_the_admin_apis_refuse_to_change_a_trash(start_server, tmp_path):
    origin = f"old={write_files(tmp_path / 'old', {'a': b'a'})}"
    scene = Scene(server := start_server("--origin", origin, environ=administered()))
    admin_request(server, "PUT", "buckets", scene.bucket, "trash", body={"keep": "1d"})
    root, trash = scene.root, f"{scene.bucket}--trash"
    target = {"endpoint": server.endpoint, "bucket": scene.bucket, "access_key": server.access_key}
    of_minio = {
        "endpoint": server.endpoint.removeprefix("http://"), "targetbucket": scene.bucket, "type": "replication",
        "credentials": {"accessKey": server.access_key, "secretKey": server.secret_key},
    }  # fmt: skip
    for number, answer in enumerate(
        (
            root.admin("PUT", f"buckets/{trash}/quota", {"max_bytes": 1}),
            root.admin("PUT", f"buckets/{trash}/quota", {}),
            root.admin("POST", f"buckets/{trash}/targets", target | {"secret_key": server.secret_key}),
            root.admin("POST", f"buckets/{trash}/fork", {"target": "copy"}),
            root.admin("POST", f"buckets/{trash}/rewind", {"time": "0s"}),
            root.minio("PUT", f"set-bucket-quota?bucket={trash}", {"size": 1}),
            root.minio("PUT", f"set-remote-target?bucket={trash}", of_minio, is_sealed=True),
        )
    ):
        assert "is a trash" in str(answer.json), number
    assert "not a fork" in root.admin("POST", f"buckets/{trash}/thaw").json["message"]
    for name, cause in ((trash, "is a trash"), (scene.bucket, "has a trash"), ("new--trash", RESERVED)):
        assert cause in command(server, "admin", "origin", "attach", name, "old", status=1)[1], name


@pytest.mark.full
def test_a_gateway_skips_a_folder_with_such_a_name_and_serves_the_others(start_server, tmp_path):
    folder = write_files(tmp_path / "root", {"old--trash/a": b"a", "photos/a": b"a"})
    server = start_server("--gateway", str(folder), environ=administered())
    wait_until(lambda: RESERVED in command(server, "admin", "origin", "list")[0], "the skipped folder")
    assert [each["Name"] for each in server.client().list_buckets()["Buckets"]] == ["photos"]


@pytest.mark.full
def test_a_trash_can_be_moved_to_another_backend_like_any_bucket(start_server, tmp_path):
    server = start_server(*(backends := flags(tmp_path)), environ=administered(BLEEPSTORE_TRASH_KEEP="1d"))
    (s3 := server.client()).create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="a", Body=body(1, MIB))
    s3.delete_object(Bucket="photos", Key="a")
    for name, moved in (("photos", 0), ("photos--trash", 1)):
        command(server, "move-bucket", name, "cold", *backends)
        assert len(blobs(tmp_path / "cold")) == moved
    command(server, "admin", "trash", "restore", "photos")
    assert s3.get_object(Bucket="photos", Key="a")["Body"].read() == body(1, MIB)
