"""Tokens, signatures and vended credentials give nobody more than their own S3 rights."""

import base64
import hashlib
import json
from dataclasses import replace
from datetime import datetime

import pytest
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.api.admin.callers import allow, deny, done, element, text
from tests.support.iceberg import BASE, SCHEMA, Catalog, append, ask_token, ok, path_of, refusal, set_properties
from tests.support.signing import Draft, Keys, sign
from tests.support.waiting import wait_until
from tests.system.server.wire import ask, get

ORDERS, PAY = path_of("sales", "orders"), path_of("staff", "pay")
FORBIDDEN, UNKNOWN = (403, "ForbiddenException"), (401, "NotAuthorizedException")
VEND = [("x-iceberg-access-delegation", "vended-credentials")]
CHANGE = {"updates": [set_properties(a="b")]}


def in_sales(bucket, *actions):
    prefixes, arn = ["sales/*", ".iceberg/sales/*"], f"arn:aws:s3:::{bucket}"
    return (
        allow(
            list(actions or ("s3:GetObject", "s3:PutObject", "s3:DeleteObject")), [f"{arn}/{each}" for each in prefixes]
        ),
        allow("s3:ListBucket", arn, Condition={"StringLike": {"s3:prefix": prefixes}}),
    )


def catalog_of(caller, bucket):
    return Catalog(caller.port, bucket, caller.keys, caller.headers)


def vended(root, loaded):
    """Return a caller with a table's credentials, and the path of the table's location."""
    (found,) = loaded["storage-credentials"]
    config = found["config"]
    keys, token = Keys(config["s3.access-key-id"], config["s3.secret-access-key"]), config["s3.session-token"]
    return replace(root, keys=keys, headers=(("x-amz-security-token", token),)), found["prefix"].removeprefix("s3:/")


def ends_ms(loaded):
    return int(loaded["config"]["s3.session-token-expires-at-ms"])


def test_a_narrow_user_reaches_no_other_table(catalog, root, bucket, keys):
    catalog.create_namespace("staff")
    pay = catalog.create_table("staff", "pay")
    narrow = catalog_of(root.user(*in_sales(bucket)), bucket).with_token()
    table = narrow.create_table("sales", "orders")["metadata"]
    ok(narrow.send("POST", ORDERS, append(table, 7)))
    before, there = keys(), pay["metadata"]["location"]
    ends = [{"namespace": ["staff"], "name": "pay"}, {"namespace": ["sales"], "name": "orders"}]
    for request in (
        *(("GET", path) for path in (PAY, f"{PAY}/credentials", "namespaces/staff", "namespaces/staff/tables")),
        ("GET", path_of("staff", "missing")),
        ("GET", f"{PAY}/credentials?staged-location={there}"),
        ("POST", PAY, CHANGE),
        ("POST", f"{PAY}/unregister"),
        ("DELETE", f"{PAY}?purgeRequested=true"),
        ("DELETE", "namespaces/staff"),
        ("POST", "namespaces/staff/tables", {"name": "t", "schema": SCHEMA}),
        ("POST", "tables/rename", {"source": ends[0], "destination": ends[1] | {"name": "x"}}),
        ("POST", "tables/rename", {"source": ends[1], "destination": ends[0] | {"name": "x"}}),
        ("POST", "namespaces/sales/register", {"name": "t", "metadata-location": pay["metadata-location"]}),
        ("POST", "namespaces/sales/tables", {"name": "t", "schema": SCHEMA, "location": there}),
        ("POST", ORDERS, {"updates": [{"action": "set-location", "location": there}]}),
    ):
        assert refusal(narrow.send(*request)) == FORBIDDEN, request
    assert keys() == before
    files, path = vended(root, narrow.create_table("sales", "t", location=there, stage_create=True))
    assert files.s3("GET", pay["metadata-location"].removeprefix("s3:/")).status == 403
    assert files.s3("PUT", f"{path}/data/x").status == 403


