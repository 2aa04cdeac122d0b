"""Tests minor bucket settings: Requester Pays, transfer acceleration, and policy conditions on bucket tags."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.api.s3.access.policies import deletes, post_form, put, statement, status_of
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name, refusal

REFUSED = (403, "AccessDenied")
PAYS = {"RequestPayer": "requester"}


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    """A bucket of alice's that contains her object "k". Everybody may read, list and replace that object."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name, ACL="public-read-write")
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"hers", ACL="public-read")
    return name


def charge(crowd: Crowd, bucket: str, payer: str) -> None:
    crowd.alice.s3.put_bucket_request_payment(Bucket=bucket, RequestPaymentConfiguration={"Payer": payer})


def tag(crowd: Crowd, bucket: str, **tags: str) -> None:
    listed = [{"Key": key, "Value": value} for key, value in tags.items()]
    crowd.alice.s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": listed})


# -- Requester Pays ----------------------------------------------------------------------------------------------


@pytest.mark.ci
def test_request_payment_configuration_persists_until_changed(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"
    charge(crowd, bucket, "Requester")
    crowd.server.restart()
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "Requester"
    body = b"<RequestPaymentConfiguration><Payer>Nobody</Payer></RequestPaymentConfiguration>"
    assert crowd.request("PUT", f"/{bucket}?requestPayment", body, by=crowd.alice).code == "MalformedXML"
    assert refusal(crowd.bob.s3.get_bucket_request_payment, Bucket=bucket) == REFUSED
    charge(crowd, bucket, "BucketOwner")
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"


def test_requester_pays_needs_consent_of_non_owners(crowd: Crowd, bucket: str) -> None:
    bob, target = crowd.bob.s3, fresh_name()
    bob.create_bucket(Bucket=target)
    source = {"CopySource": {"Bucket": bucket, "Key": "k"}, "Bucket": target, "Key": "copy"}
    calls: list[tuple[Callable[..., Any], dict[str, Any]]] = [
        (bob.get_object, {"Bucket": bucket, "Key": "k"}),
        (bob.head_object, {"Bucket": bucket, "Key": "k"}),
        (bob.list_objects_v2, {"Bucket": bucket}),
        (bob.put_object, {"Bucket": bucket, "Key": "his", "Body": b""}),
        (bob.copy_object, source),
        (bob.delete_objects, {"Bucket": bucket, "Delete": {"Objects": [{"Key": "his"}]}}),
    ]
    for _ in range(3):  # the last responses come from the cache
        assert crowd.request("GET", f"/{bucket}/k").body == b"hers"
        assert crowd.request("GET", f"/{bucket}/k", by=crowd.bob).body == b"hers"
    charge(crowd, bucket, "Requester")
    for call, arguments in calls:
        assert refusal(call, **arguments)[0] == 403
        assert call(**arguments, **PAYS)["RequestCharged"] == "requester"
    for _ in range(3):
        own = crowd.request("GET", f"/{bucket}/k", headers={"x-amz-request-payer": "requester"}, by=crowd.alice)
        assert (own.body, "x-amz-request-charged" in own.headers) == (b"hers", False)
        reply = crowd.request("GET", f"/{bucket}/k", by=crowd.bob)
        assert (reply.code, "x-amz-request-payer" in reply.text("Message")) == ("AccessDenied", True)
        # An anonymous caller cannot be charged.
        assert crowd.request("GET", f"/{bucket}/k", headers={"x-amz-request-payer": "requester"}).status == 403
    assert crowd.request("GET", f"/{bucket}/k", headers={"x-amz-request-payer": "owner"}, by=crowd.bob).status == 403
    assert post_form(crowd, bucket, key="form").status == 403
    signed = crowd.bob.s3.generate_presigned_post(
        bucket, "form", {"x-amz-request-payer": "requester"}, [{"x-amz-request-payer": "requester"}]
    )
    assert post_form(crowd, bucket, **signed["fields"]).headers["x-amz-request-charged"] == "requester"
    charge(crowd, bucket, "BucketOwner")
    assert crowd.request("GET", f"/{bucket}/k").body == b"hers"
    assert post_form(crowd, bucket, key="form").status == 204


def test_presigned_url_can_accept_requester_pays_charges(crowd: Crowd, bucket: str) -> None:
    charge(crowd, bucket, "Requester")
    parameters = {"Bucket": bucket, "Key": "k"}
    assert status_of(crowd.alice.s3.generate_presigned_url("get_object", Params=parameters)) == 200
    assert status_of(crowd.bob.s3.generate_presigned_url("get_object", Params=parameters)) == 403
    assert status_of(crowd.bob.s3.generate_presigned_url("get_object", Params={**parameters, **PAYS})) == 200
    # With Signature V4, boto3 signs the header and leaves it to the URL's user to send it.
    newer = crowd.signer(crowd.bob)
    url = newer.generate_presigned_url("get_object", Params={**parameters, **PAYS})
    assert status_of(url) == 403
    assert status_of(url, {"x-amz-request-payer": "requester"}) == 200


def test_accepting_the_charge_grants_no_permission(crowd: Crowd, bucket: str) -> None:
    crowd.alice.s3.put_object(Bucket=bucket, Key="secret", Body=b"")
    charge(crowd, bucket, "Requester")
    assert refusal(crowd.bob.s3.get_object, Bucket=bucket, Key="secret", **PAYS) == REFUSED


# -- transfer acceleration ---------------------------------------------------------------------------------------


def test_accelerate_configuration_is_validated_and_stored(crowd: Crowd, bucket: str) -> None:
    s3 = crowd.alice.s3
    assert "Status" not in s3.get_bucket_accelerate_configuration(Bucket=bucket)
    for status in ("Enabled", "Suspended"):
        s3.put_bucket_accelerate_configuration(Bucket=bucket, AccelerateConfiguration={"Status": status})
        assert s3.get_bucket_accelerate_configuration(Bucket=bucket)["Status"] == status
    body = b"<AccelerateConfiguration><Status>Disabled</Status></AccelerateConfiguration>"
    assert crowd.request("PUT", f"/{bucket}?accelerate", body, by=crowd.alice).code == "MalformedXML"
    dotted = fresh_name("dotted.name")
    s3.create_bucket(Bucket=dotted)
    enabled = {"Status": "Enabled"}
    refused = refusal(s3.put_bucket_accelerate_configuration, Bucket=dotted, AccelerateConfiguration=enabled)
    assert refused == (400, "InvalidRequest")


# -- the bucket's tags in conditions -----------------------------------------------------------------------------


@pytest.mark.parametrize("key", ["aws:ResourceTag/Team", "s3:BucketTag/Team"])
def test_bucket_tag_conditions_match_only_while_abac_is_enabled(crowd: Crowd, key: str) -> None:
    s3, bucket, target = crowd.alice.s3, fresh_name(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    crowd.bob.s3.create_bucket(Bucket=target)
    s3.put_object(Bucket=bucket, Key="k", Body=b"hers")
    tag(crowd, bucket, Team="blue", Level="1")
    is_blue = {"StringEquals": {key: "blue"}}
    put(
        crowd.alice,
        bucket,
        statement(bucket, ["s3:GetObject", "s3:DeleteObject"], Condition=is_blue),
        statement(bucket, "s3:ListBucket", where="", Condition=is_blue),
    )

    def tries() -> list[int]:
        """Try a read, a listing, a copy from the bucket and DeleteObjects. Each looks up the tags differently."""
        copy = {"x-amz-copy-source": f"/{bucket}/k"}
        return [
            crowd.request("GET", f"/{bucket}/k", by=crowd.bob).status,
            crowd.request("GET", f"/{bucket}").status,
            crowd.request("PUT", f"/{target}/copy", headers=copy, by=crowd.bob).status,
            deletes(crowd, bucket),
        ]

    def enable(status: str) -> None:
        s3.put_bucket_abac(Bucket=bucket, AbacStatus={"Status": status})
        assert s3.get_bucket_abac(Bucket=bucket)["AbacStatus"]["Status"] == status

    assert s3.get_bucket_abac(Bucket=bucket)["AbacStatus"]["Status"] == "Disabled"
    assert tries() == [403] * 4
    enable("Enabled")
    assert tries() == [200] * 4
    tag(crowd, bucket, Team="red", Level="blue")
    assert tries() == [403] * 4
    s3.delete_bucket_tagging(Bucket=bucket)
    assert tries() == [403] * 4
    tag(crowd, bucket, Team="blue")
    assert tries() == [200] * 4
    enable("Disabled")
    assert tries() == [403] * 4
    body = b"<AbacStatus><Status>Suspended</Status></AbacStatus>"
    assert crowd.request("PUT", f"/{bucket}?abac", body, by=crowd.alice).code == "MalformedXML"
