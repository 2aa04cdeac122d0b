"""Temporary credentials for users of OpenID providers. The providers run locally and have real keys."""

from __future__ import annotations

import base64
import hmac
import json
import os
import secrets
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import joserfc
import pytest
from botocore.exceptions import ClientError
from joserfc import jws, jwt
from joserfc.jwk import ECKey, RSAKey
from minio import Minio
from minio.credentials import WebIdentityProvider

from bleepstore.core.identities.issuers import RETRY_S, SILENCE_MAX_S
from bleepstore.iam.openid import TOKEN_MAX_CHARS
from tests import ROOT
from tests.api.iam.conftest import Account, code_of, policy
from tests.api.iam.openid_provider import CLIENT, CONFIGURATION, OpenIdProvider, group_ids
from tests.api.iam.sessions import NO_ROLE, s3_with, trust
from tests.api.iam.web_identities import CALLERS, hanging, impatient, refusal, role_for, secured, unsigned_client
from tests.conftest import StartServer
from tests.support.commands import administered, command
from tests.support.ports import free_port
from tests.support.servers import GUARD, RunningServer
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least, wait_until
from tests.system.server.clocked import Clock

__all__ = ["impatient", "secured"]  # fixtures

pytestmark = pytest.mark.ci


@pytest.fixture(scope="module")
def configured() -> Iterator[OpenIdProvider]:
    """Run the provider that is named in the server's configuration."""
    provider = OpenIdProvider()
    yield provider
    provider.close()


@pytest.fixture(scope="module")
def stored(secured: Path) -> Iterator[OpenIdProvider]:
    """Run a provider that is registered through IAM and stored in the metadata."""
    provider = OpenIdProvider(secured)
    yield provider
    provider.close()


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> Clock:
    return Clock(tmp_path_factory.mktemp("clock"))


@pytest.fixture(scope="module")
def account(
    tmp_path_factory: pytest.TempPathFactory,
    configured: OpenIdProvider,
    stored: OpenIdProvider,
    secured: Path,
    clock: Clock,
) -> Iterator[Account]:
    """Run a server with two workers that knows both providers."""
    environ = {
        "BLEEPSTORE_AUTH_OPENID_CONFIG_URL": f"{configured.url}{CONFIGURATION}",
        "BLEEPSTORE_AUTH_OPENID_CLIENT_ID": CLIENT,
        "SSL_CERT_FILE": str(secured),
    }
    server = RunningServer(tmp_path_factory.mktemp("openid") / "data", workers=2, **clock.with_environ(environ))
    try:
        server.start()
        found = Account(server, Account(server, None).client(server.access_key, server.secret_key))
        found.root.create_open_id_connect_provider(Url=stored.url, ClientIDList=[CLIENT], ThumbprintList=["0" * 40])
        yield found
    finally:
        server.kill9()


@pytest.fixture(scope="module")
def sts(account: Account) -> Any:
    return unsigned_client(account.server)


@pytest.fixture
def bucket(account: Account) -> str:
    name = f"test-{secrets.token_hex(8)}"
    s3 = account.server.client()
    s3.create_bucket(Bucket=name)
    for key in ("ann", "bob"):
        s3.put_object(Bucket=name, Key=key, Body=key.encode())
    return name


@pytest.mark.parametrize("key", ["rsa", "ec", "ed"])
@pytest.mark.parametrize("name", ["configured", "stored"])
def test_web_identity_token_grants_the_permissions_of_a_role(
    account: Account, sts: Any, bucket: str, key: str, name: str, request: pytest.FixtureRequest
) -> None:
    provider = request.getfixturevalue(name)
    own = f"arn:aws:s3:::{bucket}/${{{provider.host}:sub}}"
    arn = role_for(account, provider, "s3:GetObject", resource=own, StringEquals={f"{provider.host}:aud": CLIENT})
    answer = sts.assume_role_with_web_identity(
        RoleArn=arn, RoleSessionName="ann", WebIdentityToken=provider.token(key=key)
    )
    assert (answer["SubjectFromWebIdentityToken"], answer["Audience"]) == ("ann", CLIENT)
    s3 = s3_with(account, answer)
    assert s3.get_object(Bucket=bucket, Key="ann")["Body"].read() == b"ann"
    assert code_of(s3.get_object, Bucket=bucket, Key="bob") == "AccessDenied"


