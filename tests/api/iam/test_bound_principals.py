"""A policy means the users and roles that had its names when it was stored."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError

from tests.api.iam.stores import (
    BANK,
    FOREIGN,
    OURS,
    SHOP,
    SHOP_NUMBER,
    TENANTS,
    IamServer,
    Keys,
    arn,
    assuming,
    is_allowed,
    reading,
)
from tests.support.iam_users import policy

pytestmark = pytest.mark.each_engine


@pytest.fixture(scope="module")
def site(shared_server):
    return IamServer(shared_server(workers=2, environ=TENANTS))


def test_a_new_user_with_a_former_name_gets_nothing_until_the_policy_is_stored_again(site, name):
    first, who = site.user(name), arn(f"user/{name}")
    site.bucket(name, reading("Allow", who))
    site.role(name, assuming("Allow", who))
    assert (site.reads(first, name), site.assumes(first, name)) == (True, True)

    second = site.replace_user(name)
    assert (site.reads(second, name), site.assumes(second, name)) == (False, False)
    assert "a name in the trust policy has changed hands" in site.server.log()
    assert site.client("s3", site.root).get_bucket_policy(Bucket=name)["Policy"] == policy(reading("Allow", who))

    site.put_policy(name, reading("Allow", who))
    site.iam.update_assume_role_policy(RoleName=name, PolicyDocument=policy(assuming("Allow", who)))
    assert (site.reads(second, name), site.assumes(second, name)) == (True, True)


def test_a_renamed_user_loses_an_allow_until_the_name_is_back(site, name):
    keys = site.user(name)
    site.bucket(name, reading("Allow", arn(f"user/{name}")))
    site.iam.update_user(UserName=name, NewUserName=f"{name}-2")
    assert not site.reads(keys, name)
    site.iam.update_user(UserName=f"{name}-2", NewUserName=name)
    assert site.reads(keys, name)


def test_a_deny_follows_both_the_user_and_the_name(site, name):
    renamed, other, who = site.user(name), site.user(f"{name}-other"), arn(f"user/{name}")
    site.bucket(name, reading("Allow"), reading("Deny", who))
    site.role(name, assuming("Allow", "*"), assuming("Deny", who))
    site.iam.update_user(UserName=name, NewUserName=f"{name}-2")
    for keys, is_admitted in ((renamed, False), (site.user(name), False), (other, True)):
        assert (site.reads(keys, name), site.assumes(keys, name)) == (is_admitted, is_admitted)


def test_a_deny_stays_with_a_renamed_user_when_it_is_stored_again(site, name):
    renamed, who = site.user(name), arn(f"user/{name}")
    reads, assumes = (reading("Allow"), reading("Deny", who)), (assuming("Allow", "*"), assuming("Deny", who))
    site.bucket(name, *reads)
    site.role(name, *assumes)
    site.iam.update_user(UserName=name, NewUserName=f"{name}-2")
    with pytest.raises(ClientError, match=f"{name} does not exist"):
        site.put_policy(name, *reads)
    site.user(name)
    for count, is_admitted in ((2, False), (2, False), (1, True), (2, True)):
        site.put_policy(name, *reads[:count])
        site.iam.update_assume_role_policy(RoleName=name, PolicyDocument=policy(*assumes[:count]))
        assert (site.reads(renamed, name), site.assumes(renamed, name)) == (is_admitted, is_admitted)


def test_not_principal_does_not_exempt_a_new_user_with_a_former_name(site, name):
    first = site.user(name, reads_all=True)
    site.bucket(name, reading("Deny", arn(f"user/{name}"), "NotPrincipal"))
    assert site.reads(first, name)
    assert not site.reads(site.replace_user(name, reads_all=True), name)


@pytest.mark.parametrize("form", [arn("role/{}"), f"arn:aws:sts::{OURS}:assumed-role/{{}}/work"])
def test_a_new_role_with_a_former_name_gets_nothing(site, name, form):
    site.role(name, assuming("Allow", OURS))
    site.bucket(name, reading("Allow", form.format(name)))
    site.role(f"{name}-next", assuming("Allow", form.format(name)))
    for is_admitted in (True, False):
        session = site.session(site.root, name)
        assert (site.reads(session, name), site.assumes(session, f"{name}-next")) == (is_admitted, is_admitted)
        site.iam.delete_role(RoleName=name)
        site.role(name, assuming("Allow", OURS))


def test_the_winner_among_concurrent_policies_is_bound(site, name):
    site.user(name)
    site.bucket(name)
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda at: site.put_policy(name, reading("Allow", arn(f"user/{name}"), Sid=f"n{at}")), range(12)))
    assert not site.reads(site.replace_user(name), name)


def test_an_edit_that_keeps_the_principals_binds_only_new_names(site, name):
    site.user(name), site.user(f"{name}-gone")
    site.bucket(name, old := reading("Allow", [arn(f"user/{name}"), arn(f"user/{name}-gone")]))
    successor, added = site.replace_user(name), site.user(f"{name}-added")
    site.delete_user(f"{name}-gone")
    s3 = site.server.client()
    s3.meta.events.register(
        "before-sign.s3", lambda request, **_: request.headers.add_header("x-bleepstore-keep-principals", "true")
    )
    s3.put_bucket_policy(Bucket=name, Policy=policy(old, reading("Allow", arn(f"user/{name}-added"))))
    assert (site.reads(successor, name), site.reads(added, name)) == (False, True)


@pytest.mark.parametrize("effect", ["Allow", "Deny"])
def test_new_policies_that_name_another_account_are_refused(site, name, effect):
    site.user(name)
    site.bucket(name)
    users = (arn(f"user/{name}", FOREIGN), arn(f"user/{name}", SHOP_NUMBER), arn("user/bank", SHOP_NUMBER))
    for who in (FOREIGN, arn("root", FOREIGN), arn("role/any", FOREIGN), *users):
        with pytest.raises(ClientError, match=f"MalformedPolicy.*another account.*{OURS}"):
            site.put_policy(name, reading(effect, who))
        with pytest.raises(ClientError, match=f"MalformedPolicyDocument.*another account.*{OURS}"):
            site.role(name, assuming(effect, who))


def test_an_empty_account_number_is_ours(site, name):
    keys = site.user(name)
    site.bucket(name, reading("Allow", arn(f"user/{name}", "")))
    assert site.reads(keys, name)


def test_a_tenant_has_an_account_number_of_its_own(site, name):
    sts, s3 = site.client("sts", SHOP), site.client("s3", SHOP)
    assert SHOP_NUMBER == "277317160635", "policies store this number"
    found = sts.get_caller_identity()
    assert (found["Account"], found["Arn"]) == (SHOP_NUMBER, arn("user/shop", SHOP_NUMBER))
    assert sts.get_access_key_info(AccessKeyId="AKIA0123456789ABCDEF")["Account"] == OURS
    assert site.client("sts", BANK).get_caller_identity()["Account"] not in (SHOP_NUMBER, OURS)
    site.bucket(name, owner=SHOP)
    for number in (SHOP_NUMBER, OURS):
        s3.head_bucket(Bucket=name, ExpectedBucketOwner=number)
    site.bucket(f"{name}-2")
    with pytest.raises(ClientError, match="403"):
        site.client("s3", site.root).head_bucket(Bucket=f"{name}-2", ExpectedBucketOwner=SHOP_NUMBER)


@pytest.mark.parametrize(
    "who", [SHOP_NUMBER, arn("root", SHOP_NUMBER), arn("user/shop", SHOP_NUMBER), arn("user/shop")]
)
def test_these_principals_name_only_the_tenant(site, name, who):
    site.bucket(name, reading("Allow", who), owner=BANK)
    site.role(name, assuming("Allow", who))
    assert [site.reads(each, name) for each in (SHOP, site.root)] == [True, False]
    assert [site.assumes(each, name) for each in (SHOP, site.root, BANK)] == [True, False, False]
    site.put_policy(name, reading("Allow"), reading("Deny", who), owner=BANK)
    assert [site.reads(each, name) for each in (SHOP, site.root)] == [False, True]


ACCOUNT, ARN, OWNER = "aws:PrincipalAccount", "aws:PrincipalArn", "${aws:ResourceAccount}"


@pytest.mark.parametrize(
    ("owner", "effect", "condition", "admitted"),
    [
        ("bank", "Allow", {"StringEquals": {ACCOUNT: OURS}}, "root bank"),
        ("bank", "Allow", {"StringEquals": {ACCOUNT: SHOP_NUMBER}}, "shop bank"),
        ("bank", "Allow", {"StringEquals": {ACCOUNT: OWNER}}, "bank"),
        ("root", "Allow", {"StringEquals": {ACCOUNT: OWNER}}, "root"),
        ("root", "Allow", {"StringNotEquals": {ACCOUNT: OURS}}, "root"),
        ("root", "Allow", {"ArnLike": {ARN: arn("*")}}, "root"),
        ("root", "Allow", {"ArnLike": {ARN: arn("user/shop", "*")}}, "root shop"),
        ("root", "Allow", {"ArnEquals": {ARN: arn("user/shop")}}, "root shop"),
        ("root", "Allow", {"ArnEquals": {ARN: arn("user/shop", SHOP_NUMBER)}}, "root shop"),
        ("shop", "Allow", {"StringEquals": {"aws:ResourceAccount": OURS}}, "root shop bank"),
        ("shop", "Allow", {"StringEquals": {"s3:ResourceAccount": SHOP_NUMBER}}, "root shop bank"),
        ("root", "Deny", {"StringEquals": {ACCOUNT: OURS}}, ""),
        ("root", "Deny", {"StringEquals": {ACCOUNT: SHOP_NUMBER}}, "root bank"),
        ("root", "Deny", {"StringNotEquals": {ACCOUNT: OURS}}, "root"),
        ("root", "Deny", {"StringNotEquals": {ACCOUNT: [OURS, SHOP_NUMBER]}}, "root shop"),
        ("root", "Deny", {"StringNotEquals": {ACCOUNT: OURS}, "ArnNotEquals": {ARN: arn("user/shop")}}, "root shop"),
        ("shop", "Deny", {"StringNotEquals": {ACCOUNT: OURS}}, "root shop"),
        ("shop", "Deny", {"StringNotEquals": {ACCOUNT: OWNER}}, "shop"),
        ("shop", "Deny", {"StringNotEquals": {ACCOUNT: SHOP_NUMBER}}, ""),
        ("shop", "Deny", {"StringEquals": {ACCOUNT: SHOP_NUMBER}}, "root bank"),
    ],
)
def test_conditions_tell_tenants_from_the_stores_account(site, name, owner, effect, condition, admitted):
    callers = {"root": site.root, "shop": SHOP, "bank": BANK}
    others = [reading("Allow")] if effect == "Deny" else []
    site.bucket(name, reading(effect, Condition=condition), *others, owner=callers[owner])
    assert [each for each, keys in callers.items() if site.reads(keys, name)] == admitted.split()


def test_a_tenant_does_not_share_the_folder_of_the_stores_account(site, name):
    site.bucket(name, reading("Allow", Resource=f"arn:aws:s3:::{name}/${{{ACCOUNT}}}/*"), owner=BANK)
    site.client("s3", BANK).put_object(Bucket=name, Key=f"{OURS}/k", Body=b"")
    assert [site.reads(each, name, f"{OURS}/k") for each in (site.root, SHOP)] == [True, False]


def test_a_tenants_federated_user_is_not_the_stores(site, name):
    site.bucket(name, reading("Allow", Condition={"StringEquals": {"aws:userid": f"{OURS}:guest"}}), owner=BANK)
    everything = policy({"Effect": "Allow", "Action": "s3:*", "Resource": "*"})
    for keys, number in ((site.root, OURS), (SHOP, SHOP_NUMBER)):
        found = site.client("sts", keys).get_federation_token(Name="guest", Policy=everything)
        assert found["FederatedUser"]["FederatedUserId"] == f"{number}:guest"
        guest = Keys(*(found["Credentials"][each] for each in ("AccessKeyId", "SecretAccessKey", "SessionToken")))
        assert site.reads(guest, name) == (number == OURS)


def test_a_new_user_with_a_former_name_is_not_the_initiator_of_an_upload(site, name):
    first = site.client("s3", site.user(name))
    site.bucket(name, reading("Allow", arn(f"user/{name}"), Action="s3:PutObject"))
    upload = {"Bucket": name, "Key": "k", "UploadId": first.create_multipart_upload(Bucket=name, Key="k")["UploadId"]}
    assert is_allowed(first.list_parts, **upload)
    second = site.client("s3", site.replace_user(name))
    assert not is_allowed(second.list_parts, **upload)
    assert not is_allowed(second.abort_multipart_upload, **upload)


def test_a_tenant_may_use_its_number_in_the_account_regional_namespace(site, name):
    bucket = {"Bucket": f"{name}-{SHOP_NUMBER}-us-east-1-an", "BucketNamespace": "account-regional"}
    with pytest.raises(ClientError, match="InvalidBucketName"):
        site.client("s3", BANK).create_bucket(**bucket)
    site.client("s3", SHOP).create_bucket(**bucket)
