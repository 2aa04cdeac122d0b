"""Verifies OpenID Connect tokens from identity providers. Requires the extra "oidc".

Source: OpenID Connect Core 1.0, section 3.1.3.7; RFC 7519 and 8725; "Available keys for AWS web identity federation",
AWS IAM user guide.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.issuers import Unreachable
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.identities import Provider
from bleepstore.domain.identity_errors import ExpiredIdentityToken, IDPCommunicationError, InvalidIdentityToken
from bleepstore.domain.openid import WELL_KNOWN, OpenId
from bleepstore.domain.policy.model import PROVIDER
from bleepstore.runtime import paced
from bleepstore.util import extras

TOKEN_MAX_CHARS: Final = 100_000  # AWS allows 20,000, which is too few for 200 groups with long names
REASON_MAX_CHARS: Final = 300  # limits the logged rejection reason, which may quote the token's header
SUBJECT_MAX_CHARS: Final = 255
LEEWAY_S: Final = 30  # allowed clock skew
# Asymmetric algorithms only. If HMAC were allowed, anyone who knows the public key could use it to sign tokens.
ALGORITHMS: Final = (
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "Ed25519", "Ed448",
)  # fmt: skip
_KEY_TYPES: Final = frozenset({"RSA", "EC", "OKP"})
# The claims that MinIO-style policies can test as jwt:NAME.
_POLICY_CLAIMS: Final = (
    "sub", "iss", "aud", "jti", "upn", "name", "groups", "given_name", "family_name", "middle_name", "nickname",
    "preferred_username", "profile", "picture", "website", "email", "gender", "birthdate", "phone_number", "address",
    "scope", "client_id",
)  # fmt: skip

_log = logging.getLogger("bleepstore.identities")


class _TokenRejected(Exception):
    """A token was rejected. The message is the reason, which is logged but not sent to the client."""


class WebIdentity(NamedTuple):
    """The identity that a verified OpenID Connect token asserts.

    `provider` is the issuer URL without its scheme, as it appears in the provider's ARN.

    `configured` holds the provider's settings from the server configuration, or None if the provider was created
    through the IAM API.
    """

    provider: str
    claims: Mapping[str, Any]
    configured: OpenId | None

    @property
    def provider_names(self) -> frozenset[str]:
        """The names of the token's identity provider, for matching against a role's trust policy.

        Every provider has a name derived from the issuer URL. If the provider is defined in the server configuration,
        it also has a name derived from the URL that is configured there.
        """
        names = (self.provider, *(() if self.configured is None else (self.configured.name,)))
        # A compiled trust policy stores providers in `Principals.roles` with a prefix, as in ":provider/example.com".
        return frozenset(f"{PROVIDER}{name}" for name in names)

    @property
    def subject(self) -> str:
        return str(self.claims["sub"])

    @property
    def audience(self) -> tuple[str, ...]:
        """The token's audience: the authorised party (`azp`) if present, as at AWS, and otherwise `aud`."""
        return _strings(self.claims.get("azp")) or _strings(self.claims["aud"]) or ("",)

    def values(self) -> dict[str, tuple[str, ...]]:
        """Return the IAM condition keys that are derived from the token's claims, with their values.

        They apply to every request that is signed with the temporary credentials issued for the token.
        """
        found = {f"{self.provider}:{name}": _strings(self.claims.get(name)) for name in ("sub", "amr")}
        found |= {f"jwt:{name}": _strings(self.claims.get(name)) for name in _POLICY_CLAIMS}
        found |= {f"{self.provider}:aud": self.audience, "aws:federatedprovider": (self.provider,)}
        return {name.lower(): values for name, values in found.items() if values}

    def all_values(self) -> dict[str, tuple[str, ...] | None]:
        """Return the IAM condition keys and values with which a role's trust policy is evaluated.

        They include every claim of the token, whereas `values()` returns only selected claims.
        """
        found = {f"{self.provider}:{name}".lower(): _strings(value) or None for name, value in self.claims.items()}
        return {**found, f"{self.provider}:oaud".lower(): _strings(self.claims["aud"]), **self.values()}


def verify(token: str, identities: Identities) -> WebIdentity:
    """Verify a token and return its identity. Why it is rejected is only logged, unless it is too long.

    Raises: InvalidIdentityToken, ExpiredIdentityToken, IDPCommunicationError.
    """
    try:
        from joserfc.errors import ExpiredTokenError, JoseError
    except ImportError:
        raise S3NotImplemented(extras.report_to_client("Single sign-on", "oidc")) from None
    token = token.strip()  # SDKs send the token file including its trailing newline
    if len(token) > TOKEN_MAX_CHARS:
        _log.info("openid.refused", extra={"reason": f"longer than {TOKEN_MAX_CHARS} characters"})
        raise InvalidIdentityToken(
            f"The identity provider's token has {len(token):,} characters, and the limit is {TOKEN_MAX_CHARS:,}. Have "
            "the provider send only the groups that this server needs."
        )
    try:
        return _verified(token, identities)
    except ExpiredTokenError:
        _log.info("openid.refused", extra={"reason": "expired"})
        raise ExpiredIdentityToken from None
    # joserfc uses header values before it checks their types, so a malformed token can raise built-in exceptions.
    except (_TokenRejected, JoseError, ValueError, TypeError, RecursionError) as error:
        _log.info("openid.refused", extra={"reason": f"{type(error).__name__}: {error}"[:REASON_MAX_CHARS]})
        raise InvalidIdentityToken from None
    except Unreachable:
        raise IDPCommunicationError from None


