"""Master keys in AWS KMS or a compatible service. Requires the extra "aws"."""

from __future__ import annotations

import base64
from typing import Any, Final

from bleepstore import runtime
from bleepstore.domain.encryption import context_pairs
from bleepstore.keys.base import (
    VAULT_PREFIX,
    KeyUnavailable,
    MasterKeys,
    Wrapped,
    credentials_refused,
    failed,
    unreachable,
)

TIMEOUT_S: Final = 5
ATTEMPTS_MAX: Final = 3
# These errors are transient, as is every 5xx status. Error codes must be checked as well as HTTP statuses, because AWS
# reports throttling with status 400.
_TRANSIENT_STATUSES: Final = frozenset({408, 429})
_TRANSIENT_CODES: Final = frozenset({
    "DependencyTimeoutException", "KMSInternalException", "KeyUnavailableException", "LimitExceededException",
    "RequestLimitExceeded", "RequestTimeout", "RequestTimeoutException", "Throttling", "ThrottlingException",
    "TooManyRequestsException",
})  # fmt: skip
_CREDENTIAL_CODES: Final = frozenset({
    "ExpiredTokenException", "InvalidClientTokenId", "InvalidSignatureException", "UnrecognizedClientException",
})  # fmt: skip


class AwsKms(MasterKeys):
    is_remote = True

    def __init__(self, default_key_id: str, region: str, endpoint_url: str) -> None:
        """Create a client with boto3's credential chain. An empty `endpoint_url` selects AWS. Raises: ImportError."""
        import boto3
        from botocore.config import Config

        config = Config(
            connect_timeout=TIMEOUT_S,
            read_timeout=TIMEOUT_S,
            retries={"mode": "standard", "total_max_attempts": ATTEMPTS_MAX},
            max_pool_connections=runtime.REMOTE_THREADS,
        )
        self._default = default_key_id
        self._client: Any = boto3.client(
            "kms", region_name=region or None, endpoint_url=endpoint_url or None, config=config
        )

    def wrap(self, data_key: bytes, key_id: str, context: str) -> Wrapped:
        name = key_id or self._default
        response = self._call("encrypt", KeyId=name, Plaintext=data_key, EncryptionContext=context_pairs(context))
        return Wrapped(base64.b64encode(response["CiphertextBlob"]).decode(), response["KeyId"])

    def recognises(self, wrapped: Wrapped) -> bool:
        # KMS defines no ciphertext format, so accept anything that did not come from Vault.
        return not wrapped.text.startswith(VAULT_PREFIX)

    def unwrap(self, wrapped: Wrapped, context: str) -> bytes:
        blob = base64.b64decode(wrapped.text)
        response = self._call(
            "decrypt", KeyId=wrapped.key_id, CiphertextBlob=blob, EncryptionContext=context_pairs(context)
        )
        found: bytes = response["Plaintext"]
        return found

    def _call(self, operation: str, **arguments: Any) -> Any:
        from botocore.exceptions import BotoCoreError, ClientError

        url = self._client.meta.endpoint_url
        try:
            return getattr(self._client, operation)(**arguments)
        except ClientError as error:
            details = error.response.get("Error", {})
            code, status = details.get("Code"), error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
            if status >= 500 or status in _TRANSIENT_STATUSES or code in _TRANSIENT_CODES:
                raise failed(url, f"{status} {code}") from error
            if code in _CREDENTIAL_CODES:
                raise credentials_refused(url, code) from error
            raise KeyUnavailable(
                f"The key management service refused: {code}: {details.get('Message')}", KeyId=arguments["KeyId"]
            ) from error
        except BotoCoreError as error:
            raise unreachable(url, error) from error
