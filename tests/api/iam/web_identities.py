"""Roles, clients and fixtures for the tests of AssumeRoleWithWebIdentity."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore import UNSIGNED
from botocore.config import Config

from tests.api.iam.conftest import Account, code_of, policy
from tests.api.iam.openid_provider import CLIENT, OpenIdProvider
from tests.api.iam.sessions import ACCOUNT, NO_ROLE, trust
from tests.conftest import StartServer
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.servers import RunningServer
from tests.system.server.certificates import LOOPBACK, self_signed

CALLERS = 12  # number of callers that wait for one provider at the same time


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the certificate that HTTPS providers use and the server trusts."""
    return self_signed(tmp_path_factory.mktemp("certificate"), LOOPBACK)


def unsigned_client(server: RunningServer) -> Any:
    """Return an STS client that sends unsigned requests."""
    return boto3.client(
        "sts",
        endpoint_url=server.endpoint,
        region_name="us-east-1",
        config=Config(signature_version=UNSIGNED, retries={"total_max_attempts": 1}),
    )


def role_for(account: Account, provider: OpenIdProvider, *actions: str, resource: str = "*", **condition: Any) -> str:
    """Return the ARN of a new role that users of the provider may assume."""
    name = f"role-{secrets.token_hex(6)}"
    who = {"Federated": f"arn:aws:iam::{ACCOUNT}:oidc-provider/{provider.host}"}
    more = {"Condition": condition} if condition else {}
    text = trust(who, ["sts:AssumeRoleWithWebIdentity", "sts:TagSession"], **more)
    arn = account.root.create_role(RoleName=name, AssumeRolePolicyDocument=text)["Role"]["Arn"]
    if actions:
        document = policy(*actions, resource=resource)
        account.root.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=document)
    return str(arn)


def refusal(sts: Any, token: str, arn: str = NO_ROLE) -> str:
    return code_of(sts.assume_role_with_web_identity, RoleArn=arn, RoleSessionName="ann", WebIdentityToken=token)


@pytest.fixture
def impatient(start_server: StartServer, secured: Path) -> Account:
    """Start a server that uses the production timeouts for providers."""
    server = start_server(
        workers=2, environ={"SSL_CERT_FILE": str(secured), **real_timeouts("core.identities.issuers")}
    )
    return Account(server, Account(server, None).client(server.access_key, server.secret_key))


@contextmanager
def hanging(account: Account, secured: Path) -> Iterator[OpenIdProvider]:
    """Run a provider that is registered with the account and never responds."""
    with closing(OpenIdProvider(secured)) as provider:
        provider.answering.clear()
        account.root.create_open_id_connect_provider(Url=provider.url, ClientIDList=[CLIENT])
        yield provider
