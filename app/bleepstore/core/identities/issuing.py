"""Derives new sessions from a caller's credentials, and issues them. STS and Iceberg's catalogue share this."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from bleepstore.core.identities import sessions, stamps
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.records import Records
from bleepstore.core.identities.sessions import Session, SessionCredentials, Ties
from bleepstore.core.store import Store
from bleepstore.domain.identities import Actor, Role
from bleepstore.domain.identity_errors import SessionEnded
from bleepstore.domain.principals import Origin, PolicyLimits, Principal
from bleepstore.domain.types import Tags

_log = logging.getLogger("bleepstore.identities")


@dataclass(frozen=True, slots=True)
class SessionSpec:
    """The specification of a session that is about to be issued. Most fields match those of `Session`.

    `limits` holds the session policies. `origin` describes the caller's credentials. The session inherits the policies
    that restrict those credentials, and cannot outlive them.
    """

    duration_s: int
    origin: Origin = Origin()
    user: str = ""
    role: Role | None = None
    name: str = ""
    policies: tuple[str, ...] = ()
    limits: PolicyLimits = ()
    values: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    transitive: Tags = ()
    may_call_iam: bool = True


def origin_of(identities: Records, caller: Principal) -> Origin:
    """Return the user behind the caller's credentials, and the restrictions that a new session would inherit.

    Both were determined when the request was authenticated.
    """
    if caller.member is None and not caller.origin.user:  # an access key from the server configuration
        return identities.origin_of(caller.name) or caller.origin
    return caller.origin


def session_of(spec: SessionSpec, caller: Principal, now_s: int) -> Session:
    if spec.user and caller.subject:
        spec = replace(spec, values={**spec.values, sessions.SUBJECT: (caller.subject,)})
    origin, role = spec.origin, spec.role
    until_s, expires_ms = now_s + spec.duration_s, origin.expires_ms
    if expires_ms is not None:
        until_s = min(until_s, expires_ms // 1000)
    if spec.user and spec.may_call_iam:
        expires_ms = until_s * 1000  # otherwise the session could create a permanent key for its user
    limits = (*origin.packed_limits, *spec.limits)
    ties = Ties(
        user=origin.user,
        user_id=origin.user_id,
        revocation=origin.revocation,
        expires_ms=expires_ms,
        may_call_iam=spec.may_call_iam,
        role_id="" if role is None else role.id,
        inherited=len(limits if spec.user else origin.packed_limits),
    )
    return Session(
        until_s=until_s,
        issued_s=now_s,
        user=spec.user,
        role="" if role is None else role.name,
        name=spec.name,
        policies=spec.policies,
        limits=limits,
        values=spec.values,
        transitive=spec.transitive,
        ties=ties,
    )


def of_key(identities: Identities, caller: Principal, now_s: int, duration_s: int) -> Session:
    """Return a session that has the rights of a long-term access key, and ends with it. It cannot call IAM.

    Raises: SessionEnded if the key has changed since the caller was authenticated.
    """
    key = identities.any_credential(caller.access_key, now_s)
    if key is None or key.principal.origin.key_epoch != caller.origin.key_epoch:
        raise SessionEnded(AWSAccessKeyId=caller.access_key)
    values = {sessions.BOUND: (key.access_key, stamps.stamp_of(identities, key))}
    spec = SessionSpec(duration_s, origin_of(identities, caller), user=caller.name, values=values, may_call_iam=False)
    return session_of(spec, caller, now_s)


def narrowed(
    identities: Identities, caller: Principal, token: str | None, policy: str, now_s: int, duration_s: int
) -> Session:
    """Return a session that may do what both the caller and `policy` allow, and that ends no later than the caller's.

    `token` is the caller's session token, if any.
    """
    session, until_s = None, now_s + duration_s
    if token is not None:
        _, session = sessions.read(identities.key, identities.metadata, caller.access_key, token)
        until_s = min(until_s, session.until_s)
    if session is None or sessions.STAMP in session.values:  # such a token stands for its key, and ignores limits
        session = of_key(identities, caller, now_s, duration_s)
    at = session.ties.inherited
    return replace(
        session,
        until_s=min(until_s, session.until_s),
        limits=(*session.limits[:at], (policy,), *session.limits[at:]),
        ties=session.ties._replace(may_call_iam=False, inherited=at + 1),
    )


def grant(store: Store, session: Session, action: str, by: Actor) -> SessionCredentials:
    """Issue a session's credentials, and log that. Raises: PackedPolicyTooLarge, ServiceUnavailable."""
    identities = store.identities()
    credentials = sessions.issue(identities.key, session, metadata=identities.metadata)
    fields = {
        "action": action,
        "target": f"role/{session.role}/{session.name}" if session.role else f"user/{session.name or session.user}",
        "principal": by.name,
        "access_key": by.access_key,
        "session_access_key": credentials.access_key,
        "remote_address": by.remote_address,
        "request_id": by.request_id,
    }
    _log.info("session.issued", extra=fields)
    if store.audit is not None:
        store.audit.event(event="session.issued", **fields)
    return credentials
