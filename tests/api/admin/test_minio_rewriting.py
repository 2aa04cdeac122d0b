"""A policy from MinIO's API refuses what it refuses in MinIO, grants no more than it says, and reads back as sent.

tests/system/migration/volume/test_rights.py compares such policies with a real MinIO.
"""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from bleepstore.auth.minio_messages import unseal
from tests.api.admin.callers import IAM_ARN, Caller, allow, deny, document, done, new_name, text
from tests.support.signing import Keys

S3 = "arn:aws:s3:::"
NO_READING = document(allow("s3:*"), deny("s3:GetObject", Sid="Private"))
READING = document(allow("s3:GetObject", f"{S3}*/*"))
COPY_OF_READING = document(allow(["s3:GetObject", "s3:GetObjectVersion"]) | {"Resource": [f"{S3}*", f"{S3}*/*"]})


@pytest.fixture(scope="module")
def data(root: Caller) -> str:
    done(root.s3("PUT", f"/{(bucket := new_name())}"))
    done(root.s3("PUT", f"/{bucket}/k", b"secret"))
    return bucket


class Canned:
    """A user with one managed policy."""

    def __init__(self, root: Caller) -> None:
        self.root, self.name, self.user = root, new_name(), root.user()

    def send(self, policy: object) -> None:
        done(self.root.minio("PUT", f"add-canned-policy?name={self.name}", policy))
        self._attach()

    def declare(self, policy: object) -> None:
        """Store the policy as a migration does."""
        self._apply({"policies": [{"name": self.name, "document": policy}]})
        self._attach()

    def sent(self) -> Any:
        shown = self.root.minio("GET", f"info-canned-policy?name={self.name}").json
        assert self.root.minio("GET", "list-canned-policies").json[self.name] == shown
        return shown

    def stored(self) -> Any:
        return self.root.admin("GET", f"policies/{self.name}").json["document"]

    def _attach(self) -> None:
        done(self.root.admin("PUT", f"users/{self.user.name}/policies/{self.name}"))

    def _apply(self, state: object) -> None:
        assert done(self.root.admin("POST", "state", {"state": state})).json["problems"] == []


class ServiceAccount(Canned):
    """A key with a policy of its own, whose user may do everything."""

    def __init__(self, root: Caller) -> None:
        self.root, self.name, self._exists = root, new_name(), False
        self.user = replace(root.user(allow("s3:*")), keys=Keys(self.name, "secret-of-the-account"))

    def send(self, policy: object) -> None:
        if self._exists:
            path = f"update-service-account?accessKey={self.name}"
            done(self.root.minio("POST", path, {"newPolicy": policy}, is_sealed=True))
        else:
            fields = {"targetUser": self.user.name, "accessKey": self.name, "secretKey": self.user.keys.secret_key}
            done(self.root.minio("PUT", "add-service-account", fields | {"policy": policy}, is_sealed=True))
        self._exists = True

    def declare(self, policy: object) -> None:
        entry = {"access_key": self.name, "user": self.user.name, "secret_key": self.user.keys.secret_key}
        self._apply({"keys": [entry | {"policy": policy}]})
        self._exists = True

    def sent(self) -> Any:
        answer = done(self.root.minio("GET", f"info-service-account?accessKey={self.name}"))
        shown = json.loads(unseal(answer.body, self.root.keys.secret_key))
        assert shown["description"] == ""
        return json.loads(shown["policy"])

    def stored(self) -> Any:
        keys = self.root.admin("GET", "state").json["state"]["keys"]
        return next(each["policy"] for each in keys if each["access_key"] == self.name)


@pytest.fixture(params=[Canned, ServiceAccount])
def holder(request: pytest.FixtureRequest, root: Caller) -> Canned:
    made: Canned = request.param(root)
    return made


def rights(user: Caller, bucket: str) -> set[str]:
    targets = {"get": "/k", "version": "/k?versionId=null", "list": ""}
    return {name for name, target in targets.items() if user.s3("GET", f"/{bucket}{target}").status == 200}


def test_a_deny_covers_versions_and_reads_back_as_sent(holder: Canned, data: str) -> None:
    for _ in range(2):
        holder.send(NO_READING)
        assert rights(holder.user, data) == {"list"}
        assert holder.sent() == NO_READING


