"""Resolves access keys and session tokens to principals and their permissions.

Each process caches the results until any identity changes (`MetadataStore.identities_generation`). A change therefore
applies from the next request in every process, and the metadata is not read again while nothing changes.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from sys import getsizeof
from typing import Final

from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import (
    BOUNDARY,
    IDENTITY_BASED,
    SESSION,
    IdentityPolicies,
    PolicySet,
    Source,
)
from bleepstore.auth.credentials import Credential
from bleepstore.core.identities import sessions, stamps
from bleepstore.core.identities.issuers import Issuers
from bleepstore.core.identities.records import Records
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.core.identities.sessions import Session, Ties
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import S3Error
from bleepstore.domain.identities import (
    ARN_PREFIX,
    SESSION_ARN_PREFIX,
    AccessKey,
    Group,
    PolicyTarget,
    Role,
    User,
    UserSessions,
)
from bleepstore.domain.identity_errors import ExpiredToken, SessionEnded
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.domain.openid import OpenId
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import Policy
from bleepstore.domain.principals import ROOT, Origin, PolicyLimits, Principal, key_subject, role_subject
from bleepstore.domain.types import Tags
from bleepstore.keys.sealing import WrongKey
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.identity_log import IdentityLog, log_identity
from bleepstore.runtime import paced
from bleepstore.runtime.turns import Turns
from bleepstore.util.sized_cache import PARSED_BYTES_PER_CHAR, Shared, SizedCache

CACHED_MAX_BYTES: Final = 128 << 20  # the cached credentials of a process, with their policies
CREDENTIAL_BYTES: Final = 4_096  # one of them, without its session token and its policies
SOURCE_BYTES: Final = 256  # the name of each of its policies
REFUSED_MAX: Final = 1_024  # unusable access keys cached per process
REFUSED_MAX_CHARS: Final = 256  # a longer one is not cached, because any client can send one
READS_MAX: Final = 5  # attempts to read an identity whose records keep changing
_NOT_DECRYPTED: Final = "set this key's secret again, or start once with the lost value in auth.former_identity_key"
_TAG: Final = "aws:principaltag/"


_log = logging.getLogger("bleepstore.identities")


class Identities(Records):
    """Looks up users, groups, roles and policies, and keeps a per-process cache of credentials.

    `configured` holds the credentials from the server's configuration by access key. `fixed` holds the same credentials
    by user name, but leaves out the root user.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        key: IdentityKey,
        root: Principal,
        fixed: Mapping[str, Credential],
        configured: Mapping[str, Credential],
        openid: OpenId | None = None,
        log: IdentityLog = log_identity,
    ) -> None:
        super().__init__(metadata, key, root, fixed, configured, openid)
        self.log = log  # called for every change, including rejected ones
        self.turns = Turns()
        self._generation = -1
        self._known: SizedCache[tuple[str, str], tuple[Credential, float]] = SizedCache(CACHED_MAX_BYTES)
        self._refused: dict[str, str | None] = {}  # with the result of `why_refused`, once it was asked

    def over(self, copy: MetadataStore, log: IdentityLog) -> Identities:
        """Return the identities of a copy of the metadata."""
        return Identities(copy, self.key.over(copy), self.root, self.fixed, self.configured, self.openid, log)

    @cached_property
    def issuers(self) -> Issuers:
        """The cache of identity providers' public keys."""
        return Issuers(configured=self.openid)

    def prepare(self) -> None:
        """Decrypt the identity key now, so that the first request need not wait for it.

        Also end the logins and links of configured keys whose secrets have changed. This method runs in the background.
        A failure is logged, not raised.
        """
        event = "identity_key.not_opened"
        try:
            self.key.open()
            event = "configured_keys.not_recorded"
            if properties.KEY_EPOCHS.text(self.metadata):
                stamps.record_configured(self)
        except S3Error as error:
            _log.error(event, extra={"reason": str(error)})

    def credential(self, access_key: str, now_s: float) -> Credential | None:
        """Return the credential for a stored access key, or None if the key is unknown, disabled or expired.

        Both valid and invalid keys are cached, so repeated lookups take the same time for either, and timing does not
        reveal which keys are valid. A client that keeps sending an invalid key also causes no further metadata reads.
        """
        found = self._cached(access_key, "")
        if found is None and access_key not in self._refused:
            generation = self._generation
            found = self._read_consistently(lambda: self._read(access_key))
            self._add_to_cache(access_key, "", found, generation)
        if found is None:
            return None
        credential, until_s = found
        return credential if now_s < until_s else None

    def why_refused(self, access_key: str) -> str:
        """Return why `credential` has rejected a stored key, for the logs. Return "" if there is no such key."""
        if self._cached(access_key, "") is not None:
            return "the access key has expired"
        why = self._refused.get(access_key, "")
        if why is None:
            key, why = self.find(AccessKey, access_key), ""
            if key is not None:
                why = "the access key's user is disabled" if key.is_enabled else "the access key is disabled"
            if access_key in self._refused:
                self._refused[access_key] = why
        return why

    def _read(self, access_key: str) -> tuple[Credential, float] | None:
        key = self.find(AccessKey, access_key)
        # If a configured user has the same name as a stored user, the stored user's access keys stop working.
        if key is None or not key.is_enabled or key.user in self.fixed:
            return None
        principal, origin = self._user(key.user, access_key, key.limits), self.origin_of(key.user)
        if principal is None or origin is None:
            return None
        origin = origin._replace(
            limits=key.limits, packed_limits=sessions.packed(key), expires_ms=key.expires_ms, key_epoch=key.id
        )
        until_s = float("inf") if key.expires_ms is None else key.expires_ms / 1000
        if not (secret := self.secret_of(key)):
            _log.warning("access_key.not_decrypted", extra={"access_key": access_key, "advice": _NOT_DECRYPTED})
            return None
        principal = replace(principal, origin=origin, subject=key_subject(access_key, key.created_ms))
        return Credential(access_key, secret, principal), until_s

    def session(self, access_key: str, token: str, now_s: float) -> Credential:
        """Return the credential for a session token. Raises: InvalidToken, ExpiredToken, SessionEnded."""
        found = self._cached(access_key, token)
        if found is None:
            generation = self._generation
            secret_key, session = sessions.read(self.key, self.metadata, access_key, token)
            until_s: float = session.until_s
            is_of_key = sessions.STAMP in session.values or sessions.BOUND in session.values
            if sessions.STAMP in session.values:
                principal = of_key = self._stamped(access_key, session.values[sessions.STAMP][0], now_s)
            else:
                principal = of_key = self._read_consistently(lambda: self._of_session(session, access_key))
                if sessions.BOUND in session.values:
                    of_key = self._bound(session, now_s)
            if principal is None or of_key is None:
                raise SessionEnded(AWSAccessKeyId=access_key)
            if of_key.origin.expires_ms is not None and is_of_key:
                until_s = min(until_s, of_key.origin.expires_ms / 1000)
            found = Credential(access_key, secret_key, principal), until_s
            self._add_to_cache(access_key, token, found, generation)
        credential, until_s = found
        if now_s >= until_s:
            raise ExpiredToken
        return credential

    def _stamped(self, access_key: str, stamp: str, now_s: float) -> Principal | None:
        """Return the principal of an access key, provided that the key still has this stamp."""
        found = self.any_credential(access_key, now_s)
        return found.principal if found is not None and stamps.stamp_of(self, found) == stamp else None

    def _bound(self, session: Session, now_s: float) -> Principal | None:
        """Return the principal of the key with which a session ends, unless the session lacks a policy of that key."""
        access_key, stamp = session.values[sessions.BOUND]
        found = self._stamped(access_key, stamp, now_s)
        return found if found and all(each in session.limits for each in found.origin.packed_limits) else None

    def principal_of(self, session: Session) -> Principal | None:
        """Return the principal of a session that the server itself uses, and that has no token. Nothing is cached."""
        return self._read_consistently(lambda: self._of_session(session, ""))

    def principal_of_user(self, name: str) -> Principal | None:
        """Return a user's principal, as with an unrestricted access key. Return None if the user is disabled or unknown."""
        return self._read_consistently(lambda: self._user(name, "", ()))

    def any_credential(self, access_key: str, now_s: float, token: str | None = None) -> Credential | None:
        """Return the credential for a session token, a configured access key or a stored access key.

        Raises: InvalidToken, ExpiredToken, SessionEnded.
        """
        if token is not None:
            return self.session(access_key, token, now_s)
        return self.configured.get(access_key) or self.credential(access_key, now_s)

    def secret_of(self, key: AccessKey) -> str:
        """Return an access key's secret, or "" if it was encrypted with an identity key that has been lost."""
        try:
            return self.key.unseal(key.sealed, key.name)
        except WrongKey:
            return ""

    def _read_consistently[T](self, read: Callable[[], T]) -> T:
        """Return the result of the callback `read`, calling it again if any identity changed while it ran.

        The callback reads several records, one at a time. Without the retry, it could see a combination that never
        existed. For example, if an administrator adds a Deny and then an Allow, it could see only the Allow.
        """
        for _ in range(READS_MAX - 1):
            generation, found = self.metadata.identities_generation(), read()
            if self.metadata.identities_generation() == generation:
                return found
        return read()

    def _cached(self, access_key: str, token: str) -> tuple[Credential, float] | None:
        generation = self.metadata.identities_generation()
        if generation != self._generation:
            self._known, self._refused = SizedCache(CACHED_MAX_BYTES), {}
            self._generation = generation
        return self._known.get((access_key, token))

    def _add_to_cache(
        self, access_key: str, token: str, found: tuple[Credential, float] | None, generation: int
    ) -> None:
        """Cache the result of a credential lookup, unless an identity may have changed during the lookup.

        Changes to identities advance a counter, and the parameter `generation` is that counter's value when the lookup
        began. The result is not cached if a change was in progress at that time, or if the counter has advanced since.
        """
        if generation & 1 or generation != self._generation:
            return
        if found is None:
            if len(self._refused) >= REFUSED_MAX:
                self._refused.popitem()
            if len(access_key) <= REFUSED_MAX_CHARS:
                self._refused[access_key] = None
            return
        size_bytes = CREDENTIAL_BYTES + 4 * len(token)  # the token, and the values that are decoded from it
        if isinstance(member := found[0].principal.member, IamIdentity):
            size_bytes += SOURCE_BYTES * len(member.own_policies.all_policies())
        self._known.put((access_key, token), found, size_bytes, _shared_by(found[0].principal))

    def _user(
        self,
        name: str,
        access_key: str,
        limits: PolicyLimits,
        values: Mapping[str, tuple[str, ...]] | None = None,
    ) -> Principal | None:
        """Return the principal for a user, or None if the user does not exist or is disabled.

        `limits` are policies that further restrict the user's permissions, and `values` are additional condition keys.
        """
        restrictions = self._limits(limits)
        configured = self.root if name == ROOT else self.fixed[name].principal if name in self.fixed else None
        if configured is not None:
            caller = Principal(configured.id, name, access_key, is_root=configured.is_root, values=values)
            if not restrictions:
                return caller
            arn = f"{ARN_PREFIX}{ROOT if configured.is_root else f'user/{name}'}"
            return replace(
                caller,
                member=IamIdentity(arn, configured, IdentityPolicies(None, restrictions), name, values=values or {}),
            )
        user = self.find(User, name)
        if user is None or not user.is_enabled:
            return None
        policies = self.policies_of(user)
        if user.boundary:
            restrictions.append(self.boundary(user.boundary))
        own = {
            "aws:username": (name,),
            "aws:userid": (user.id,),
            "aws:principaltype": ("User",),
            **tag_values(user.tags),
            **(values or {}),
        }
        own_policies = IdentityPolicies(policies, restrictions)
        identity = IamIdentity(user.arn, self.root, own_policies, name, values=own, unique_id=user.id)
        return Principal(self.root.id, name, access_key, member=identity)

    def _of_session(self, session: Session, access_key: str) -> Principal | None:
        origin = self._origin(session.ties, session.limits)
        if origin is None:
            return None
        limits = (*origin.limits, *origin.role_limits)
        principal = self._session_principal(replace(session, limits=limits), origin.user, access_key)
        (key,) = session.values.get(sessions.SUBJECT, ("",))
        subject = role_subject(session.role, session.ties.role_id) if session.role else key
        return None if principal is None else replace(principal, origin=origin, subject=subject)

    def _origin(self, ties: Ties, limits: PolicyLimits) -> Origin | None:
        """Return the user and inherited restrictions (`Origin`) of an STS session, or None if the session is invalid.

        A session becomes invalid in any of these cases:

        * The session is revoked.
        * The session's user is disabled or deleted.
        * The session token refers to an access key, and that key is deleted.
        """
        origin = self.origin_of(ties.user) if ties.user else self.origin_without_user()
        if origin is None or origin.user_id != ties.user_id:
            renamed = self.find(UserSessions, ties.user_id)
            origin = self.origin_of(renamed.renamed_to) if renamed and renamed.renamed_to else None
        if origin is None or (origin.user_id, origin.revocation) != (ties.user_id, ties.revocation):
            return None
        inherited = sessions.unpacked(limits[: ties.inherited], lambda name: self.find(AccessKey, name))
        if inherited is None:
            return None
        return origin._replace(
            limits=inherited,
            packed_limits=limits[: ties.inherited],
            role_limits=limits[ties.inherited :],
            expires_ms=ties.expires_ms,
            may_call_iam=ties.may_call_iam,
        )

    def _session_principal(self, session: Session, user: str, access_key: str) -> Principal | None:
        """Return the principal for a session. `user` is the current name of the user who started the session."""
        values = {
            **session.values,
            "aws:tokenissuetime": (iso_date(session.issued_s * 1000),),
            "aws:multifactorauthpresent": ("false",),
        }
        if session.user:
            found = self._user(user, access_key, session.limits, values)
            return found if found is None or not session.name else _federated(found, session.name)
        limits = self._limits(session.limits)
        if not session.role:
            policies = PolicySet(IDENTITY_BASED, self._named(session.policies))
            identity = IamIdentity("", self.root, IdentityPolicies(policies, limits), values=values)
            return _federated(Principal(self.root.id, session.name, access_key, member=identity), session.name)
        role = self.find(Role, session.role)
        if role is None or role.id != session.ties.role_id:
            return None
        if role.boundary:
            limits.append(self.boundary(role.boundary))
        own = {
            "aws:username": None,
            "aws:userid": (f"{role.id}:{session.name}",),
            "aws:principaltype": ("AssumedRole",),
            "aws:principalarn": (role.arn,),
            **tag_values(role.tags),
            **values,
        }
        name = f"{role.name}/{session.name}"
        identity = IamIdentity(
            f"{SESSION_ARN_PREFIX}assumed-role/{name}",
            self.root,
            IdentityPolicies(self.policies_of(role), limits),
            roles=frozenset({role.name, name}),
            values=own,
            unique_id=role.id,
        )
        return Principal(self.root.id, name, access_key, member=identity)

    def _limits(self, limits: PolicyLimits) -> list[PolicySet]:
        """Load the policies that restrict a session or an access key.

        Several restrictions can apply at once, and each consists of a set of policies. The result has one list of
        policies for each restriction. A managed policy that has been deleted is left out of its list, so it allows
        nothing.
        """

        def load(text_or_name: str) -> Iterable[tuple[Source, Policy]]:
            is_text = text_or_name.startswith("{")
            return [(Source(), identity_policies.load(text_or_name))] if is_text else self._named([text_or_name])

        return [PolicySet(SESSION, (found for each in limit for found in load(each))) for limit in limits]

    def policies_of(self, holder: PolicyTarget) -> PolicySet:
        """Return the policies of a user, group or role. A user also has those of their enabled groups."""
        groups = (self.find(Group, name) for name in paced(holder.groups if isinstance(holder, User) else ()))
        holders = [holder, *(each for each in groups if each is not None and each.is_enabled)]
        return PolicySet(IDENTITY_BASED, (found for each in holders for found in self._attached_to(each)))

    def boundary(self, name: str) -> PolicySet:
        return PolicySet(BOUNDARY, self._named([name]))

    def _attached_to(self, holder: PolicyTarget) -> Iterator[tuple[Source, Policy]]:
        yield from self._named(holder.policies, holder.kind, holder.name)
        for name, text in paced(holder.inline.items()):
            yield Source(name, holder.kind, holder.name, is_inline=True), identity_policies.load(text)

    def _named(self, names: Iterable[str], holder_kind: str = "", holder: str = "") -> Iterator[tuple[Source, Policy]]:
        for found in (self.policy(name) for name in paced(names)):
            if found is not None:
                yield Source(found.name, holder_kind, holder), identity_policies.load(found.document)


