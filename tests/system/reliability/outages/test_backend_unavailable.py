"""Tests for a named backend whose service or credentials are unavailable.

The other backends keep serving, and the unavailable one recovers without intervention.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support import emulators
from tests.support.components import require
from tests.support.credential_service import (
    SECRET,
    AwsCredentials,
    AzureTokens,
    CredentialService,
    GoogleTokens,
    of_container,
    of_machine,
    without_aws,
)
from tests.support.fault_proxy import FaultProxy
from tests.support.servers import ACCESS_KEY, SECRET_KEY, boto_client
from tests.system.reliability.caller import Caller
from tests.system.reliability.counting import kill_one
from tests.system.reliability.outages.cold_backend import BLOB, IN_COLD, is_unavailable, repeat_until_200
from tests.system.server.certificates import self_signed

PLACE = "bytes-of-one-back-end"


@dataclass
class Away:
    """An outage of the backend "cold": its settings, a function that ends the outage, and the expected log text."""

    settings: dict[str, Any]
    come_back: Callable[[], object]
    told: str
    environ: dict[str, str] = field(default_factory=dict)


class Clouds:
    """Creates an `Away` for each kind of outage. Everything that it starts is stopped when the test ends."""

    def __init__(self, request: pytest.FixtureRequest, directory: Path, running: contextlib.ExitStack) -> None:
        self._request = request
        self._directory = directory
        self._running = running
        # The emulators outlive the test, and a storage location belongs to one server.
        self._prefix = f"{directory.name}/"

    # -- AWS -----------------------------------------------------------------------------------------------------

    def aws_service(self) -> Away:
        proxy = self._without_answer(self._moto())
        keys = {"access_key_id": ACCESS_KEY, "secret_access_key": SECRET_KEY}
        return Away(self._aws(endpoint_url=proxy.url, **keys), proxy.come_back, "EndpointConnectionError")

    def aws_container(self) -> Away:
        proxy = self._source(AwsCredentials())
        told = "there are no credentials: container-role returned none"
        return Away(self._aws(), proxy.come_back, told, of_container(proxy.url, self._directory))

    def aws_machine(self) -> Away:
        proxy = self._source(AwsCredentials())
        told = "NoCredentialsError: check storage.aws.access_key_id"
        return Away(self._aws(), proxy.come_back, told, of_machine(proxy.url, self._directory))

    def aws_web_identity(self) -> Away:
        proxy = self._without_answer(self._moto())
        token = self._directory / "web-identity-token"
        token.write_text("a-token-of-the-pod")
        environ = {
            **without_aws(self._directory), "AWS_ENDPOINT_URL_STS": proxy.url, "AWS_WEB_IDENTITY_TOKEN_FILE": str(token),
            "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/objects",
        }  # fmt: skip
        return Away(self._aws(), proxy.come_back, "EndpointConnectionError", environ)

    def aws_file(self) -> Away:
        file = self._directory / "credentials"
        environ = {**without_aws(self._directory), "AWS_SHARED_CREDENTIALS_FILE": str(file)}
        content = "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"
        told = "NoCredentialsError: check storage.aws.access_key_id"
        return Away(self._aws(), lambda: file.write_text(content), told, environ)

    # -- Google --------------------------------------------------------------------------------------------------

    def gcp_service(self) -> Away:
        proxy = self._without_answer(self._gcs())
        return Away(self._gcp(endpoint_url=proxy.url), proxy.come_back, "ConnectionError")

    def gcp_tokens(self) -> Away:
        tokens = GoogleTokens()
        proxy, file = self._source(tokens), self._directory / "account.json"
        file.write_text(tokens.account(self._key(), proxy.url))
        settings = self._gcp(endpoint_url=self._gcs(), credentials_file=str(file))
        return Away(settings, proxy.come_back, "the source of the credentials is not responding")

    def gcp_file(self) -> Away:
        tokens, file = GoogleTokens(), self._directory / "account.json"
        self._running.enter_context(tokens)
        content = tokens.account(self._key())
        environ = {"GOOGLE_APPLICATION_CREDENTIALS": str(file), "API_ENDPOINT_OVERRIDE": self._gcs()}
        told = "DefaultCredentialsError: check the credentials"
        return Away(self._gcp(), lambda: file.write_text(content), told, environ)

    # -- Azure ---------------------------------------------------------------------------------------------------

    def azure_service(self) -> Away:
        url: str = self._request.getfixturevalue("azurite")
        emulators.create_azure_container(url, PLACE)
        proxy = self._without_answer(url)
        azure = {"container": PLACE, "prefix": self._prefix, "connection_string": emulators.azure_connection(proxy.url)}
        return Away({"backend": "azure", "azure": azure}, proxy.come_back, "ServiceRequestError")

    def azure_app_service(self) -> Away:
        proxy = self._source(AzureTokens())
        settings, environ = self._azure(self_signed(self._directory))
        environ |= {"IDENTITY_ENDPOINT": f"{proxy.url}/token", "IDENTITY_HEADER": SECRET}
        return Away(
            settings,
            proxy.come_back,
            "the service that issues the managed identity's tokens is not responding",
            environ,
        )

    def azure_pod(self) -> Away:
        certificate, file = self_signed(self._directory), self._directory / "pod-token"
        authority = self._running.enter_context(AzureTokens(certificate))
        settings, environ = self._azure(certificate)
        environ |= {
            "AZURE_AUTHORITY_HOST": authority.url, "AZURE_TENANT_ID": "somebody", "AZURE_CLIENT_ID": "objects",
            "AZURE_FEDERATED_TOKEN_FILE": str(file),
        }  # fmt: skip
        return Away(settings, lambda: file.write_text("a-token-of-the-pod"), f"FileNotFoundError {file}", environ)

    # -- helpers -------------------------------------------------------------------------------------------------

    def _without_answer(self, url: str) -> FaultProxy:
        proxy = self._running.enter_context(FaultProxy(url))
        proxy.go_away()
        return proxy

    def _source(self, service: CredentialService) -> FaultProxy:
        return self._without_answer(self._running.enter_context(service).url)

    def _moto(self) -> str:
        url: str = self._request.getfixturevalue("moto")
        boto_client(url, ACCESS_KEY, SECRET_KEY).create_bucket(Bucket=PLACE)
        return url

    def _aws(self, **settings: str) -> dict[str, Any]:
        place = {"bucket": PLACE, "prefix": self._prefix, "region": "us-east-1", "use_path_style": True}
        return {"backend": "aws", "aws": {**place, "endpoint_url": self._moto(), **settings}}

    def _gcs(self) -> str:
        url: str = self._request.getfixturevalue("fake_gcs")
        emulators.create_gcs_bucket(url, PLACE)
        return url

    def _gcp(self, **settings: str) -> dict[str, Any]:
        return {"backend": "gcp", "gcp": {"bucket": PLACE, "prefix": self._prefix, **settings}}

    def _key(self) -> str:
        return subprocess.run([require("openssl"), "genrsa", "2048"], capture_output=True, text=True, check=True).stdout

    def _azure(self, certificate: Path) -> tuple[dict[str, Any], dict[str, str]]:
        """Start Azurite with TLS, which managed identities require, and return the settings and variables for it."""
        pem = str(certificate)
        azurite = emulators.azurite("--oauth", "basic", "--cert", pem, "--key", pem, scheme="https")
        url = self._running.enter_context(azurite).replace("127.0.0.1", "localhost")
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("REQUESTS_CA_BUNDLE", pem)
            emulators.create_azure_container(url, PLACE)
        azure = {"container": PLACE, "prefix": self._prefix, "endpoint_url": url, "use_managed_identity": True}
        return {"backend": "azure", "azure": azure}, {"REQUESTS_CA_BUNDLE": pem}


@pytest.fixture
def clouds(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Clouds]:
    with contextlib.ExitStack() as running:
        yield Clouds(request, tmp_path, running)


@pytest.mark.parametrize(
    "kind",
    [
        Clouds.aws_service,
        Clouds.aws_container,
        Clouds.aws_machine,
        Clouds.aws_web_identity,
        Clouds.aws_file,
        Clouds.gcp_service,
        Clouds.gcp_tokens,
        Clouds.gcp_file,
        Clouds.azure_service,
        Clouds.azure_app_service,
        Clouds.azure_pod,
    ],
    ids=lambda kind: kind.__name__,
)
def test_unavailable_backend_recovers_by_itself_while_other_backends_serve(
    clouds: Clouds, start_server: StartServer, kind: Callable[[Clouds], Away]
) -> None:
    away = kind(clouds)
    backends = json.dumps({"cold": {"location": "cold", **away.settings}})
    server = start_server("--storage.backends", backends, environ=away.environ, workers=2)
    with Caller(server) as caller:
        assert caller.call("PUT", "/near").status == 200
        assert caller.call("PUT", "/far", IN_COLD).status == 200
        assert caller.call("PUT", "/near/blob", BLOB).status == 200
        assert is_unavailable(caller.call("PUT", "/far/blob", BLOB))
    assert away.told in server.log()
    kill_one(server, 0)
    with Caller(server) as caller:
        assert caller.call("GET", "/near/blob").body == BLOB
        assert is_unavailable(caller.call("PUT", "/far/blob", BLOB))
    away.come_back()
    with contextlib.ExitStack() as open_at_once:  # keep all connections open, so that both workers get some
        for caller in [open_at_once.enter_context(Caller(server)) for _ in range(4)]:
            repeat_until_200(caller, "/far/blob", BLOB)
            assert caller.call("GET", "/far/blob").body == BLOB
    for failure in ("sweep.failed", "places.failed", "Traceback"):
        assert failure not in server.log()