def test_a_pointer_that_names_anothers_file_reveals_nothing(catalog, root, s3, bucket):
    catalog.create_namespace("staff")
    catalog.create_table("staff", "pay")
    user = root.user(*in_sales(bucket))
    pointer = s3.get_object(Bucket=bucket, Key=".iceberg/staff/pay")["Body"].read()
    done(user.s3("PUT", f"/{bucket}/.iceberg/sales/orders", pointer))
    assert refusal(catalog_of(user, bucket).send("GET", ORDERS)) == FORBIDDEN


def test_a_reader_can_neither_commit_nor_write_files(catalog, root, bucket):
    catalog.create_table("sales", "orders")
    reader = catalog_of(root.user(*in_sales(bucket, "s3:GetObject")), bucket).with_token()
    loaded = reader.load("sales", "orders")
    files, path = vended(root, loaded)
    assert files.s3("GET", loaded["metadata-location"].removeprefix("s3:/")).status == 200
    assert files.s3("PUT", f"{path}/data/x").status == 403
    assert refusal(reader.send("POST", ORDERS, CHANGE)) == refusal(reader.send("DELETE", ORDERS)) == FORBIDDEN
    assert reader.send("POST", f"{ORDERS}/metrics", {"report-type": "scan-report"}).status == 204


def test_a_commit_that_may_not_move_the_pointer_leaves_no_file(catalog, root, bucket, keys):
    catalog.create_table("sales", "orders")
    user, before = root.user(*in_sales(bucket), deny("s3:PutObject", "arn:aws:s3:::*/.iceberg/*")), keys()
    assert (refusal(catalog_of(user, bucket).send("POST", ORDERS, CHANGE)), keys()) == (FORBIDDEN, before)


@pytest.mark.parametrize("who", ["root", "user of a bucket policy", "role"])
def test_vended_credentials_cover_one_location_and_nothing_else(catalog, root, s3, bucket, who):
    catalog.create_table("sales", "orders", location=f"s3://{bucket}/sales/o*${{x}}")
    s3.put_object(Bucket=bucket, Key="sales/other${x}/a", Body=b"a")
    role, caller = root.role(allow("*")), root
    if who == "role":
        caller = root.assume(role)
    elif who != "root":
        caller = root.user()
        grant = allow("s3:*", [f"arn:aws:s3:::{bucket}{end}" for end in ("", "/*")])
        s3.put_bucket_policy(
            Bucket=bucket, Policy=text(grant | {"Principal": {"AWS": f"arn:aws:iam::000000000000:user/{caller.name}"}})
        )
    files, _ = vended(root, ok(catalog_of(caller, bucket).send("GET", ORDERS, headers=VEND)))
    own = "sales/o%2A%24%7Bx%7D"
    for method, status in (("PUT", 200), ("GET", 200), ("DELETE", 204), ("GET", 404)):
        assert files.s3(method, f"/{bucket}/{own}/data/x").status == status
    assert files.s3("GET", f"/{bucket}?list-type=2&prefix={own}/").status == 200
    for request in (
        *((method, f"/{bucket}/.iceberg/sales/orders") for method in ("GET", "PUT", "DELETE")),
        ("GET", f"/{bucket}/sales/other%24%7Bx%7D/a"),
        ("PUT", f"/{bucket}/{own}-2/x"),
        *(("GET", f"/{bucket}?{query}") for query in ("list-type=2", f"prefix={own}", "policy", "versions", "uploads")),
        ("DELETE", f"/{bucket}"),
        ("PUT", f"/{bucket}-2"),
    ):
        assert files.s3(*request).status == 403, request
    assert files.s3("GET", "/").body.count(b"<Name>") == 1
    assert files.iam("CreateAccessKey").status == files.minio("GET", "list-users").status == 403
    assert (
        files.sts("AssumeRole", RoleArn=role, RoleSessionName="job").status
        == files.sts("GetSessionToken").status
        == 403
    )
    assert refusal(catalog_of(files, bucket).send("GET", ORDERS)) == FORBIDDEN