def tag_values(tags: Tags) -> dict[str, tuple[str, ...]]:
    """Convert an identity's tags to the policy condition keys aws:PrincipalTag/… and their values."""
    return {f"{_TAG}{name.lower()}": (value,) for name, value in tags}


def _federated(principal: Principal, name: str) -> Principal:
    """Return a copy of `principal` that represents the federated user `name`.

    The copy has the same permissions and restrictions. When policies are evaluated, the caller's ARN and user id are
    those of the federated user.
    """
    identity = principal.member
    assert isinstance(identity, IamIdentity), "a federated user has limits"
    own = {
        **identity.values,
        "aws:username": None,
        "aws:userid": (f"{ACCOUNT_ID}:{name}",),
        "aws:principaltype": ("FederatedUser",),
    }
    arn = f"{SESSION_ARN_PREFIX}federated-user/{name}"
    return replace(principal, name=name, is_root=False, member=replace(identity, arn=arn, user="", values=own))


def _shared_by(principal: Principal) -> Shared:
    """Return what a cached principal keeps alive, and others may use too: its policies, and lists such as its groups."""
    if not isinstance(member := principal.member, IamIdentity):
        return ()
    return [
        *((each, _policy_bytes) for each in member.own_policies.all_policies()),
        *((each, _texts_bytes) for each in member.values.values() if each and len(each) > 1),
    ]


def _policy_bytes(policy: Policy) -> int:
    return PARSED_BYTES_PER_CHAR * policy.size_chars


def _texts_bytes(texts: tuple[str, ...]) -> int:
    return sum(map(getsizeof, texts), getsizeof(texts))
