"""A trash's size is shown apart from the users' buckets, and only root sees its keys through `du` and `query`."""

import json
import re

import pytest
from prometheus_client.parser import text_string_to_metric_families

from bleepstore.observe.metrics.store_collector import trash_gauges
from tests.api.admin.callers import allow, done
from tests.api.history.scene import Scene
from tests.support.commands import admin_request, administered, command

DELETED = "d" * 60  # the name of its trash is shortened


@pytest.fixture(scope="module")
def scene(shared_server):
    """`photos` has 1 byte, and 950 in its trash. The bucket DELETED has left 30, and a third bucket is empty."""
    server = shared_server(environ=administered(BLEEPSTORE_OBSERVABILITY_BUCKET_LABELS_MAX="7"))
    s3 = server.client()
    for bucket, size_bytes in (("photos", 950), (DELETED, 30)):
        s3.create_bucket(Bucket=bucket)
        admin_request(server, "PUT", "buckets", bucket, "trash", body={"keep": "7d", "max_bytes": 1_000})
        s3.put_object(Bucket=bucket, Key="secret/a", Body=bytes(size_bytes))
        s3.delete_object(Bucket=bucket, Key="secret/a")
    s3.delete_bucket(Bucket=DELETED)
    s3.put_object(Bucket="photos", Key="open", Body=b"x")
    return Scene(server)


@pytest.mark.full
def test_metrics_count_a_trash_apart_from_the_buckets(scene):
    families = text_string_to_metric_families(command(scene.server, "admin", "metrics")[0])
    found = {
        family.name.removeprefix("bleepstore_"): {each.labels.get("bucket"): each.value for each in family.samples}
        for family in families
    }
    assert (found["buckets_total"], found["objects_total"]) == ({None: 2}, {None: 1})
    assert found["bucket_bytes"] == {"photos": 1, scene.bucket: 0}
    assert found["trash_bytes"] == {"photos": 950, DELETED: 30}
    assert (found["trash_limit_bytes"], found["trash_used_ratio"]) == ({"photos": 1_000}, {"photos": 0.95})


def test_unnamed_trashes_are_summed_and_keep_their_worst_ratio():
    gauges = trash_gauges({"a": 9, "b": 4, "c": 2, "d": 0}, {"a": 90, "b": 8, "c": 1, "d": 0}, labels_max=1)
    assert [{each.labels["bucket"]: each.value for each in gauge.samples} for gauge in gauges] == [
        {"a": 9, "__other__": 6},
        {"a": 90},
        {"a": 0.1, "__other__": 2},
    ]


@pytest.mark.full
def test_administrators_see_a_trash_beside_its_bucket(scene):
    out, _ = command(scene.server, "admin", "buckets", "list")
    assert re.search(rf"TRASH KEEP +TRASH SIZE\nphotos .* 7d +950 B\n{scene.bucket} .* - +-\n\Z", out), out
    assert re.search(
        "trash bytes +950 B\ntrash keep +7d", command(scene.server, "admin", "buckets", "show", "photos")[0]
    )
    assert "is a trash" in command(scene.server, "admin", "buckets", "show", "photos--trash", status=1)[1]
    stats = json.loads(command(scene.server, "admin", "storage", "--json")[0])["stats"]
    assert [stats[each] for each in ("buckets", "objects", "versions", "size_bytes", "trash_bytes")] == [
        2,
        1,
        1,
        1,
        980,
    ]
    assert [each["name"] for each in stats["largest"]] == ["photos", scene.bucket]
    info, usage = (done(scene.root.minio("GET", each)).json for each in ("info", "datausageinfo"))
    assert (info["buckets"], info["objects"], info["usage"]) == ({"count": 2}, {"count": 1}, {"size": 1})
    assert (usage["bucketsCount"], usage["bucketsSizes"]) == (2, {"photos": 1, scene.bucket: 0})


@pytest.mark.full
def test_du_shows_the_size_only_with_list_trash_and_the_keys_only_to_root(scene):
    def run(caller, *words, status=0):
        keys = {"AWS_ACCESS_KEY_ID": caller.keys.access_key, "AWS_SECRET_ACCESS_KEY": caller.keys.secret_key}
        return "".join(command(scene.server, *words, "--env-auth", status=status, **keys))

    reader, admin = (scene.root.user(allow(each)) for each in ("s3:*", ["s3:*", "admin:ListTrash"]))
    assert "trash" not in run(reader, "du", "photos")
    shown = run(admin, "du", "photos")
    assert ("950 B in the trash" in shown, "secret" in shown) == (True, False)
    assert "trash" not in run(admin, "du", scene.bucket)
    for words in (("du", "photos--trash"), ("query", "--versions", "SELECT key FROM 's3://photos--trash'")):
        assert "AccessDenied" in run(admin, *words, status=1)
        assert "secret/" in run(scene.root, *words)