def test_credentials_keep_the_limits_and_the_end_of_the_callers_session(catalog, root, bucket):
    catalog.create_table("sales", "orders")
    answer = root.sts("AssumeRole", DurationSeconds="900", Policy=text(*in_sales(bucket, "s3:GetObject")))
    loaded = ok(catalog_of(root.with_credentials(answer), bucket).send("GET", ORDERS, headers=VEND))
    files, path = vended(root, loaded)
    assert (files.s3("GET", f"{path}/x").status, files.s3("PUT", f"{path}/x").status) == (404, 403)
    assert ends_ms(loaded) == datetime.fromisoformat(element(answer, "Expiration")).timestamp() * 1_000


def test_credentials_go_to_those_who_ask_and_to_bearers_who_do_not_decline(catalog):
    catalog.create_table("sales", "orders")
    bearer, declined = catalog.with_token(), [("x-iceberg-access-delegation", "remote-signing")]
    cases = ((catalog, []), (catalog, VEND), (bearer, []), (bearer, declined))
    found = ["storage-credentials" in ok(each.send("GET", ORDERS, headers=sent)) for each, sent in cases]
    assert found == [False, True, True, False]


@pytest.mark.parametrize("is_staged", [False, True])
def test_the_named_endpoint_renews_credentials(catalog, root, is_staged):
    created = catalog.with_token().create_table("sales", "or ders", stage_create=is_staged)
    endpoint = created["config"]["client.refresh-credentials-endpoint"].removeprefix("v1")
    files, path = vended(root, ok(catalog.with_token().send("GET", endpoint)))
    assert (f"s3:/{path}", files.s3("PUT", f"{path}/x").status) == (created["metadata"]["location"], 200)


def test_a_token_is_given_for_the_right_secret_in_the_form_or_in_basic(root):
    key, secret = root.keys.access_key, root.keys.secret_key
    basic = f"Authorization: Basic {base64.b64encode(f'{key}:{secret}'.encode()).decode()}"
    assert ok(ask_token(root.port, basic))["expires_in"] == 2_700
    assert ok(ask_token(root.port, "Authorization: Bearer expired", client_id=key, client_secret=secret))
    for form, expected in (
        ({"client_id": key, "client_secret": "wröng"}, (401, "invalid_client")),
        ({"client_id": "no\0body", "client_secret": secret}, (401, "invalid_client")),
        ({"client_secret": secret}, (400, "invalid_request")),
        ({"client_id": key, "client_secret": secret, "grant_type": "password"}, (400, "unsupported_grant_type")),
    ):
        answer = ask_token(root.port, **form)
        assert (answer.status, answer.json["error"]) == expected


def test_a_token_does_not_renew_itself(catalog):
    ((_, bearer),) = catalog.with_token().headers
    form = {"grant_type": "urn:ietf:params:oauth:grant-type:token-exchange", "subject_token": bearer.split()[1]}
    assert ask_token(catalog.port, f"Authorization: {bearer}", **form).json["error"] == "unsupported_grant_type"


def test_a_secret_is_not_accepted_through_a_proxy_without_tls(root):
    user = root.user()
    answer = ask_token(
        root.port, "X-Forwarded-Proto: https", client_id=user.keys.access_key, client_secret=user.keys.secret_key
    )
    assert (answer.status, "iceberg.plain_tokens" in answer.json["error_description"]) == (400, True)


def test_only_a_whole_token_works_and_only_for_the_catalogue(catalog, root, bucket):
    bearer = catalog.with_token()
    access_key, until, proof, token = bearer.headers[0][1].removeprefix("Bearer ").split(".", 3)
    session = root.session("GetSessionToken")  # whose token any of its presigned URLs shows
    for forged in (
        "", "é", token, f"{access_key}.9{until}.{proof}.{token}", f"{access_key}.{until}..{token}",
        f"{session.keys.access_key}.{until}.{proof}.{session.headers[0][1]}",
    ):  # fmt: skip
        assert (
            refusal(replace(bearer, headers=(("authorization", f"Bearer {forged}"),)).send("GET", "namespaces"))
            == UNKNOWN
        )
    assert ask(root.port, get(f"/{bucket}", ": ".join(bearer.headers[0]))).status == 400


