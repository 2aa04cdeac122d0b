"""Ties console logins, shared links, Iceberg's sessions and long requests to the state of the access key that began them.

Each keeps the key's *stamp*, and is valid only while the key still has it. The stamp changes when the key's user has
their sessions revoked, and when the key begins a new *epoch*: it is created, disabled (alone or with its user), given
another secret, or extended after its expiry. Both values are random, so an earlier stamp never returns.

The epoch of a stored key is `AccessKey.id`. Keys from the configuration have theirs in a system property, from their
first login on:

    {access key: [keyed digest of the secret, epoch], …}
"""

from __future__ import annotations

import hmac
import secrets
from collections.abc import Sequence

from bleepstore.auth.credentials import Credential
from bleepstore.core.identities import sessions
from bleepstore.core.identities.records import Records
from bleepstore.domain.identities import AccessKey
from bleepstore.domain.identity_errors import SessionEnded
from bleepstore.domain.principals import Origin
from bleepstore.metadata import properties


def new_epoch() -> str:
    return secrets.token_urlsafe(12)


def stamp_of(identities: Records, credential: Credential) -> str:
    """Return a credential's stamp. It is derived from the secret, so seal it before it leaves the server."""
    origin = _origin(identities, credential)
    # Without an epoch, this is the value in the cookies of release 0.12.
    state = f"{origin.user_id} {origin.revocation}{origin.key_epoch and f' {origin.key_epoch}'}"
    return hmac.digest(credential.secret_key.encode(), state.encode(), "sha256").hex()[:32]


def delegate(
    identities: Records, credential: Credential, stamp: str, now_s: int, until_s: int
) -> sessions.SessionCredentials:
    """Return a secret and a token that act as an access key for as long as it has this stamp. Raises: SessionEnded."""
    origin, name = _origin(identities, credential), credential.access_key
    if name not in identities.configured and identities.find(AccessKey, name) is None:
        raise SessionEnded(AWSAccessKeyId=name)
    ties = sessions.Ties(
        origin.user, origin.user_id, origin.revocation, None, may_call_iam=False, role_id="", inherited=0
    )
    values = {sessions.STAMP: (stamp,)}
    session = sessions.Session(until_s=until_s, issued_s=now_s, user=origin.user, values=values, ties=ties)
    return sessions.issue(identities.key, session, name)


def record_configured(identities: Records, access_key: str | None = None) -> None:
    """Record the secret of a key from the configuration, and begin a new epoch if it differs from the recorded one.

    Without `access_key`, do so for all keys recorded so far, including those that have left the configuration.
    """
    identity_key = identities.key.open()

    def renewed(recorded: dict[str, Sequence[str]]) -> dict[str, Sequence[str]]:
        changed: dict[str, Sequence[str]] = {}
        for name in recorded if access_key is None else [access_key]:
            found = identities.configured.get(name)
            state = f"{properties.KEY_EPOCHS.name} {name} {'' if found is None else found.secret_key}"
            digest = hmac.digest(identity_key, state.encode(), "sha256").hex()[:32]
            if name not in recorded:
                changed[name] = digest, ""
            elif recorded[name][0] != digest:
                changed[name] = digest, new_epoch()
        return recorded | changed

    properties.KEY_EPOCHS.as_json().update(identities.metadata, renewed)


def _origin(identities: Records, credential: Credential) -> Origin:
    if credential.access_key not in identities.configured:
        return credential.principal.origin
    _, epoch = properties.KEY_EPOCHS.as_json().read(identities.metadata).get(credential.access_key, ("", ""))
    origin = identities.origin_of(credential.principal.name)
    assert origin is not None, "a configured user cannot be disabled"
    return origin._replace(key_epoch=epoch)
