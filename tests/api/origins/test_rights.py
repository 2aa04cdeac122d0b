"""An explicit Deny holds against the administrative actions on origins. They need no S3 permission."""

import pytest

from tests.api.admin.callers import allow, deny, text
from tests.api.history.scene import Scene
from tests.support.commands import command
from tests.support.origins import Attached, with_origins

pytestmark = pytest.mark.full

SET = allow("admin:SetBucketOrigin")


@pytest.mark.parametrize("where", ["identity", "bucket"])
@pytest.mark.parametrize(
    ("denied", "path", "refused"),
    [
        ("s3:DeleteBucket", "", {"discard", "take-over"}),
        ("s3:PutBucketPolicy", "", {"take-over"}),
        ("s3:DeleteObject", "/a/*", {"discard", "take-over", "scan"}),
        ("s3:DeleteObject", "/unused/*", set()),
    ],
)
def test_a_deny_holds(attach, where, denied, path, refused):
    for action, fields in (("scan", {"accept_deletions": True}), ("take-over", {}), ("discard", {})):
        bucket, _ = attach()
        root, statement = Scene(bucket.server).root, deny(denied, f"arn:aws:s3:::{bucket.bucket}{path}")
        user = root.user(SET, statement) if where == "identity" else root.user(SET)
        if where == "bucket":
            bucket.s3.put_bucket_policy(Bucket=bucket.bucket, Policy=text(statement | {"Principal": "*"}))

        assert user.admin("POST", f"buckets/{bucket.bucket}/origin/scan").status == 202
        answer = user.admin("POST", f"buckets/{bucket.bucket}/origin/{action}", fields)
        assert answer.status == (403 if action in refused else 202), action
        if action == "take-over":
            assert bucket.run("take-over")["state"] == "taken-over"  # root could remove the policy anyway


def test_an_origin_whose_tags_are_denied_names_the_setting(attach, start_server):
    old, _ = attach()
    objects = allow(["s3:ListBucket", "s3:GetObject"], f"arn:aws:s3:::{old.bucket}*")
    keys = Scene(old.server).root.user(objects).keys
    aws = {"bucket": old.bucket, "endpoint_url": old.server.endpoint, "use_path_style": True}
    origin = {"backend": "aws", "aws": aws | {"access_key_id": keys.access_key, "secret_access_key": keys.secret_key}}
    server = start_server(environ=with_origins(old=origin, untagged=origin | {"tags": False}))

    for _ in range(2):
        assert "`tags: false`" in command(server, "admin", "origin", "attach", "first", "old", status=1)[1]
    assert Attached(server, "second").attach("untagged").keys() == old.keys()
