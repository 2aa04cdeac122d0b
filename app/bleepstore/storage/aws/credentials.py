"""Credentials from botocore's provider chain: environment, profile, web identity, container role and instance role.

By default, botocore looks for credentials only once, when it creates a client. If it finds none, that client never gets
any. This module looks for credentials on the first request instead, so that start-up never waits for them. If the
lookup fails, later requests try again.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Final, Self

import botocore.session
from botocore.config import Config as ClientConfig
from botocore.credentials import Credentials, RefreshableCredentials, create_credential_resolver
from botocore.exceptions import NoCredentialsError

from bleepstore.storage.aws import errors
from bleepstore.storage.aws.model import lean_loader
from bleepstore.storage.remote.credentials import RETRY_DELAY_S, Source
from bleepstore.storage.remote.retry import CONNECT_TIMEOUT_S, READ_TIMEOUT_S

METADATA_TIMEOUT_S: Final = 2  # botocore's default of one second is too short for a busy machine


class ChainCredentials(Credentials):  # type: ignore[misc]  # botocore brings no types
    """AWS credentials that are looked up on first use, and shared by all threads.

    The object is also registered as a botocore session's "credential_provider" component. In that role it returns
    itself when botocore asks for credentials.
    """

    method = "found"
    account_id = None

    def __init__(self, find: Callable[[], Any]) -> None:
        """Set up the credentials without looking them up yet.

        The function `find` does the lookup. It returns a botocore Credentials object (which refreshes itself if it
        can), or None if it finds no credentials.
        """
        self._find = find
        self._source = Source(errors.classify_credential_error)
        self._found: Any = None
        self._frozen: Any = None  # the access key, secret key and token that `_found` last returned
        self._replace_from_s = 0.0

    def load_credentials(self) -> Self:
        return self

    def get_frozen_credentials(self) -> Any:
        """Return the current access key, secret key and session token.

        While another thread is refreshing the credentials, return the previous ones if they are still valid.

        Raises: UpstreamError.
        """
        return self._source.obtain(self._fetch, None if _has_expired(self._found) else self._frozen)

    def replace(self) -> None:
        """Drop credentials that the service has rejected, so that the next request looks them up again.

        The call is ignored if credentials were already dropped within the last RETRY_DELAY_S seconds.
        """
        now_s = time.monotonic()
        if now_s >= self._replace_from_s:
            self._replace_from_s = now_s + RETRY_DELAY_S
            self._found = self._frozen = None

    def _fetch(self) -> Any:
        """Fetch the credentials from botocore's provider chain. Exceptions from the chain are raised unchanged."""
        found = self._found or self._find()
        if found is None:
            raise NoCredentialsError
        frozen = found.get_frozen_credentials()
        self._found, self._frozen = found, frozen
        return frozen


def chain_credentials(region: str) -> ChainCredentials:
    """Return credentials that query botocore's provider chain on first use.

    `region` selects the token service (STS) that issues credentials. If it is empty, botocore's default applies.
    """

    def find() -> Any:
        """Resolve credentials in a new session, so that the configuration files are read again."""
        session = botocore.session.Session()
        session.register_component("data_loader", lean_loader())
        session.set_default_client_config(
            ClientConfig(
                connect_timeout=CONNECT_TIMEOUT_S, read_timeout=READ_TIMEOUT_S, retries={"total_max_attempts": 2}
            )
        )
        timeout_s = max(session.get_config_variable("metadata_service_timeout"), METADATA_TIMEOUT_S)
        session.set_config_variable("metadata_service_timeout", timeout_s)
        return create_credential_resolver(session, region_name=region or None).load_credentials()

    return ChainCredentials(find)


def _has_expired(found: Any) -> bool:
    return isinstance(found, RefreshableCredentials) and bool(found.refresh_needed(0))