@pytest.mark.full
def test_all_sessions_of_providers_can_be_revoked(start_server: StartServer, configured: OpenIdProvider) -> None:
    url = f"{configured.url}{CONFIGURATION}"
    environ = administered(BLEEPSTORE_AUTH_OPENID_CONFIG_URL=url, BLEEPSTORE_AUTH_OPENID_CLIENT_ID=CLIENT)
    server = start_server(environ=environ)
    account = Account(server, Account(server, None).client(server.access_key, server.secret_key))
    assume, token = unsigned_client(server).assume_role_with_web_identity, configured.token(policy="readwrite")
    for arn in (NO_ROLE, role_for(account, configured, "s3:*")):
        s3 = s3_with(account, assume(RoleArn=arn, RoleSessionName="ann", WebIdentityToken=token))
        s3.list_buckets()
        command(server, "admin", "users", "revoke-sessions", "openid:all")
        assert code_of(s3.list_buckets) == "InvalidAccessKeyId"


def test_a_trust_policy_tests_claims_and_names_its_provider(
    account: Account, sts: Any, configured: OpenIdProvider, stored: OpenIdProvider
) -> None:
    arn = role_for(account, stored, StringLike={f"{stored.host}:repository": "team/*"})
    sts.assume_role_with_web_identity(
        RoleArn=arn, RoleSessionName="ann", WebIdentityToken=stored.token(repository="team/tool")
    )
    assert refusal(sts, stored.token(repository="others/tool"), arn) == "AccessDenied"
    assert refusal(sts, stored.token(), arn) == "AccessDenied"
    assert refusal(sts, configured.token(repository="team/tool"), arn) == "AccessDenied"
    anybody = account.root.create_role(
        RoleName=f"role-{secrets.token_hex(6)}",
        AssumeRolePolicyDocument=trust("*", "sts:AssumeRoleWithWebIdentity"),
    )["Role"]["Arn"]
    assert refusal(sts, stored.token(), anybody) == "AccessDenied"


def test_tags_in_a_token_become_session_tags(
    account: Account, sts: Any, bucket: str, configured: OpenIdProvider
) -> None:
    arn = role_for(account, configured, "s3:GetObject", resource=f"arn:aws:s3:::{bucket}/${{aws:PrincipalTag/key}}")
    tags = {"https://aws.amazon.com/tags": {"principal_tags": {"Key": ["bob"]}}}
    token = configured.token(**tags)
    answer = sts.assume_role_with_web_identity(RoleArn=arn, RoleSessionName="ann", WebIdentityToken=token)
    assert s3_with(account, answer).get_object(Bucket=bucket, Key="bob")["Body"].read() == b"bob"


def test_flattened_tag_claims_become_session_tags_and_require_tag_session(
    account: Account, sts: Any, bucket: str, configured: OpenIdProvider, name: str
) -> None:
    """Entra ID sends tags as flattened claims. Fails if only the nested claim is read."""
    arn = role_for(account, configured, "s3:GetObject", resource=f"arn:aws:s3:::{bucket}/${{aws:PrincipalTag/key}}")
    claim = "https://aws.amazon.com/tags"
    token = configured.token(**{f"{claim}/principal_tags/Key": "bob", f"{claim}/transitive_tag_keys": ["Key"]})
    answer = sts.assume_role_with_web_identity(RoleArn=arn, RoleSessionName="ann", WebIdentityToken=token)
    assert s3_with(account, answer).get_object(Bucket=bucket, Key="bob")["Body"].read() == b"bob"
    text = trust({"Federated": configured.host}, "sts:AssumeRoleWithWebIdentity")
    untagged = account.root.create_role(RoleName=name, AssumeRolePolicyDocument=text)["Role"]["Arn"]
    sts.assume_role_with_web_identity(RoleArn=untagged, RoleSessionName="ann", WebIdentityToken=configured.token())
    with pytest.raises(ClientError, match=r"AccessDenied.*does not allow sts:TagSession"):
        sts.assume_role_with_web_identity(RoleArn=untagged, RoleSessionName="ann", WebIdentityToken=token)
    twice = configured.token(**{claim: {"principal_tags": {"key": ["ann"]}}, f"{claim}/principal_tags/Key": "bob"})
    assert refusal(sts, twice, arn) == "ValidationError"


