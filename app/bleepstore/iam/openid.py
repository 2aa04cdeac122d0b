"""Verifies the tokens of identity providers. Takes the package bleepstore[oidc].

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

TOKEN_MAX_CHARS: Final = 20_000  # as at AWS. The header, the claims and the signature share them
REASON_MAX_CHARS: Final = 300  # in the log, where a reason may quote the token's header
SUBJECT_MAX_CHARS: Final = 255
LEEWAY_S: Final = 30  # by which clocks may differ
# Signatures with a key pair only: with HMAC, everybody who knows the public key could sign.
ALGORITHMS: Final = (
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "Ed25519", "Ed448",
)  # fmt: skip
_KEY_TYPES: Final = frozenset({"RSA", "EC", "OKP"})
# The claims that policies of MinIO can use as jwt:NAME.
_FOR_POLICIES: Final = (
    "sub", "iss", "aud", "jti", "upn", "name", "groups", "given_name", "family_name", "middle_name", "nickname",
    "preferred_username", "profile", "picture", "website", "email", "gender", "birthdate", "phone_number", "address",
    "scope", "client_id",
)  # fmt: skip

_log = logging.getLogger("bleepstore.identities")


class _Refused(Exception):
    """Why a token is refused. For the log."""


class WebIdentity(NamedTuple):
    """Whom a verified token is about. `provider` is the issuer without its scheme, as in the provider's ARN.

    `configured` is set for users of the provider in the configuration. Policies may also name it by that URL.
    """

    provider: str
    claims: Mapping[str, Any]
    configured: OpenId | None

    @property
    def places(self) -> frozenset[str]:
        """What a trust policy may call the provider, as in `Principals.roles`."""
        names = (self.provider, *(() if self.configured is None else (self.configured.name,)))
        return frozenset(f"{PROVIDER}{name}" for name in names)

    @property
    def subject(self) -> str:
        return str(self.claims["sub"])

    @property
    def audience(self) -> tuple[str, ...]:
        """For whom the token is: the party that asked for it, if it names one, as at AWS."""
        return _texts(self.claims.get("azp")) or _texts(self.claims["aud"]) or ("",)

    def values(self) -> dict[str, tuple[str, ...]]:
        """Return the condition keys of requests with temporary credentials for this token."""
        found = {f"{self.provider}:{name}": _texts(self.claims.get(name)) for name in ("sub", "amr")}
        found |= {f"jwt:{name}": _texts(self.claims.get(name)) for name in _FOR_POLICIES}
        found |= {f"{self.provider}:aud": self.audience, "aws:federatedprovider": (self.provider,)}
        return {name.lower(): values for name, values in found.items() if values}

    def all_values(self) -> dict[str, tuple[str, ...] | None]:
        """Return the condition keys of a trust policy, which can test every claim."""
        found = {f"{self.provider}:{name}".lower(): _texts(value) or None for name, value in self.claims.items()}
        return {**found, f"{self.provider}:oaud".lower(): _texts(self.claims["aud"]), **self.values()}


def verify(token: str, identities: Identities) -> WebIdentity:
    """Return whom a token is about. Callers do not learn why one is refused; the log has the reason.

    Raises: InvalidIdentityToken, ExpiredIdentityToken, IDPCommunicationError.
    """
    try:
        from joserfc.errors import ExpiredTokenError, JoseError
    except ImportError:
        raise S3NotImplemented(
            "Tokens of identity providers take the package bleepstore[oidc] on the server."
        ) from None
    try:
        return _verified(token.strip(), identities)  # SDKs send a token's file with its final newline
    except ExpiredTokenError:
        _log.info("openid.refused", extra={"reason": "expired"})
        raise ExpiredIdentityToken from None
    # joserfc uses the values of a header before it checks their types.
    except (_Refused, JoseError, ValueError, TypeError, RecursionError) as error:
        _log.info("openid.refused", extra={"reason": f"{type(error).__name__}: {error}"[:REASON_MAX_CHARS]})
        raise InvalidIdentityToken from None
    except Unreachable:
        raise IDPCommunicationError from None


def _verified(token: str, identities: Identities) -> WebIdentity:
    from joserfc import jws
    from joserfc.errors import BadSignatureError, JoseError

    if len(token) > TOKEN_MAX_CHARS:
        raise _Refused(f"longer than {TOKEN_MAX_CHARS} characters")
    # Unknown header parameters are ignored, unless "crit" names them (RFC 7515, sections 4 and 4.1.11).
    registry = jws.JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
    registry.max_header_length = registry.max_signature_length = TOKEN_MAX_CHARS
    unverified = jws.extract_compact(token.encode(), registry=registry)
    header: object = unverified.protected
    if not isinstance(header, dict):
        raise _Refused("with a header that is not an object")
    if header.get("alg") not in ALGORITHMS:
        raise _Refused(f"signed with {header.get('alg')!r}")
    registry.check_header(header)
    claims = json.loads(unverified.payload)
    issuer = claims.get("iss") if isinstance(claims, dict) else None
    if not (isinstance(issuer, str) and issuer.isprintable()):
        raise _Refused("without an issuer")
    url, clients, configured = _provider(issuer, identities)
    key_id, mismatch = header.get("kid"), "no key of the issuer has its key id"
    for key in _public_keys(identities.issuers.keys(url, key_id)):
        try:
            if not jws.validate_compact(unverified, key, registry=registry):
                raise BadSignatureError
        except (JoseError, ValueError) as error:
            mismatch = f"no key of the issuer fits: {error}"
            continue
        _check(claims, issuer, clients)
        return WebIdentity(issuer.partition("://")[2], claims, configured)
    raise _Refused(mismatch)


def _provider(issuer: str, identities: Identities) -> tuple[str, tuple[str, ...], OpenId | None]:
    """Return the URL of an issuer's configuration and the audiences that its tokens may have.

    An issuer that nobody has set is refused without asking it anything. Raises: _Refused, Unreachable.
    """
    stored = identities.find(Provider, issuer.partition("://")[2])
    if stored is not None and stored.url == issuer and issuer.startswith("https://"):
        url = f"{issuer.rstrip('/')}{WELL_KNOWN}"
        if identities.issuers.issuer(url) != issuer:
            raise _Refused("of a provider that gives itself another name")
        return url, stored.clients, None
    configured = identities.openid
    if configured is not None and identities.issuers.issuer(configured.config_url) == issuer:
        return configured.config_url, (configured.client_id,), configured
    raise _Refused(f"of an unknown issuer, {issuer[:200]!r}")


def _public_keys(found: tuple[Mapping[str, Any], ...]) -> Iterator[Any]:
    from joserfc.errors import JoseError
    from joserfc.jwk import JWKRegistry

    for each in paced(found):
        if each.get("kty") in _KEY_TYPES and each.get("use", "sig") == "sig":
            try:
                yield JWKRegistry.import_key(dict(each))
            except (JoseError, ValueError, TypeError):
                continue  # of a kind that this version does not know


def _check(claims: dict[str, Any], issuer: str, clients: tuple[str, ...]) -> None:
    """Check the claims of a token with a right signature. Raises: JoseError, _Refused."""
    from joserfc.jwt import JWTClaimsRegistry

    JWTClaimsRegistry(
        leeway=LEEWAY_S,
        iss={"essential": True, "value": issuer},
        sub={"essential": True},
        aud={"essential": True},
        exp={"essential": True},
    ).validate(claims)
    if set(clients).isdisjoint((*_texts(claims["aud"]), *_texts(claims.get("azp")))):
        raise _Refused("for another audience")
    if len(claims["sub"]) > SUBJECT_MAX_CHARS or not claims["sub"].isprintable():
        raise _Refused("with an unusable subject")


def _texts(value: Any) -> tuple[str, ...]:
    """Return a claim as the values of a condition key. Objects have none."""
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
