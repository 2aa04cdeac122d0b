"""The interface that master key providers implement, and the errors that they raise."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from typing import Final, NamedTuple

from bleepstore.domain.errors import S3Error, ServiceUnavailable

VAULT_PREFIX: Final = "vault:"  # begins every ciphertext from Vault and OpenBao

_log = logging.getLogger("bleepstore.keys")


class Wrapped(NamedTuple):
    """A data key that has been encrypted ("wrapped") with a master key, together with that master key's name."""

    text: str
    key_id: str


class KeyUnavailable(S3Error):
    """The master key does not exist or may not be used. The message names the key."""

    code, status, default = "KMS.NotFoundException", 400, "The master key does not exist."


class MasterKeys(ABC):
    """A provider of master keys, which wraps and unwraps data keys. Implementations must be thread-safe.

    Set `is_remote` if the methods call a network service. The server then runs them in threads and caches their results
    for a limited time. The methods must enforce their own timeouts. If they raise OSError, the client receives
    ServiceUnavailable.

    The `context` argument is additional authenticated data: `unwrap` must receive the value that was passed to `wrap`.
    """

    is_remote = False

    @abstractmethod
    def wrap(self, data_key: bytes, key_id: str, context: str) -> Wrapped:
        """Wrap a data key with the master key `key_id`, or with the default master key if `key_id` is empty.

        Raises: KeyUnavailable, ServiceUnavailable.
        """

    def recognises(self, wrapped: Wrapped) -> bool:
        """Return whether a wrapped data key has the format that this provider's `wrap()` produces.

        The key may come from another provider, if the object was written under an earlier configuration. The server
        calls `unwrap()` only if this method returns True.

        An implementation must not block, and should return True if it cannot tell.
        """
        return True

    @abstractmethod
    def unwrap(self, wrapped: Wrapped, context: str) -> bytes:
        """Decrypt a data key that `wrap()` encrypted, and return it.

        Raises: KeyUnavailable, ServiceUnavailable, InternalError (the wrapped key is damaged).
        """


def unreachable(url: str, error: Exception) -> ServiceUnavailable:
    """Log that a key service did not respond. Return a ServiceUnavailable to send to the client."""
    # Log only the exception's class, because its message can contain a token.
    _log.warning("kms.unreachable", extra={"url": url, "reason": type(error).__name__})
    return ServiceUnavailable("The key management service is not responding. Please try again.")


def failed(url: str, reason: str) -> ServiceUnavailable:
    """Log that a key service reported a transient failure. Return a ServiceUnavailable to send to the client."""
    _log.warning("kms.failed", extra={"url": url, "reason": reason})
    return ServiceUnavailable("The key management service is busy. Please try again.")


def credentials_refused(url: str, reason: str) -> ServiceUnavailable:
    """Log that a key service rejected this server's credentials. Return a ServiceUnavailable to send to the client.

    The error tells the client to retry, because the client is not at fault and the credentials may be renewed.
    """
    _log.error("kms.credentials_refused", extra={"url": url, "reason": reason})
    return ServiceUnavailable(f"The key management service does not accept this server's credentials: {reason}.")
