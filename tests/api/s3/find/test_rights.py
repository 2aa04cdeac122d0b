"""A narrow user learns nothing from sums and rows that listings, HEAD and GetObjectTagging would not show."""

from __future__ import annotations

import json
from contextlib import closing
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import pytest
from botocore.auth import HmacV1QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from bleepstore.domain import find
from bleepstore.s3.views.common import encode_token
from tests.api.iam.conftest import Account
from tests.api.s3 import raw
from tests.api.s3.conftest import customer_key
from tests.api.s3.find.asking import ALL_COLUMNS, ask, du, lines_of, query, start_upload
from tests.api.s3.naming import fresh_name
from tests.support.commands import command, signing_with

pytestmark = pytest.mark.full

TAGS = {"hr/pay": "level=secret", "team/open": "level=open", "team/plain": "", "team/secret": "level=secret"}
LISTED = (
    "bucket,key,is_latest,is_delete_marker,size,last_modified_date,e_tag,storage_class,is_multipart,checksum_algorithm"
)
LISTS = ("s3:ListBucket", "s3:ListBucketVersions")
READS = ("s3:GetObject", "s3:GetObjectTagging")
SECRET = {"Condition": {"StringEquals": {"s3:ExistingObjectTag/level": "secret"}}}


@dataclass
class Site:
    server: Any
    s3: Any
    bucket: str
    account: Account

    def user(self, *actions, **more):
        user = self.account.user()
        user.allow(self.account, *actions, **more)
        return user

    def ask(self, user, what, **parameters):
        return ask(self.server, self.bucket, what, user.keys, **parameters)

    def shown(self, user, column, **parameters):
        """Return the keys and values of the rows that the user may see with this column."""
        reply = self.ask(user, "rows", columns=f"key,{column}", unreadable="skip", **parameters)
        assert reply.status == 200, reply.body
        return [(each["key"], each[column]) for each in lines_of(reply.body.decode())]


@pytest.fixture
def site(encrypting):
    s3, bucket = encrypting.client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key, tags in TAGS.items():
        for age in ("old", "new"):
            s3.put_object(Bucket=bucket, Key=key, Body=b"123", Tagging=tags, Metadata={"age": age})
        start_upload(s3, bucket, key, 5)
    root = Account(encrypting, None).client(encrypting.access_key, encrypting.secret_key)
    return Site(encrypting, s3, bucket, Account(encrypting, root))