def test_a_provider_of_another_account_is_refused(account: Account, configured: OpenIdProvider, name: str) -> None:
    who = {"Federated": f"arn:aws:iam::111122223333:oidc-provider/{configured.host}"}
    with pytest.raises(ClientError, match=r"MalformedPolicyDocument.*another account.*000000000000"):
        account.root.create_role(RoleName=name, AssumeRolePolicyDocument=trust(who, "sts:AssumeRoleWithWebIdentity"))


@pytest.mark.parametrize(
    "header",
    [
        {"client_id": CLIENT},
        {"x5c": [base64.b64encode(bytes(1_500)).decode()] * 3},
        {"alg": "Ed25519"},
    ],
    ids=["a private parameter", "a chain of certificates", "the algorithm's name of RFC 9864"],
)
def test_headers_that_providers_send_are_accepted(sts: Any, configured: OpenIdProvider, header: dict[str, Any]) -> None:
    token = configured.token(key="ed", header=header, policy="readonly")
    sts.assume_role_with_web_identity(RoleArn=NO_ROLE, RoleSessionName="ann", WebIdentityToken=token)


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_token_with_a_trailing_newline_is_accepted(sts: Any, configured: OpenIdProvider, line_end: str) -> None:
    token = configured.token(policy="readonly") + line_end
    sts.assume_role_with_web_identity(RoleArn=NO_ROLE, RoleSessionName="ann", WebIdentityToken=token)


@pytest.mark.parametrize("form", ["{0}", "CN=Équipe {0},OU={0},OU={0},OU={0},OU={0},OU=Groups,DC=example,DC=com"])
def test_session_with_200_groups_keeps_them_all_and_works_in_presigned_urls(
    account: Account, sts: Any, bucket: str, configured: OpenIdProvider, form: str
) -> None:
    groups = [form.format(each) for each in group_ids(200)]
    arn = role_for(account, configured, "s3:GetObject")
    last = {"ForAnyValue:StringEquals": {"jwt:groups": groups[-1]}}
    denial = policy("s3:GetObject", resource=f"arn:aws:s3:::{bucket}/bob", effect="Deny", Condition=last)
    account.root.put_role_policy(RoleName=arn.rpartition("/")[2], PolicyName="denial", PolicyDocument=denial)
    token = configured.token(groups=groups, name="Ann Example", email="ann@example.com", jti=secrets.token_hex(16))
    answer = sts.assume_role_with_web_identity(RoleArn=arn, RoleSessionName="ann", WebIdentityToken=token)
    s3 = s3_with(account, answer, signature_version="s3v4")
    assert s3.get_object(Bucket=bucket, Key="ann")["Body"].read() == b"ann"
    assert code_of(s3.get_object, Bucket=bucket, Key="bob") == "AccessDenied"
    with urlopen(s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "ann"})) as response:
        assert response.read() == b"ann"


def test_session_token_is_compressed_before_it_fills_a_presigned_url(
    account: Account, sts: Any, configured: OpenIdProvider
) -> None:
    """The sessions are just below and just above the size at which tokens are compressed."""

    def session(name_chars: int) -> Any:
        token = configured.token(key="ed", policy="readwrite", name="n" * name_chars)
        return sts.assume_role_with_web_identity(RoleArn=NO_ROLE, RoleSessionName="ann", WebIdentityToken=token)

    fitting = 1 + (6_000 - len(session(1)["Credentials"]["SessionToken"])) // 4 * 3
    longest, compressed = session(fitting), session(fitting + 3)
    assert len(longest["Credentials"]["SessionToken"]) == 6_000 > len(compressed["Credentials"]["SessionToken"])
    for answer in (longest, compressed):
        s3_with(account, answer).list_buckets()