@pytest.mark.parametrize("end", ["deleted", "disabled", "disabled and enabled"])
def test_tokens_and_credentials_end_with_their_key_and_no_other(catalog, root, bucket, end):
    catalog.create_table("sales", "orders")
    user = root.user(*in_sales(bucket))
    other = user.with_credentials(root.iam("CreateAccessKey", UserName=user.name))

    def access_of(caller):
        signer, bearer = catalog_of(caller, bucket), catalog_of(caller, bucket).with_token()
        holders = [vended(root, ok(each.send("GET", ORDERS, headers=VEND))) for each in (signer, bearer)]
        return lambda: [bearer.send("GET", ORDERS).status, *(each.s3("PUT", f"{at}/x").status for each, at in holders)]

    ended, kept, key = access_of(user), access_of(other), {"UserName": user.name, "AccessKeyId": user.keys.access_key}
    assert ended() == [200, 200, 200]
    done(
        root.iam("DeleteAccessKey", **key)
        if end == "deleted"
        else root.iam("UpdateAccessKey", Status="Inactive", **key)
    )
    if end == "disabled and enabled":
        done(root.iam("UpdateAccessKey", Status="Active", **key))
        assert access_of(user)() == [200, 200, 200]
    assert (ended(), kept()) == ([401, 403, 403], [200, 200, 200])
    done(root.iam("DeleteUserPolicy", UserName=user.name, PolicyName="own"))
    assert kept() == [403, 403, 403]


def test_a_denied_purge_changes_nothing(catalog, root, s3, bucket, keys):
    folder = catalog.create_table("sales", "orders")["metadata"]["location"].split("/", 3)[3]
    for name in ("data/a.avro", "z/b.parquet"):
        s3.put_object(Bucket=bucket, Key=f"{folder}/{name}")
    before = keys()
    for denied in ("*.parquet", "*.metadata.json", ".iceberg/*"):
        user = root.user(*in_sales(bucket), deny("s3:DeleteObject", f"arn:aws:s3:::{bucket}/{denied}"))
        answer = catalog_of(user, bucket).send("DELETE", f"{ORDERS}?purgeRequested=true")
        assert (refusal(answer), keys()) == (FORBIDDEN, before)


def test_a_caller_is_denied_before_the_body_is_read(catalog, root, bucket):
    """The body is never sent, so a server that waited for it would not answer."""
    catalog.create_namespace("staff")
    catalog.create_table("staff", "pay")
    writer, reader = root.user(*in_sales(bucket)), root.user(allow(["s3:GetObject", "s3:ListBucket"]))
    in_staff = (PAY, "namespaces/staff/tables", "namespaces/staff/views", "namespaces/staff/properties")
    for user, paths in ((writer, in_staff), (reader, (*in_staff, "namespaces", "tables/rename"))):
        for path in paths:
            head = sign(Draft("POST", f"{BASE}/{bucket}/{path}"), user.keys).head(length=60_000)
            assert refusal(ask(root.port, head)) == FORBIDDEN, path