def succeeds(call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403  # noqa: PT017 - success is allowed too
        return False
    return True


def test_conditions_apply_as_in_a_recursive_listing(site):
    below = site.user("s3:*", Condition={"StringLike": {"s3:prefix": "team/*"}})
    by_folder = site.user("s3:*", Condition={"StringEquals": {"s3:delimiter": "/"}})
    denied = site.user("s3:*")
    denied.allow(site.account, *LISTS, effect="Deny", Condition={"StringNotLike": {"s3:prefix": "team/*"}})
    for user, allowed in ((below, ["team/"]), (by_folder, []), (denied, ["team/"])):
        for prefix in ("", "hr/", "team", "team/"):
            assert succeeds(user.s3.list_objects_v2, Bucket=site.bucket, Prefix=prefix) == (prefix in allowed)
            for what, more in (
                ("usage", {}),
                ("rows", {"columns": "key"}),
                ("rows", {"columns": "key", "with_versions": ""}),
            ):
                reply = site.ask(user, what, prefix=prefix, delimiter="/", **more)
                assert reply.status == (200 if prefix in allowed else 403), (prefix, what)
    assert site.shown(below, "object_tags", prefix="team/") == []  # the condition allows nothing on objects


def test_a_forged_token_reaches_neither_another_prefix_nor_another_listing(site):
    user = site.user("s3:ListBucket", Condition={"StringLike": {"s3:prefix": "team/*"}})
    newest = site.s3.head_object(Bucket=site.bucket, Key="hr/pay")["VersionId"]
    for stage in ("objects", "old_versions", "uploads"):
        position = f"{stage}:{newest}:hr/pay"
        reply = site.ask(user, "usage", prefix="team/", continuation_token=encode_token(find.USAGE, position))
        (folder,) = json.loads(reply.body)["folders"]
        assert list(folder.values()) == ["team/", *((3, 9) if stage == "objects" else (0, 0)), *[None] * 5]
        token = encode_token(find.ROWS, position)
        assert site.shown(user, "is_latest", prefix="team/", continuation_token=token) == [
            (key, True) for key in list(TAGS)[1:]
        ]


def test_old_versions_uploads_and_parts_each_need_their_own_action(site):
    user = site.user("s3:ListBucket")
    as_user = signing_with(*user.keys)
    assert list(du(site.server, site.bucket, **as_user)[""].values()) == [4, 12, None, None, None, None, None]
    assert "need s3:ListBucketVersions" in command(site.server, "du", site.bucket, **as_user)[1]
    assert site.ask(user, "rows", columns="key", with_versions="").status == 403
    user = site.user(*LISTS, "s3:ListBucketMultipartUploads")
    assert list(du(site.server, site.bucket, **signing_with(*user.keys))[""].values()) == [4, 12, 4, 12, 0, 4, None]
    user = site.user("s3:*")
    user.allow(site.account, "s3:ListMultipartUploadParts", effect="Deny", resource=f"arn:aws:s3:::{site.bucket}/hr/*")
    found = du(site.server, site.bucket, **signing_with(*user.keys))
    assert {folder: sums["upload_bytes"] for folder, sums in found.items()} == {"": None, "hr/": None, "team/": 15}


def test_a_denied_master_key_hides_the_size_of_parts_as_list_parts_does(site):
    upload = start_upload(site.s3, site.bucket, "kms/k", 5, ServerSideEncryption="aws:kms", SSEKMSKeyId="second")
    user = site.user("s3:*")
    user.allow(site.account, "kms:Decrypt", effect="Deny")
    assert not succeeds(user.s3.list_parts, **upload)
    found = {each["folder"]: each["upload_bytes"] for each in json.loads(site.ask(user, "usage").body)["folders"]}
    assert (found["kms/"], found["hr/"]) == (None, 5)


def test_a_user_who_only_lists_gets_only_the_columns_of_a_listing(site):
    user = site.user("s3:ListBucket")
    assert [name for name in find.COLUMNS if site.ask(user, "rows", columns=name).status == 200] == LISTED.split(",")
    reader = site.user("s3:ListBucket", *READS)
    refused = [name for name in find.COLUMNS if site.ask(reader, "rows", columns=name).status == 403]
    assert refused == [name for name in find.COLUMNS if name.startswith("object_lock_")]


@pytest.mark.parametrize("by", ["own policy", "bucket policy"])
@pytest.mark.parametrize("action", READS)
@pytest.mark.parametrize("scope", ["key", "tag"])
def test_rows_are_those_that_single_requests_show(site, by, action, scope):
    user, objects = site.user(*LISTS, *READS), f"arn:aws:s3:::{site.bucket}/"
    resource, more = (f"{objects}team/*", {}) if scope == "key" else (f"{objects}*", SECRET)
    if by == "own policy":
        user.allow(site.account, action, effect="Deny", resource=resource, **more)
    else:
        deny = {"Effect": "Deny", "Principal": "*", "Action": action, "Resource": resource, **more}
        site.s3.put_bucket_policy(Bucket=site.bucket, Policy=json.dumps({"Statement": [deny]}))
    heads = [key for key in TAGS if succeeds(user.s3.head_object, Bucket=site.bucket, Key=key)]
    tagged = [key for key in TAGS if succeeds(user.s3.get_object_tagging, Bucket=site.bucket, Key=key)]
    assert len(heads) + len(tagged) < 2 * len(TAGS)
    assert site.shown(user, "user_metadata") == [(key, {"age": "new"}) for key in heads]
    known = [key for key in TAGS if key in tagged or (key in heads and not TAGS[key])]  # HEAD counts the tags
    assert [key for key, _ in site.shown(user, "object_tags")] == known
    # Old versions need actions of their own.
    assert site.shown(user, "user_metadata", with_versions="") == site.shown(user, "user_metadata")


def test_old_versions_are_shown_to_those_who_may_read_them_by_id(site):
    user = site.user(*LISTS, "s3:GetObjectVersion")
    assert site.shown(user, "user_metadata") == []
    found = site.shown(user, "user_metadata", prefix="hr/", with_versions="")
    assert found == [("hr/pay", {"age": "new"}), ("hr/pay", {"age": "old"})]
    assert site.shown(user, "object_tags", prefix="hr/", with_versions="") == []


def test_a_withheld_tag_fails_the_query_instead_of_counting_as_missing(site):
    user = site.user(*LISTS, *READS)
    user.allow(site.account, "s3:GetObjectTagging", effect="Deny", **SECRET)
    token = site.account.client(*user.keys, service="sts").get_session_token()["Credentials"]
    as_user = {
        "AWS_ACCESS_KEY_ID": token["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": token["SecretAccessKey"],
        "AWS_SESSION_TOKEN": token["SessionToken"],
    }
    sql = f"SELECT key FROM 's3://{site.bucket}' WHERE object_tags['level'] IS NULL"
    out, errors = query(site.server, sql, "--env-auth", status=1, **as_user)
    assert (out, "object_tags needs s3:GetObjectTagging" in errors, "--skip-denied" in errors) == ("", True, True)
    out, errors = query(site.server, sql, "--env-auth", "--skip-denied", **as_user)
    assert (out.split(), "left out 2" in errors) == (["key", "team/plain"], True)
    out, _ = query(site.server, f"SELECT count(*) AS n FROM 's3://{site.bucket}'", "--env-auth", **as_user)
    assert out.split() == ["n", "4"]  # a query needs rights only for the columns that it names


def test_an_object_with_a_customers_key_shows_no_more_than_in_a_listing(site):
    body = b"guessable"
    plain = site.s3.put_object(Bucket=site.bucket, Key="plain", Body=body)["ETag"].strip('"')
    site.s3.put_object(Bucket=site.bucket, Key="sealed", Body=body, Metadata={"n": "seen"}, **customer_key(b"a"))
    user = site.user("s3:*")
    listing = raw.request(
        site.server, "GET", f"/{site.bucket}?prefix=sealed&metadata=true", keys=user.keys
    ).body.decode()
    text = site.ask(user, "rows", columns=ALL_COLUMNS, prefix="sealed").body.decode()
    (row,) = lines_of(text)
    assert (row["encryption_status"], row["user_metadata"]) == ("SSE-C", {"n": "seen"})
    assert (">seen<" in listing, row["e_tag"] in listing) == (True, True)
    assert (plain in text, customer_key(b"a")["SSECustomerKeyMD5"] in text) == (False, False)
    assert site.shown(site.user("s3:ListBucket"), "encryption_status", prefix="sealed") == []


def test_a_presigned_listing_cannot_be_turned_into_sums_or_rows(site):
    listing = AWSRequest("GET", f"{site.server.endpoint}/{site.bucket}/")
    HmacV1QueryAuth(Credentials(site.server.access_key, site.server.secret_key)).add_auth(listing)
    url = urlsplit(listing.url)
    for added, status in (("", 200), (f"&{find.USAGE}", 400), (f"&{find.ROWS}", 400)):
        with closing(raw.connect(site.server)) as connection:
            connection.request("GET", f"{url.path}?{url.query}{added}")
            assert connection.getresponse().status == status