def test_claims_too_large_for_a_session_token_are_rejected(sts: Any, configured: OpenIdProvider) -> None:
    """The server must not drop groups to make the token fit, because a policy may deny an action to one of them."""
    for claims in ({"groups": group_ids(1_001)}, {"groups": ["g" * 66_000]}, {"name": "".join(group_ids(330))}):
        assert refusal(sts, configured.token(policy="readonly", **claims)) == "PackedPolicyTooLarge"


def test_requests_to_providers_have_the_bleepstore_user_agent(sts: Any, configured: OpenIdProvider) -> None:
    refusal(sts, configured.token())
    assert configured.headers[-1]["User-Agent"].startswith("BleepStore/")


# -- MinIO's form ------------------------------------------------------------------------------------------------


def test_minio_py_gets_the_policies_that_a_claim_names(
    account: Account, bucket: str, configured: OpenIdProvider
) -> None:
    text = policy("s3:GetObject", resource=f"arn:aws:s3:::{bucket}/${{jwt:preferred_username}}")
    account.root.create_policy(PolicyName=f"own-{bucket}", PolicyDocument=text)
    token = configured.token(policy=f"absent, own-{bucket}", preferred_username="ann")
    provider = WebIdentityProvider(
        jwt_provider_func=lambda: {"access_token": token, "expires_in": "3600"}, sts_endpoint=account.server.endpoint
    )
    client = Minio(account.server.endpoint.partition("://")[2], credentials=provider, secure=False, region="us-east-1")
    answer = client.get_object(bucket, "ann")
    assert answer.read() == b"ann"
    answer.close()
    with pytest.raises(Exception, match="AccessDenied"):
        client.get_object(bucket, "bob")


def test_token_without_a_known_policy_claim_is_rejected(
    sts: Any, configured: OpenIdProvider, stored: OpenIdProvider
) -> None:
    assert refusal(sts, configured.token()) == "AccessDenied"
    assert refusal(sts, configured.token(policy=["absent"])) == "AccessDenied"
    assert refusal(sts, configured.token(policy={"readonly": 1})) == "AccessDenied"
    assert refusal(sts, stored.token(policy="consoleAdmin")) == "InvalidIdentityToken"
    sts.assume_role_with_web_identity(
        RoleArn=NO_ROLE, RoleSessionName="ann", WebIdentityToken=configured.token(policy=["readonly"])
    )


# -- Rejected tokens ---------------------------------------------------------------------------------------------


def test_tokens_with_invalid_claims_are_rejected(sts: Any, configured: OpenIdProvider) -> None:
    now_s = int(time.time())
    for claims in (
        {"aud": "another"},
        {"aud": ["another", "third"]},
        {"aud": None},
        {"sub": None},
        {"sub": ""},
        {"exp": None},
        {"exp": "tomorrow"},
        {"nbf": now_s + 600},
        {"iat": now_s + 600},
        {"iss": None},
        {"iss": configured.url + "/"},
    ):
        assert refusal(sts, configured.token(policy="readonly", **claims)) == "InvalidIdentityToken", claims
    assert refusal(sts, configured.token(policy="readonly", exp=now_s - 60)) == "ExpiredTokenException"


def test_oversized_tokens_and_unknown_critical_parameters_are_rejected(sts: Any, configured: OpenIdProvider) -> None:
    for header in ({"crit": ["own"], "own": 1}, {"crit": ["absent"]}, {"crit": 1}, {"own": "x" * TOKEN_MAX_CHARS}):
        assert refusal(sts, configured.token(header=header, policy="readonly")) == "InvalidIdentityToken"


