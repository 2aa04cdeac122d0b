"""Authentication to Azure with a managed identity, as an alternative to a connection string."""

from __future__ import annotations

import os
from functools import cached_property
from typing import TYPE_CHECKING, Any

from bleepstore.storage.azure import errors
from bleepstore.storage.remote.credentials import Source
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S, READ_TIMEOUT_S

if TYPE_CHECKING:
    from azure.core.credentials import AccessToken, AccessTokenInfo, TokenRequestOptions


class ManagedIdentity:
    """An Azure credential that gets tokens for the managed identity of the pod or, failing that, of the machine.

    If there are several identities, AZURE_CLIENT_ID selects one. Azure's clients accept this object as their
    `credential` argument. Both public methods raise UpstreamError if they cannot get a token.
    """

    def __init__(self) -> None:
        self._source = Source(errors.classify_credential_error)

    def get_token(self, *scopes: str, **options: Any) -> AccessToken:
        token: AccessToken = self._source.obtain(lambda: self._credential.get_token(*scopes, **options))
        return token

    def get_token_info(self, *scopes: str, options: TokenRequestOptions | None = None) -> AccessTokenInfo:
        token: AccessTokenInfo = self._source.obtain(lambda: self._credential.get_token_info(*scopes, options=options))
        return token

    @cached_property
    def _credential(self) -> Any:
        """Return the azure-identity credential, creating it on first use.

        It is not created in `__init__`, because creating it raises ValueError in a pod with incomplete identity
        settings.
        """
        # Imported late, because azure.identity is seldom needed and is half the size of everything else together.
        from azure.identity import ManagedIdentityCredential

        return ManagedIdentityCredential(
            client_id=os.environ.get("AZURE_CLIENT_ID"),
            connection_timeout=CONNECT_TIMEOUT_S,
            read_timeout=READ_TIMEOUT_S,
            retry_total=1,
        )