def _verified(token: str, identities: Identities) -> WebIdentity:
    from joserfc import jws
    from joserfc.errors import BadSignatureError, JoseError

    # Unknown header parameters are ignored, unless "crit" names them (RFC 7515, sections 4 and 4.1.11).
    registry = jws.JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
    registry.max_header_length = registry.max_signature_length = TOKEN_MAX_CHARS
    unverified = jws.extract_compact(token.encode(), registry=registry)
    header: object = unverified.protected
    if not isinstance(header, dict):
        raise _TokenRejected("with a header that is not an object")
    if header.get("alg") not in ALGORITHMS:
        raise _TokenRejected(f"signed with {header.get('alg')!r}")
    registry.check_header(header)
    claims = json.loads(unverified.payload)
    issuer = claims.get("iss") if isinstance(claims, dict) else None
    if not (isinstance(issuer, str) and issuer.isprintable()):
        raise _TokenRejected("without an issuer")
    url, clients, configured = _provider(issuer, identities)
    key_id, mismatch = header.get("kid"), "the issuer has no key with this key id"
    for key in _public_keys(identities.issuers.keys(url, key_id)):
        try:
            if not jws.validate_compact(unverified, key, registry=registry):
                raise BadSignatureError
        except (JoseError, ValueError) as error:
            mismatch = f"none of the issuer's keys verifies the signature: {error}"
            continue
        _check(claims, issuer, clients)
        return WebIdentity(issuer.partition("://")[2], claims, configured)
    raise _TokenRejected(mismatch)


def _provider(issuer: str, identities: Identities) -> tuple[str, tuple[str, ...], OpenId | None]:
    """Look up the identity provider for a token's issuer.

    Return the provider's discovery URL, the audiences that it accepts, and its settings from the server configuration.
    The settings are None if the provider was created through IAM instead.

    A token from an unknown issuer is rejected without sending any request to that issuer.

    Raises: _TokenRejected, Unreachable.
    """
    stored = identities.find(Provider, issuer.partition("://")[2])
    if stored is not None and stored.url == issuer and issuer.startswith("https://"):
        url = f"{issuer.rstrip('/')}{WELL_KNOWN}"
        if identities.issuers.issuer(url) != issuer:
            raise _TokenRejected("of a provider whose discovery document has a different issuer")
        return url, stored.clients, None
    configured = identities.openid
    if configured is not None and identities.issuers.issuer(configured.config_url) == issuer:
        return configured.config_url, (configured.client_id,), configured
    raise _TokenRejected(f"of an unknown issuer, {issuer[:200]!r}")


def _public_keys(found: tuple[Mapping[str, Any], ...]) -> Iterator[Any]:
    from joserfc.errors import JoseError
    from joserfc.jwk import JWKRegistry

    for each in paced(found):
        if each.get("kty") in _KEY_TYPES and each.get("use", "sig") == "sig":
            try:
                yield JWKRegistry.import_key(dict(each))
            except JoseError, ValueError, TypeError:
                continue  # skip a key that this version of joserfc cannot import


def _check(claims: dict[str, Any], issuer: str, clients: tuple[str, ...]) -> None:
    """Check the claims of a token whose signature is valid. Raises: JoseError, _TokenRejected."""
    from joserfc.jwt import JWTClaimsRegistry

    JWTClaimsRegistry(
        leeway=LEEWAY_S,
        iss={"essential": True, "value": issuer},
        sub={"essential": True},
        aud={"essential": True},
        exp={"essential": True},
    ).validate(claims)
    if set(clients).isdisjoint((*_strings(claims["aud"]), *_strings(claims.get("azp")))):
        raise _TokenRejected("for another audience")
    if len(claims["sub"]) > SUBJECT_MAX_CHARS or not claims["sub"].isprintable():
        raise _TokenRejected("with an unusable subject")


def _strings(value: Any) -> tuple[str, ...]:
    """Flatten a claim into the string values of a condition key. JSON objects are skipped."""
    found, left = [], [value]
    while left:  # without recursion, because lists may be nested as deeply as JSON allows
        each = left.pop()
        if isinstance(each, list):
            left += reversed(each)
        elif isinstance(each, bool):
            found.append("true" if each else "false")
        elif isinstance(each, str | int | float):
            found.append(str(each))
    return tuple(found)