def test_tokens_with_invalid_signatures_are_rejected(sts: Any, configured: OpenIdProvider) -> None:
    right = configured.token(policy="readonly")
    head, body, signature = right.split(".")
    claims = json.loads(base64.urlsafe_b64decode(f"{body}=="))
    public = configured.keys["rsa"].as_pem(private=False)

    def encoded(header: dict[str, Any]) -> str:
        return base64.urlsafe_b64encode(json.dumps(header).encode()).decode().rstrip("=")

    with_hmac = f"{encoded({'alg': 'HS256', 'kid': 'rsa'})}.{body}"
    mac = hmac.digest(public, with_hmac.encode(), "sha256")
    forged = {
        "none": f"{encoded({'alg': 'none'})}.{body}.",
        "None": f"{encoded({'alg': 'None', 'kid': 'rsa'})}.{body}.{signature}",
        "the public key as a secret": f"{with_hmac}.{base64.urlsafe_b64encode(mac).decode().rstrip('=')}",
        "another key": jwt.encode({"alg": "RS256", "kid": "rsa"}, claims, RSAKey.generate_key(2048)),
        "another key, brought along": jws.serialize_compact(
            {"alg": "ES256", "kid": "ec"}, json.dumps(claims), ECKey.generate_key("P-256")
        ),
        "another algorithm": f"{encoded({'alg': 'ES256', 'kid': 'rsa'})}.{body}.{signature}",
        "changed claims": f"{head}.{encoded({**claims, 'sub': 'root'})}.{signature}",
        "no signature": f"{head}.{body}.",
        "no token": "not a token",
        "nested": f"{head}.{base64.urlsafe_b64encode(b'[' * 9_000).decode()}.{signature}",
    }
    for what, token in forged.items():
        assert refusal(sts, token) == "InvalidIdentityToken", what
    sts.assume_role_with_web_identity(RoleArn=NO_ROLE, RoleSessionName="ann", WebIdentityToken=right)


def test_unknown_issuer_is_rejected_without_being_contacted(account: Account, sts: Any, secured: Path) -> None:
    stranger = OpenIdProvider(secured)
    try:
        for name in ("rsa", "ec"):
            assert refusal(sts, stranger.token(key=name, policy="readonly")) == "InvalidIdentityToken"
        assert stranger.asked == []
        assert eventually(lambda: "of an unknown issuer" in account.server.log())
    finally:
        stranger.close()


# -- Keys that change, and providers that fail -------------------------------------------------------------------


def test_a_new_key_is_fetched_but_not_for_every_token(
    account: Account, sts: Any, configured: OpenIdProvider, clock: Clock
) -> None:
    stranger = RSAKey.generate_key(2048)
    configured.keys["unknown"] = stranger
    token = configured.token(key="unknown", policy="readonly")
    del configured.keys["unknown"]
    clock.advance(RETRY_S)
    configured.asked.clear()
    for _ in range(30):
        assert refusal(sts, token) == "InvalidIdentityToken"
    assert 1 <= configured.asked.count("/keys") <= account.server.workers
    configured.add_key("next", RSAKey.generate_key(2048, {"kid": "next"}))
    clock.advance(RETRY_S)
    for _ in range(10):
        sts.assume_role_with_web_identity(
            RoleArn=NO_ROLE, RoleSessionName="ann", WebIdentityToken=configured.token(key="next", policy="readonly")
        )


@pytest.mark.full
def test_failing_provider_causes_idp_communication_error(
    account: Account, sts: Any, secured: Path, tmp_path: Path
) -> None:
    """The provider redirects, sends an endless or invalid response, or cannot be reached at all."""
    elsewhere = OpenIdProvider(secured)
    keys = tmp_path / "keys"
    keys.write_bytes(elsewhere.answers["/keys"][1])
    arns = []
    try:
        for status, body in (
            (302, f"{elsewhere.url}/moved".encode()),
            (500, b"{}"),
            (200, b"<html>"),
            (200, b"[]"),
            (200, b"{}"),
            (200, b" " * (1 << 20)),
            (200, json.dumps({"issuer": "x", "jwks_uri": keys.as_uri()}).encode()),
            (200, json.dumps({"issuer": "x", "jwks_uri": elsewhere.url.replace("https", "http")}).encode()),
        ):
            provider = OpenIdProvider(secured)
            provider.answers[CONFIGURATION] = status, body
            arns.append(
                account.root.create_open_id_connect_provider(Url=provider.url, ClientIDList=[CLIENT])[
                    "OpenIDConnectProviderArn"
                ]
            )
            assert refusal(sts, provider.token()) == "IDPCommunicationError", body[:50]
            provider.close()
            assert refusal(sts, provider.token()) == "IDPCommunicationError"
        assert elsewhere.asked == []
    finally:
        elsewhere.close()
        for arn in arns:
            account.root.delete_open_id_connect_provider(OpenIDConnectProviderArn=arn)