def test_strangers_read_only_a_public_catalogue_and_get_no_credentials(catalog, s3, bucket):
    catalog.create_table("sales", "orders")
    stranger = replace(catalog, keys=None)
    assert refusal(stranger.send("GET", ORDERS)) == refusal(stranger.send("POST", ORDERS, b"{")) == UNKNOWN
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_bucket_policy(Bucket=bucket, Policy=text(allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*")))
    assert ok(stranger.send("GET", ORDERS, headers=[*VEND, ("authorization", "Bearer None")]))["config"] == {}
    assert refusal(stranger.send("POST", ORDERS, CHANGE)) == UNKNOWN


def test_policies_see_the_callers_address_and_connection(catalog, root, bucket):
    catalog.create_table("sales", "orders")
    for condition, status in (
        ({"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, 200),
        ({"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, 403),
        ({"Bool": {"aws:SecureTransport": "true"}}, 403),
    ):
        assert catalog_of(root.user(allow("s3:*", Condition=condition)), bucket).send("GET", ORDERS).status == status


class AsJava(SigV4Auth):
    """Sends the body's hash in base64."""

    def canonical_request(self, request):
        digest = hashlib.sha256(request.data)
        request.headers["X-Amz-Content-SHA256"] = base64.b64encode(digest.digest()).decode()
        return f"{super().canonical_request(request).rpartition('\n')[0]}\n{digest.hexdigest()}"


@pytest.mark.parametrize(("service", "signer", "if_changed"), [("s3", SigV4Auth, 401), ("s3tables", AsJava, 400)])
def test_a_signature_covers_the_body_and_may_encode_the_path_twice(catalog, root, service, signer, if_changed):
    catalog.create_namespace("sales", "a b")
    url = f"http://127.0.0.1:{root.port}{BASE}/{catalog.bucket}/{path_of(['sales', 'a b'])}/properties"
    body = json.dumps({"updates": {"a": "b"}}).encode()
    request = AWSRequest("POST", url, data=body)
    signer(Credentials(root.keys.access_key, root.keys.secret_key), service, "eu-west-1").add_auth(request)
    for sent, status in ((body.replace(b"b", b"c"), if_changed), (body, 200)):
        assert requests.post(url, sent, headers=dict(request.headers), timeout=60).status_code == status


@pytest.mark.full
def test_plain_tokens_can_be_allowed_and_tokens_expire(start_server):
    server = start_server(
        environ={"BLEEPSTORE_ICEBERG_PLAIN_TOKENS": "true", "BLEEPSTORE_ICEBERG_SESSION_SECONDS": "4"}
    )
    answer = ask_token(
        server.port, "X-Forwarded-For: 192.0.2.1", client_id=server.access_key, client_secret=server.secret_key
    )
    bearer = Catalog(server.port, "lake", headers=(("authorization", f"Bearer {ok(answer)['access_token']}"),))
    wait_until(lambda: b"ExpiredToken" in bearer.send("GET", "namespaces").body, "the token to expire")
    assert refusal(bearer.send("GET", "namespaces")) == UNKNOWN


@pytest.mark.full
def test_the_owner_keeps_a_table_to_which_a_tenant_commits(start_server):
    users = json.dumps([{"name": "shop", "access_key": "shop-key", "secret_key": "shop-secret-0123456789"}])
    server = start_server(environ={"BLEEPSTORE_AUTH_USERS": users})
    s3, owner = server.client(), Catalog(server.port, "lake", Keys(server.access_key, server.secret_key))
    s3.create_bucket(Bucket="lake")
    principal = {"Principal": {"AWS": "arn:aws:iam::000000000000:user/shop"}}
    s3.put_bucket_policy(Bucket="lake", Policy=text(*(each | principal for each in in_sales("lake"))))
    owner.create_namespace("sales")
    owner.create_table("sales", "orders")
    tenant = replace(owner, keys=Keys("shop-key", "shop-secret-0123456789")).with_token()
    for number, writer in enumerate((tenant, owner, tenant)):
        ok(writer.send("POST", ORDERS, append(writer.load("sales", "orders")["metadata"], number)))
    assert len(ok(owner.send("GET", "namespaces/sales/tables"))["identifiers"]) == 1


@pytest.mark.full
def test_guessing_secrets_is_slowed_down(start_server):
    server = start_server(environ={"BLEEPSTORE_SERVER_LIMITS_ADDRESS_FAILURES_PER_MIN": "1"})
    wait_until(
        lambda: ask_token(server.port, client_id=server.access_key, client_secret="guess").status == 503, "SlowDown"
    )
    assert ok(ask_token(server.port, client_id=server.access_key, client_secret=server.secret_key))
