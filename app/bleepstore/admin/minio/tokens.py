"""Verifies the tokens with which Prometheus scrapes metrics, as created by `mc admin prometheus generate`.

`mc` creates a token without contacting the server. The token is a JWT, signed with the user's secret key using
HMAC-SHA512. Its claims are {"iss": "prometheus", "sub": access key, "exp": seconds}.
"""

from __future__ import annotations

import base64
import hmac
import json
import time
from collections.abc import Callable
from typing import Any, Final

from bleepstore.admin.flask_request import current_request
from bleepstore.admin.permissions import Permissions
from bleepstore.auth.credentials import Credential
from bleepstore.auth.public_secret import PublicSecret
from bleepstore.core import last_use
from bleepstore.core.store import Store
from bleepstore.s3.parsing.proxies import TrustedProxies

TOKEN_MAX_CHARS: Final = 2_048


def reads_metrics(
    token: str, find_credential: Callable[[str], Credential | None], store: Store, proxies: TrustedProxies | None
) -> bool:
    """Return whether `token` is valid and its signer may read metrics: the root user, or a user with admin:Prometheus.

    Policy conditions are evaluated against the current Flask request. Raises: AccessDenied for the default secret key
    behind a proxy.
    """
    signed, _, signature = token.rpartition(".")
    parts = signed.split(".")
    if len(token) > TOKEN_MAX_CHARS or len(parts) != 2:
        return False
    try:
        header, claims = (json.loads(_decoded(part)) for part in parts)
        given = _decoded(signature)
    except ValueError, RecursionError:
        return False
    if not _is_current(header, claims, time.time()):
        return False
    credential = find_credential(claims["sub"])
    if credential is None:
        return False
    if not hmac.compare_digest(hmac.digest(credential.secret_key.encode(), signed.encode(), "sha512"), given):
        return False
    last_use.note(store, credential.principal.subject, "metrics")
    request = current_request(store, proxies, credential.principal)
    store.features[PublicSecret].require_direct(credential.principal, request.headers.values)
    return Permissions(request).may("admin:Prometheus")


def _is_current(header: Any, claims: Any, now_s: float) -> bool:
    return (
        isinstance(header, dict)
        and isinstance(claims, dict)
        and header.get("alg") == "HS512"
        and claims.get("iss") == "prometheus"
        and isinstance(claims.get("sub"), str)
        and claims["sub"].isprintable()
        and isinstance(claims.get("exp"), int | float)
        and now_s < claims["exp"]
    )


def _decoded(part: str) -> bytes:
    """Decode unpadded base64url. Raises: ValueError."""
    return base64.b64decode(part + "=" * (-len(part) % 4), altchars=b"-_", validate=True)
