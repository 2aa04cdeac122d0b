"""The default secret key is public, so no way in accepts it in a request that came through a proxy."""

from __future__ import annotations

import json

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

from bleepstore.config import DEFAULT_SECRET_KEY
from tests.api.admin.api import Keys
from tests.api.console.site import Client, hidden
from tests.support import signing
from tests.support.cases import for_each
from tests.support.components import require_python
from tests.support.metrics import scrape_token
from tests.support.ports import free_port
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S
from tests.system.server.wire import Wire, ask

pytestmark = pytest.mark.ci

ROOT, ANN, BOB = Keys("bleepstore", DEFAULT_SECRET_KEY), Keys("ann-key", DEFAULT_SECRET_KEY), Keys("bob-key", "b" * 20)
PROXIED = {"X-Forwarded-For": "203.0.113.9"}
CAUSE, CURE = "default secret key is public", "BLEEPSTORE_AUTH_SECRET_KEY"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    users = [{"name": "ann", **ANN._asdict()}, {"name": "bob", **BOB._asdict()}]
    environ = {f"BLEEPSTORE_SERVER_{name}_BIND": f"127.0.0.1:{free_port()}" for name in ("CONSOLE", "ADMIN")}
    environ |= {"BLEEPSTORE_AUTH_USERS": json.dumps(users), "BLEEPSTORE_AUTH_ALLOW_V2": "true"}
    environ["BLEEPSTORE_SERVER_DOMAIN"] = "s3.example.org"
    server = RunningServer(tmp_path_factory.mktemp("public") / "data", environ=environ, **ROOT._asdict()).start()
    try:
        server.client().create_bucket(Bucket="private")
        server.client().put_object(Bucket="private", Key="k", Body=b"secret")
        yield server
    finally:
        server.kill9()


def client(server, service, keys=ROOT, token=None, **config):
    return boto3.client(
        service, "us-east-1", endpoint_url=server.endpoint, aws_access_key_id=keys.access_key,
        aws_secret_access_key=keys.secret_key, aws_session_token=token, config=Config(**config),
    )  # fmt: skip


def through_proxy(boto):
    boto.meta.events.register("before-send", lambda request, **_: request.headers.update(PROXIED))
    return boto


def assert_works_only_directly(boto, action, **parameters):
    getattr(boto, action)(**parameters)
    with pytest.raises(ClientError, match=f"AccessDenied.*{CAUSE}.*{CURE}"):
        getattr(through_proxy(boto), action)(**parameters)


def assert_refused(status, text):
    assert (status, CAUSE in text, CURE in text) == (403, True, True), text


@for_each("name", ["Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"])
def test_each_forwarding_header_is_noticed_although_the_signature_is_cached(server, name):
    for sign in (signing.sign, signing.presign):
        signed = sign(signing.Draft("GET", "/private/k"), ROOT)
        direct = signed.wire()
        signed.headers.append((name, "203.0.113.9"))
        with Wire(server.port) as wire:
            for request, status in [(direct, 200)] * 5 + [(signed.wire(), 403)] * 5 + [(direct, 200)]:
                wire.send(request)
                assert wire.answer().status == status


def listed_under(server, host, keys=ROOT):
    answer = ask(server.port, signing.sign(signing.Draft("GET", "/", host=host), keys).wire())
    return answer.status, answer.body.decode()


@for_each(
    "host",
    ["page.example.com:9000", "localhost.example.com", "127.0.0.1.example.com", "notlocalhost", "s3.example.org",
     "192.0.2.7:9000", "[2001:db8::1]", "minio:9000", "host.docker.internal"],
)  # fmt: skip
def test_a_host_that_is_not_loopback_is_refused(server, host):
    assert_refused(*listed_under(server, host))
    assert listed_under(server, host, BOB)[0] == 200


@for_each(
    "host", ["127.0.0.1:1", "[::ffff:127.0.0.1]", "[::1]:9000", "LocalHost.", "s3.localhost:9000", "0.0.0.0:9000"]
)
def test_loopback_names_are_accepted(server, host):
    assert listed_under(server, host)[0] == 200


def test_similar_requests_that_share_a_template_are_refused(server):
    with Wire(server.port) as wire:
        for number in range(10):
            wire.send(signing.sign(signing.Draft("GET", f"/private/{number}", [*PROXIED.items()]), ROOT).wire())
            answer = wire.answer()
            assert_refused(answer.status, answer.body.decode())


