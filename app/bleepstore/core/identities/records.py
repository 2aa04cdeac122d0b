"""Reads the records of users, groups, roles and policies, whether they are stored, configured or built in."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from heapq import merge
from operator import attrgetter
from typing import Final

from bleepstore.auth.credentials import Credential
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.core.iterate import identities_of
from bleepstore.domain.identities import (
    ALL_OPENID_ID,
    IdentityRecord,
    ManagedPolicy,
    PolicyVersion,
    Role,
    TrustBinding,
    User,
    UserSessions,
)
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.domain.names import account_id_of
from bleepstore.domain.openid import OpenId
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.bindings import ACCOUNT, ROLE
from bleepstore.domain.policy.model import Policy
from bleepstore.domain.principals import ROOT, Origin, Principal
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime import paced

PAGE: Final = 1_000


class Records:
    """Most users are stored in the metadata. The root user and those in `fixed` come from the configuration."""

    def __init__(
        self,
        metadata: MetadataStore,
        key: IdentityKey,
        root: Principal,
        fixed: Mapping[str, Credential],
        configured: Mapping[str, Credential],
        openid: OpenId | None,
    ) -> None:
        self.metadata = metadata
        self.key = key
        self.configured = configured
        self.root = root
        self.fixed = fixed
        self.openid = openid

    def find[R: IdentityRecord](self, of: type[R], name: str) -> R | None:
        """Return the stored identity record of type `of` (such as `User` or `Role`) with this name, or None."""
        text = self.metadata.identity(of.kind, name)
        return None if text is None else of.load(text)

    def need[R: IdentityRecord](self, of: type[R], name: str) -> R:
        """Return the stored identity record of type `of` (such as `User`) with this name. Raises: NoSuchEntity."""
        found = self.find(of, name)
        if found is None:
            raise NoSuchEntity(f"The {of.kind} with name {name} cannot be found.")
        return found

    def all[R: IdentityRecord](self, of: type[R], after: str = "", containing: str = "") -> Iterator[R]:
        """Yield the stored records of one kind in name order, starting after the name `after`.

        The parameter `containing` is a quick filter: a record whose stored text lacks that substring is skipped without
        being parsed.
        """
        for _, text in paced(identities_of(self.metadata, of.kind, PAGE, after)):
            if containing in text:
                yield of.load(text)

    def policy(self, name: str) -> ManagedPolicy | None:
        """Return the stored managed policy with this name, falling back to the built-in policy, or None."""
        return self.find(ManagedPolicy, name) or BUILT_IN.get(name)

    def built_in_policies(self, after: str = "") -> Iterator[ManagedPolicy]:
        """Yield the built-in policies in name order, omitting any for which a stored policy has the same name."""
        return (BUILT_IN[name] for name in sorted(BUILT_IN) if name > after and self.find(ManagedPolicy, name) is None)

    def root_user(self) -> User:
        """Return the root user, with the access key from the configuration and any further keys in the metadata."""
        stored = self.find(User, ROOT)
        keys = (self.root.access_key, *(stored.keys if stored else ()))
        return User(name=ROOT, id=self.root.id, keys=keys, is_fixed=True)

    def users(self, after: str = "") -> Iterator[User]:
        """Yield all users except root in name order, both from the server's configuration and from the metadata."""
        fixed = (self.user(name) for name in sorted(self.fixed) if name > after and name != ROOT)
        stored = (user for user in self.all(User, after) if user.name != ROOT and user.name not in self.fixed)
        return merge((user for user in fixed if user is not None), stored, key=attrgetter("name"))

    def user(self, name: str) -> User | None:
        """Return the user with this name from the server's configuration or from the metadata, or None."""
        fixed = self.fixed.get(name)
        if fixed is not None:
            return User(name=name, id=fixed.principal.id, keys=(fixed.access_key,), is_fixed=True)
        return self.find(User, name)

    def origin_of(self, name: str) -> Origin | None:
        """Return the `Origin` to attach to credentials that are created on behalf of the user `name`.

        An `Origin` records which user the credentials came from, and which restrictions they inherit. The returned
        `Origin` has no restrictions. Return None if the user does not exist or is disabled.
        """
        user = self.root_user() if name == ROOT else self.user(name)
        if user is None or not user.is_enabled:
            return None
        sessions_of = self.find(UserSessions, user.id)
        return Origin(name, user.id, "" if sessions_of is None else sessions_of.revocation)

    def origin_without_user(self) -> Origin:
        """Return the `Origin` of the sessions of identity providers' users, which are all revoked together."""
        sessions_of = self.find(UserSessions, ALL_OPENID_ID)
        return Origin(revocation="" if sessions_of is None else sessions_of.revocation)

    def is_known(self, name: str) -> bool:
        """Return whether a principal exists. `name` is as for `id_of`, or "provider/NAME"."""
        kind, slash, rest = name.partition("/")
        if slash and kind == "provider":
            is_configured = self.openid is not None and rest == self.openid.name
            return is_configured or self.metadata.identity(kind, rest) is not None
        return self.id_of(name) is not None

    def id_of(self, name: str) -> str | None:
        """Return the unique id of the user, role or tenant that has a name of `Policy.names`, or None."""
        if name.startswith(ACCOUNT):
            for user, each in self.fixed.items():
                account = ACCOUNT + account_id_of(each.principal.id)
                if name in (account, f"{account}/{user}"):
                    return each.principal.id
            return None
        if name == ROOT:
            return self.root.id
        found = self.find(Role, name.removeprefix(ROLE)) if name.startswith(ROLE) else self.user(name)
        return None if found is None else found.id

    def trust_of(self, role: Role) -> Policy:
        """Return a role's trust policy, bound to its ids."""
        stored = self.find(TrustBinding, role.id)
        # The ids may already be those of a newer text, and an older one would then match by name alone.
        role = self.find(Role, role.name) or role
        return identity_policies.load_trust(role.trust, stored.ids if stored else None)


BUILT_IN: Final = {
    name: ManagedPolicy(
        name=name, id=f"ANPA{name.upper():A<17}", description=description, versions=(PolicyVersion(1, 0, text),),
        is_builtin=True,
    )
    for name, description, text in identity_policies.built_in()
}  # fmt: skip
