"""Tests of the azure backend with a managed identity, over TLS and with tokens from a local token service."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

import pytest

from bleepstore import registry
from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Azure
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.remote import retry
from tests.contract.azure_suite import patient_client
from tests.contract.storage_contract import SHORT, put, read_all
from tests.support import emulators
from tests.support.credential_service import SECRET, AzureTokens
from tests.system.server.certificates import self_signed

__all__ = ["patient_client"]  # a fixture

pytestmark = pytest.mark.full


@pytest.fixture
def tokens(monkeypatch: pytest.MonkeyPatch) -> Iterator[AzureTokens]:
    """Provide a token service like the one in Azure App Service.

    The environment variables stay set for the whole test, so the library contacts no other token source.
    """
    with AzureTokens() as service:
        monkeypatch.setenv("IDENTITY_ENDPOINT", f"{service.url}/token")
        monkeypatch.setenv("IDENTITY_HEADER", SECRET)
        yield service


@pytest.fixture
def storage(tokens: AzureTokens, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ObjectStorage]:
    pem = str(self_signed(tmp_path))
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", pem)
    with emulators.azurite("--oauth", "basic", "--cert", pem, "--key", pem, scheme="https") as url:
        endpoint = url.replace("127.0.0.1", "localhost")
        emulators.create_azure_container(endpoint, "blobs")
        settings = Azure(container="blobs", endpoint_url=endpoint, use_managed_identity=True)
        made = registry.object_storage("azure", Config(storage=Storage(azure=settings)))
        made.open()
        yield made
        made.close()


def test_a_managed_identity_token_is_requested_once_and_reused(storage: ObjectStorage, tokens: AzureTokens) -> None:
    refs = {put(storage, SHORT) for _ in range(3)}
    assert [read_all(storage.read(ref)) for ref in refs] == [SHORT] * 3
    assert {each.ref for each in storage.scan(1 << 50)} == refs
    assert len(tokens.asked) == 1
    assert "resource=https://storage.azure.com" in unquote(tokens.asked[0])


def test_a_denied_token_request_makes_storage_unavailable_and_logs_advice(
    storage: ObjectStorage, tokens: AzureTokens, caplog: pytest.LogCaptureFixture
) -> None:
    tokens.is_unwilling = True
    with pytest.raises(ServiceUnavailable):
        put(storage, SHORT)
    (event,) = (record for record in caplog.records if record.name == "bleepstore.storage")
    assert event.__dict__["outcome"] == "refused"
    assert "check the account" in event.__dict__["reason"]
    assert not storage.check().ok


def test_a_malformed_token_makes_storage_unavailable_and_logs_advice(
    storage: ObjectStorage, tokens: AzureTokens, caplog: pytest.LogCaptureFixture
) -> None:
    """Azure's library does not catch the ValueError that a malformed token causes."""
    tokens.oddities["expires_on"] = "12/19/2026 10:00:00 AM"
    with pytest.raises(ServiceUnavailable):
        put(storage, SHORT)
    assert _reasons(caplog) == [
        "ValueError: check the account's managed identity; AZURE_CLIENT_ID selects one of several"
    ]


def _reasons(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.__dict__["reason"] for record in caplog.records if record.name == "bleepstore.storage"]


def test_an_untrusted_certificate_is_rejected(
    storage: ObjectStorage, tokens: AzureTokens, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(retry, "FIRST_PAUSE_S", 0.01)
    storage.close()
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    storage.open()
    with pytest.raises(ServiceUnavailable):
        put(storage, SHORT)
    assert tokens.asked  # the backend obtained a token, but sent nothing to the untrusted server
