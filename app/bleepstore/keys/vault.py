"""Master keys in the transit secrets engine of Vault or OpenBao. Requires the extra "vault"."""

from __future__ import annotations

import base64
import os
import re
from typing import Any, Final

from bleepstore import runtime
from bleepstore.keys.base import (
    VAULT_PREFIX,
    KeyUnavailable,
    MasterKeys,
    Wrapped,
    credentials_refused,
    failed,
    unreachable,
)
from bleepstore.util.text_files import SECRET_MAX_BYTES, decoded, read_bytes

TIMEOUT_S: Final = 5
MOUNT: Final = "transit"
ADDRESS: Final = "https://127.0.0.1:8200"  # Vault's own default
_KEY_ID: Final = re.compile(r"\w[\w.-]*(/\w[\w.-]*)*", re.ASCII)
_TOKEN: Final = re.compile(r"[!-~]*")
_DENIALS: Final = frozenset({401, 403})
_REJECTIONS: Final = _DENIALS | {400, 404, 405}
_BAD_TOKEN: Final = (
    "Vault's token is wrong or has expired. The operator can renew it in encryption.kms_token_file or VAULT_TOKEN"
)
_NO_TOKEN: Final = "encryption.kms_token_file or VAULT_TOKEN must hold only Vault's token, on one line"


class Transit(MasterKeys):
    """A client for Vault's transit secrets engine.

    A key id is the name of a key in Vault. If the engine is mounted at a path other than "transit", the key id has the
    form MOUNT/NAME.
    """

    is_remote = True

    def __init__(self, default_key_id: str, address: str, token_file: str) -> None:
        """Create a client. If `address` or `token_file` is empty, VAULT_ADDR or VAULT_TOKEN is used instead.

        `token_file` is read for each request, because an agent may renew the token. Raises: ImportError.
        """
        import requests

        self._default = default_key_id
        self._address = (address or os.environ.get("VAULT_ADDR") or ADDRESS).rstrip("/")
        self._token_file = token_file
        self._session = requests.Session()
        for scheme in ("http://", "https://"):
            self._session.mount(scheme, requests.adapters.HTTPAdapter(pool_maxsize=runtime.REMOTE_THREADS))
        # Passed with each request, because REQUESTS_CA_BUNDLE and CURL_CA_BUNDLE override a session's `verify`.
        self._verify = os.environ.get("VAULT_CACERT") or True
        namespace = os.environ.get("VAULT_NAMESPACE")
        if namespace:
            self._session.headers["X-Vault-Namespace"] = namespace

    def wrap(self, data_key: bytes, key_id: str, context: str) -> Wrapped:
        name = key_id or self._default
        plain = base64.b64encode(data_key).decode()
        return Wrapped(
            self._call("encrypt", name, {"plaintext": plain, "associated_data": context})["ciphertext"], name
        )

    def recognises(self, wrapped: Wrapped) -> bool:
        return wrapped.text.startswith(VAULT_PREFIX)

    def unwrap(self, wrapped: Wrapped, context: str) -> bytes:
        payload = {"ciphertext": wrapped.text, "associated_data": context}
        return base64.b64decode(self._call("decrypt", wrapped.key_id, payload)["plaintext"])

    def _call(self, action: str, key_id: str, payload: dict[str, str]) -> dict[str, str]:
        if not _KEY_ID.fullmatch(key_id):  # the client chooses the key id, and it becomes part of a URL path
            raise KeyUnavailable(KeyId=key_id)
        mount, _, name = key_id.rpartition("/")
        status, reply = self._request("POST", f"{mount or MOUNT}/{action}/{name}", payload)
        if status == 200:
            found: dict[str, str] = reply["data"]
            return found
        if status in _DENIALS:
            # Vault returns the same error for an invalid token as for a key that the token may not use. A self-lookup
            # tells the two apart, because the default policy allows it for every valid token.
            token_status, _ = self._request("GET", "auth/token/lookup-self")
            if token_status in _DENIALS:
                raise credentials_refused(self._address, _BAD_TOKEN)
        errors = "; ".join(" ".join(error.split()) for error in reply.get("errors", ()))
        if status in _REJECTIONS:
            raise KeyUnavailable(f"Vault refused the key {key_id}: {errors}", KeyId=key_id)
        raise failed(self._address, f"{status} {errors}")

    def _request(self, method: str, path: str, payload: dict[str, str] | None = None) -> tuple[int, dict[str, Any]]:
        """Send a request to Vault and return the response's status and JSON body. Raises: ServiceUnavailable."""
        try:
            response = self._session.request(
                method,
                f"{self._address}/v1/{path}",
                json=payload,
                headers={"X-Vault-Token": self._token()},
                timeout=TIMEOUT_S,
                verify=self._verify,
            )
            return response.status_code, response.json()
        except (OSError, ValueError) as error:  # the exceptions of `requests` are OSErrors
            raise unreachable(self._address, error) from error

    def _token(self) -> str:
        if self._token_file:
            token = decoded(read_bytes(self._token_file, SECRET_MAX_BYTES)).strip()
        else:
            token = os.environ.get("VAULT_TOKEN", "").strip()
        if not _TOKEN.fullmatch(token):
            raise credentials_refused(self._address, _NO_TOKEN)
        return token
