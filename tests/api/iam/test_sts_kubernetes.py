"""The Kubernetes token issuer, which has its own CA and serves its documents only to callers with a token."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.config import load_config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.identities.issuers import KEYS_AGE_MAX_S, Issuers, Unreachable
from bleepstore.domain.openid import OpenId
from tests.api.iam.conftest import Account
from tests.api.iam.openid_provider import CLIENT, CONFIGURATION, OpenIdProvider
from tests.api.iam.sessions import s3_with
from tests.api.iam.web_identities import refusal, role_for, secured, unsigned_client
from tests.conftest import StartServer
from tests.support.waiting import NEVER_S
from tests.system.server.certificates import LOOPBACK, self_signed

__all__ = ["secured"]  # a fixture

CLUSTER = "kubernetes.default.svc.cluster.local"  # appears only in tokens; nothing connects to it
POD_TOKEN = "token-of-the-pod"


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("SILENCE_MAX_S", "FETCH_MAX_S"):
        monkeypatch.setattr(f"bleepstore.core.identities.issuers.{name}", NEVER_S)


@pytest.fixture
def api(secured: Path) -> Iterator[OpenIdProvider]:
    """Run a stand-in for the Kubernetes API server."""
    with closing(OpenIdProvider(secured)) as provider:
        provider.bearer = POD_TOKEN
        yield provider


@pytest.fixture
def elsewhere(secured: Path) -> Iterator[OpenIdProvider]:
    """Run a second host with a certificate from the same CA."""
    with closing(OpenIdProvider(secured)) as provider:
        yield provider


@pytest.fixture
def settings(api: OpenIdProvider, secured: Path, tmp_path: Path) -> OpenId:
    (tmp_path / "token").write_text(f"{POD_TOKEN}\n")
    return OpenId(api.url + CONFIGURATION, CLIENT, "policy", ca_file=str(secured), token_file=str(tmp_path / "token"))


def key_ids(settings: OpenId) -> list[str]:
    return [key["kid"] for key in Issuers(configured=settings).keys(settings.config_url, None)]


@pytest.mark.full
def test_a_pod_assumes_a_role_with_its_service_accounts_token(
    start_server: StartServer, api: OpenIdProvider, elsewhere: OpenIdProvider, settings: OpenId
) -> None:
    """As in docs/start/kubernetes.md, the server fetches keys from an address that is neither the issuer nor its jwks_uri."""
    api.say(CONFIGURATION, {"issuer": f"https://{CLUSTER}", "jwks_uri": f"{elsewhere.url}/keys"})
    given = settings._replace(keys_url=f"{api.url}/keys")._asdict()
    server = start_server(environ={f"BLEEPSTORE_AUTH_OPENID_{name.upper()}": value for name, value in given.items()})
    account = Account(server, Account(server, None).client(server.access_key, server.secret_key))
    subject = "system:serviceaccount:shop:uploader"
    arn = role_for(account, api, "s3:ListAllMyBuckets", StringEquals={f"{CLUSTER}:sub": subject})
    claims = {"iss": f"https://{CLUSTER}", "aud": [CLIENT], "sub": subject, "kubernetes.io": {"namespace": "shop"}}
    sts = unsigned_client(server)
    answer = sts.assume_role_with_web_identity(RoleArn=arn, RoleSessionName="pod", WebIdentityToken=api.token(**claims))
    s3_with(account, answer).list_buckets()
    assert refusal(sts, api.token(**claims | {"sub": "system:serviceaccount:shop:other"}), arn) == "AccessDenied"
    assert refusal(sts, api.token(**claims | {"aud": [f"https://{CLUSTER}"]}), arn) == "InvalidIdentityToken"
    assert elsewhere.asked == []


def test_the_token_is_read_again_for_each_request(api: OpenIdProvider, settings: OpenId) -> None:
    now_s = 0.0
    issuers = Issuers(lambda: now_s, configured=settings)
    assert issuers.keys(settings.config_url, "rsa")
    api.bearer = "the-next-token"
    Path(settings.token_file).write_text(api.bearer)
    now_s += KEYS_AGE_MAX_S
    assert issuers.keys(settings.config_url, "rsa")


def test_bearer_token_is_sent_only_to_configured_hosts(
    api: OpenIdProvider, elsewhere: OpenIdProvider, settings: OpenId, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The token must not leak through a redirect, through jwks_uri or to a stored provider."""
    api.answers["/keys"] = 302, f"{elsewhere.url}/keys".encode()
    with pytest.raises(Unreachable):
        key_ids(settings)
    assert elsewhere.asked == []
    api.say(CONFIGURATION, {"issuer": api.url, "jwks_uri": f"{elsewhere.url}/keys"})
    assert key_ids(settings) == list(elsewhere.keys)
    monkeypatch.setenv("SSL_CERT_FILE", settings.ca_file)
    assert Issuers(configured=settings).issuer(elsewhere.url + CONFIGURATION) == elsewhere.url
    assert [each["Authorization"] for each in elsewhere.headers] == [None] * 3


def test_ca_file_replaces_the_system_cas_for_the_configured_provider_only(
    api: OpenIdProvider, elsewhere: OpenIdProvider, settings: OpenId, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(Unreachable):
        Issuers(configured=settings).issuer(elsewhere.url + CONFIGURATION)
    monkeypatch.setenv("SSL_CERT_FILE", settings.ca_file)
    with pytest.raises(Unreachable):
        key_ids(settings._replace(ca_file=str(self_signed(tmp_path, LOOPBACK))))
    assert api.asked == elsewhere.asked == []


def test_the_log_names_a_file_that_is_unusable_but_never_the_token(
    settings: OpenId, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    Path(settings.token_file).write_text(f"{POD_TOKEN}\nsecond line")
    for given, says in (
        (settings, "auth.openid_token_file"),
        (settings._replace(token_file=str(tmp_path / "absent")), "absent"),
        (settings._replace(token_file="", ca_file=str(tmp_path / "absent")), "auth.openid_ca_file"),
        (settings._replace(token_file=""), "401"),
    ):
        with pytest.raises(Unreachable):
            key_ids(given)
        reason = vars(caplog.records[-1])["reason"]
        assert says in reason
        assert POD_TOKEN not in reason


@pytest.mark.parametrize(
    ("given", "says"),
    [
        ({"config_url": "http://127.0.0.1:1"}, "over TLS only"),
        ({"config_url": "https://127.0.0.1:1", "keys_url": "http://127.0.0.1:1"}, "over TLS only"),
        ({}, "needs auth.openid_config_url"),
        ({"config_url": "https://127.0.0.1:1"}, "cannot read .*token"),
    ],
)
def test_token_file_must_be_readable_and_requires_a_tls_provider(
    given: dict[str, str], says: str, tmp_path: Path
) -> None:
    given = given | {"client_id": CLIENT, "token_file": str(tmp_path / "token")}
    with pytest.raises(ConfigError, match=says):
        load_config({f"auth.openid_{name}": value for name, value in given.items()}, {})