@for_each("version", ["s3", "s3v4"])
def test_headers_urls_and_forms_of_both_signature_versions_are_refused(server, version):
    s3 = server.client(signature_version=version)
    url = s3.generate_presigned_url("get_object", {"Bucket": "private", "Key": "k"})
    form = s3.generate_presigned_post("private", "posted")
    for send in (
        lambda headers: requests.get(url, headers=headers, timeout=PATIENCE_S),
        lambda headers: requests.post(
            form["url"], form["fields"], files={"file": b"x"}, headers=headers, timeout=PATIENCE_S
        ),
    ):
        assert send({}).ok
        refused = send(PROXIED)
        assert_refused(refused.status_code, refused.text)
    assert_works_only_directly(s3, "put_object", Bucket="private", Key="put", Body=b"x")


def test_iam_sts_and_the_sessions_from_the_key_are_refused(server):
    trust = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:root"}, "Action": "sts:AssumeRole"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
    role = client(server, "iam").create_role(RoleName="role", AssumeRolePolicyDocument=document)["Role"]
    sts = client(server, "sts")
    for issued in (
        sts.get_session_token(),
        sts.get_federation_token(Name="guest"),
        sts.assume_role(RoleArn=role["Arn"], RoleSessionName="session"),
    ):
        found = issued["Credentials"]
        session = client(server, "sts", Keys(found["AccessKeyId"], found["SecretAccessKey"]), found["SessionToken"])
        assert_works_only_directly(session, "get_caller_identity")
    assert_works_only_directly(sts, "get_session_token")
    assert_works_only_directly(client(server, "iam"), "list_users")


def test_only_the_users_with_that_secret_are_refused(server):
    assert_works_only_directly(boto_client(server.endpoint, *ANN), "list_buckets")
    iam = client(server, "iam")
    iam.create_user(UserName="carol")
    key = iam.create_access_key(UserName="carol")["AccessKey"]
    for keys in (BOB, Keys(key["AccessKeyId"], key["SecretAccessKey"])):
        found = through_proxy(client(server, "sts", keys)).get_session_token()["Credentials"]
        session = client(server, "sts", Keys(found["AccessKeyId"], found["SecretAccessKey"]), found["SessionToken"])
        through_proxy(session).get_caller_identity()
    server.client().put_object(Bucket="private", Key="open", Body=b"open", ACL="public-read")
    assert requests.get(f"{server.endpoint}/private/open", headers=PROXIED, timeout=PATIENCE_S).text == "open"


def test_both_administration_apis_refuse_it(server):
    admin_port = int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2])
    for port, path, region in ((admin_port, "/admin/users", "us-east-1"), (server.port, "/minio/admin/v3/info", "")):
        signed = signing.sign(signing.Draft("GET", path, region=region), ROOT)
        assert ask(port, signed.wire()).status == 200
        signed.headers += PROXIED.items()
        answer = ask(port, signed.wire())
        assert_refused(answer.status, answer.body.decode())


def test_the_console_refuses_its_login_and_its_cookie(server):
    browser, proxied = Client(f"http://{server.environ['BLEEPSTORE_SERVER_CONSOLE_BIND']}"), {"X-Real-IP": "192.0.2.1"}
    form = hidden(browser.get("/login").text) | ROOT._asdict()
    refused = browser.request("POST", "/login", data=form, headers=proxied)
    assert_refused(refused.status_code, refused.text)
    assert not browser.is_logged_in
    assert browser.log_in(ROOT).status_code == 303
    assert "private" in browser.get("/").text
    for headers in (proxied, {"Host": "192.0.2.7:9001"}):
        refused = browser.get("/", headers=headers)
        assert_refused(refused.status_code, refused.text)


def test_a_metrics_token_that_it_has_signed_shows_no_names(server):
    bearer, url = {"Authorization": f"Bearer {scrape_token(*ROOT)}"}, f"{server.endpoint}/metrics"
    assert 'bucket="private"' in requests.get(url, headers=bearer, timeout=PATIENCE_S).text
    page = requests.get(url, headers=bearer | PROXIED, timeout=PATIENCE_S).text
    assert ('bucket="private"' in page, 'bucket="__other__"' in page) == (False, True)


@pytest.mark.full
def test_grpc_refuses_it(start_server):
    require_python("grpc")
    from tests.support.grpc_client import connect
    from tests.system.server.grpc_api.conftest import fails, port_of, with_grpc

    with connect(port_of(start_server(environ=with_grpc(), **ROOT._asdict())), *ROOT) as direct:
        direct.call("CreateBucket", bucket="photos")
        for name in ("x-forwarded-for", "forwarded", "x-real-ip"):
            with fails("PERMISSION_DENIED", "AccessDenied", CAUSE):
                direct.using({name: "203.0.113.9"}).call("ListObjects", bucket="photos")