def test_only_the_rewrites_that_take_rights_away_apply(root: Caller, data: str) -> None:
    holder, everything, objects = Canned(root), allow("s3:*"), f"{S3}{data}/*"
    name, all_rights = holder.user.name, {"get", "version", "list"}
    for statements, expected in (
        ([allow(["s3:GetObject", "s3:ListBucket"], objects)], {"get"}),
        ([allow("s3:GetObjectVersion")], {"version"}),
        ([everything, deny("s3:getobject")], {"list"}),
        ([everything, deny("s3:GetObjectVersion")], {"list"}),
        ([everything, deny("s3:*", objects)], set()),
        ([{"Effect": "Allow", "NotAction": "s3:GetObject", "Resource": "*"}], {"list"}),
        ([{"Effect": "Allow", "NotAction": "s3:PutObject", "Resource": objects}], {"get", "version"}),
        ([{"Effect": "Allow", "Action": "s3:*", "NotResource": objects}], set()),
        ([everything, {"Effect": "Deny", "NotAction": "s3:GetObject", "Resource": "*"}], {"get"}),
        ([everything, {"Effect": "Deny", "Action": "s3:*", "NotResource": objects}], {"get", "version"}),
        ([everything, deny("s3:*", Condition={"StringEquals": {"aws:userid": name}})], set()),
        ([everything, deny("s3:*", Condition={"StringLike": {"aws:userid": "AIDA*"}})], set()),
        ([everything, deny("s3:*", Condition={"StringNotEquals": {"aws:userid": name}})], set()),
        ([everything, deny("s3:*", Condition={"StringNotLike": {"aws:userid": "AIDA*"}})], all_rights),
        ([everything, deny("s3:*", Condition={"StringEquals": {"aws:userid": "other"}})], all_rights),
        ([allow("s3:*", Condition={"StringEquals": {"aws:userid": name}})], set()),
        ([allow("s3:*", Condition={"StringNotEquals": {"aws:userid": name}})], set()),
        ([allow("s3:*", Condition={"StringNotLike": {"aws:userid": "AIDA*"}})], set()),
        ([allow("s3:*", Condition={"StringNotEquals": {"aws:userid": "other"}})], all_rights),
    ):
        holder.send(document(*statements))
        assert rights(holder.user, data) == expected, statements
        assert holder.sent() == document(*statements)


def test_a_refusal_of_a_folder_by_user_id_covers_the_users_name(root: Caller, data: str) -> None:
    holder, folder = Canned(root), f"{S3}{data}/${{aws:userid}}/*"
    for statements in (
        [allow("s3:*"), deny("s3:PutObject", folder)],
        [{"Effect": "Allow", "Action": "s3:*", "NotResource": folder}],
    ):
        holder.send(document(*statements))
        assert [holder.user.s3("PUT", f"/{data}/{each}/k").status for each in (holder.user.name, "other")] == [403, 200]


def test_the_other_apis_show_the_restrictions_so_that_storing_their_text_keeps_them(holder: Canned, data: str) -> None:
    holder.send(NO_READING)
    other = type(holder)(holder.root)
    other.declare(holder.stored())
    assert rights(other.user, data) == {"list"}


def test_the_other_apis_store_a_policy_as_aws_reads_it(holder: Canned, data: str) -> None:
    holder.send(NO_READING)
    holder.declare(NO_READING)
    assert rights(holder.user, data) == {"list", "version"}
    holder.send(NO_READING)
    assert rights(holder.user, data) == {"list"}


def test_a_copy_from_minio_stays_until_another_text_is_sent(holder: Canned, data: str) -> None:
    holder.declare(COPY_OF_READING)
    for _ in range(2):
        holder.send(READING)
        assert (rights(holder.user, data), holder.sent()) == ({"get", "version"}, READING)
    holder.send(document(allow("s3:GetObject", f"{S3}{data}/*")))
    assert rights(holder.user, data) == {"get"}


def test_a_right_that_a_client_has_written_can_be_taken_away_again(holder: Canned, data: str) -> None:
    holder.send(COPY_OF_READING)
    holder.send(READING)
    assert rights(holder.user, data) == {"get"}


def test_another_default_version_is_shown_instead_of_the_sent_text(root: Caller) -> None:
    holder = Canned(root)
    holder.send(READING)
    holder.send(NO_READING)
    done(root.iam("SetDefaultPolicyVersion", PolicyArn=f"{IAM_ARN}policy/{holder.name}", VersionId="v1"))
    assert holder.sent() == READING


def test_the_size_limit_applies_to_the_sent_text(root: Caller, name: str) -> None:
    rest = 20_480 - len(text(deny("s3:GetObject", Sid="")).replace(" ", ""))
    policies = [document(deny("s3:GetObject", Sid="x" * chars)) for chars in (rest, rest + 1)]
    assert [root.minio("PUT", f"add-canned-policy?name={name}", each).status for each in policies] == [200, 400]