def test_hanging_provider_does_not_block_s3_requests(account: Account, sts: Any, secured: Path) -> None:
    with hanging(account, secured) as provider, ThreadPoolExecutor(CALLERS) as pool:
        waiting = [pool.submit(refusal, sts, provider.token()) for _ in range(CALLERS)]
        try:
            wait_until(lambda: provider.asked, "the request to the provider")
            for _ in range(20):
                account.server.client().list_buckets()
            assert not any(each.done() for each in waiting)
        finally:
            provider.answers.clear()
            provider.answering.set()
        assert {each.result() for each in waiting} == {"IDPCommunicationError"}
    assert len(provider.asked) <= account.server.workers


@pytest.mark.full
def test_hanging_providers_do_not_block_logins_with_cached_keys_or_other_providers(
    start_server: StartServer, secured: Path, clock: Clock
) -> None:
    """Logins with an already cached key and logins at another provider must both proceed."""
    server = start_server(**clock.with_environ({"SSL_CERT_FILE": str(secured)}))
    account = Account(server, Account(server, None).client(server.access_key, server.secret_key))
    sts = unsigned_client(server)
    with ThreadPoolExecutor(CALLERS) as pool, ExitStack() as stack:
        known, healthy, *others = (stack.enter_context(hanging(account, secured)) for _ in range(8))
        known.answering.set()
        healthy.answering.set()

        def log_in(provider: OpenIdProvider) -> None:
            arn = role_for(account, provider)
            sts.assume_role_with_web_identity(RoleArn=arn, RoleSessionName="ann", WebIdentityToken=provider.token())

        log_in(known)
        known.answering.clear()
        known.asked.clear()
        clock.advance(RETRY_S)
        waiting = [pool.submit(refusal, sts, each.token(header={"kid": "new"})) for each in (known, *others)]
        wait_until(lambda: all(each.asked for each in (known, *others)), "the requests to the providers")
        log_in(known)
        log_in(healthy)
        assert not any(each.done() for each in waiting)


@pytest.mark.full
def test_request_to_a_hanging_provider_times_out(impatient: Account, secured: Path) -> None:
    with hanging(impatient, secured) as provider, takes_at_least(SILENCE_MAX_S):
        assert refusal(unsigned_client(impatient.server), provider.token()) == "IDPCommunicationError"


# -- The configuration -------------------------------------------------------------------------------------------


def test_a_configured_provider_needs_an_audience(start_server: Any, configured: OpenIdProvider) -> None:
    url = f"{configured.url}{CONFIGURATION}"
    server = start_server(environ={"BLEEPSTORE_AUTH_OPENID_CONFIG_URL": url}, wait=False)
    assert server.process.wait(PATIENCE_S) != 0
    assert "auth.openid_client_id" in server.log()


def test_a_configured_provider_needs_its_package(configured: OpenIdProvider, tmp_path: Path) -> None:
    packages = tmp_path / "packages"
    packages.mkdir()
    for each in Path(joserfc.__file__).parents[1].iterdir():
        if each.name != "joserfc":
            (packages / each.name).symlink_to(each)
    environ = {
        "BLEEPSTORE_AUTH_OPENID_CONFIG_URL": f"{configured.url}{CONFIGURATION}",
        "BLEEPSTORE_AUTH_OPENID_CLIENT_ID": CLIENT,
        "PYTHONPATH": f"{ROOT}/app:{GUARD}:{packages}",
    }
    command = [
        sys.executable,
        "-S",
        "-m",
        "bleepstore",
        "serve",
        "--data-dir",
        str(tmp_path / "data"),
        "--port",
        str(free_port()),
    ]
    ended = subprocess.run(
        command, env=os.environ | environ, capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
    assert ended.returncode != 0
    assert "install 'joserfc" in ended.stderr
