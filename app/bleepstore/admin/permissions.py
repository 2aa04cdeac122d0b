"""Authorises requests to BleepStore's admin API and to the MinIO-compatible admin API. See specs/identities.md.

Every operation requires permission for an `admin:` action. An operation on identities (such as users, groups or access
keys) has a second check: it is rejected if a policy explicitly denies the equivalent `iam:` actions. Each view makes
this second check before it reads or changes anything.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final, NoReturn

from bleepstore.auth.authz import reasons
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.core.identities.condition_keys import POLICY_KEY, arn_of_policy, keys_of
from bleepstore.core.identities.directory import Identities
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import ARN_PREFIX, Actor, Group, IdentityRecord, ManagedPolicy, PolicyTarget, User
from bleepstore.domain.identity_errors import SessionMayNotCallIam
from bleepstore.domain.names import shown
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.principals import ROOT
from bleepstore.s3.access import policy_context
from bleepstore.s3.request import S3Request

# A caller needs one of these actions to attach or detach policies. The first is the older name.
ATTACHES: Final = ("admin:AttachUserOrGroupPolicy", "admin:UpdatePolicyAssociation")


@dataclass(frozen=True, slots=True)
class Permissions:
    """Checks the permissions of the caller of an admin API request.

    Methods such as `may()` only return a boolean. Methods such as `require()` return nothing and enforce the
    permission: if the caller lacks it, they log the denial and raise AccessDenied.
    """

    request: S3Request

    @property
    def by(self) -> Actor:
        return Actor.of(self.request.principal, self.request.remote_address, self.request.request_id)

    @property
    def is_root(self) -> bool:
        """Whether the caller has unrestricted access.

        This is true for the root user, unless the credentials in use are restricted. It is true for every caller if
        access control is disabled.
        """
        return not self.request.enforces_access or self.request.principal.is_unrestricted_root

    def may(self, action: str) -> bool:
        return policy_context.may_administer(self.request, action)

    def require(self, *actions: str) -> None:
        """Check that the caller may perform at least one of these admin actions."""
        if not any(map(self.may, actions)):
            message = f"{self.request.principal.name} is not allowed to do {' or '.join(actions)}."
            reason = reasons.of_other(self.request.principal, actions[0], "*", partial(self._value, {}))
            self._deny(reasons.error_for(message, reason, "*"))

    def protect_root(self, user: str) -> None:
        """Raise AccessDenied if `user` is the root user and the caller is not.

        The root user's credentials grant full access, so nobody else may manage them.
        """
        if user == ROOT and not self.is_root:
            self._deny(AccessDenied("Only the root user can change the access keys and sessions of the root user."))

    def as_iam(
        self, action: str, of: type[IdentityRecord], name: str = "", *, path: str = "/", policy: str = ""
    ) -> None:
        """Check that no policy denies the caller an IAM action, such as "CreateUser", on an identity.

        The parameter `of` is the kind of identity, and `name` is its name.

        * For an action that lists identities, leave `name` empty.
        * For an identity that does not exist yet, pass its IAM path as `path`.
        * For an action that attaches or detaches a policy, pass the policy's name as `policy`.
        """
        caller = self.request.principal
        if not caller.origin.may_call_iam:
            self._deny(SessionMayNotCallIam())
        if self.is_denied(action, of, name, path=path, policy=policy):
            what = f"the {of.kind} {shown(name)}" if name else f"every {of.kind}"
            arn, values = self._about(of, name, path, policy)
            reason = reasons.of_other(caller, f"iam:{action}", arn, values)
            self._deny(reasons.error_for(f"A policy denies {caller.name} iam:{action} on {what}.", reason, arn))

    def is_denied(self, action: str, of: type[IdentityRecord], name: str, *, path: str = "/", policy: str = "") -> bool:
        """Return whether a policy explicitly denies the caller an IAM action on the identity `name` of type `of`.

        Listings use this to omit the identities that the caller may not see.

        The parameters `path` and `policy` have the same meaning as in `as_iam()`.
        """
        caller = self.request.principal
        if self.is_root or not isinstance(caller.member, IamIdentity):
            return False
        return caller.member.own_policies.deny(caller, f"iam:{action}", *self._about(of, name, path, policy))

    def _about(self, of: type[IdentityRecord], name: str, path: str, policy: str) -> tuple[str, Values]:
        """Return the ARN of an identity, and the values of the condition keys for an action on it."""
        found = find_identity(self._identities, of, name) if name else None
        arn = f"{ARN_PREFIX}{of.kind}{path}{name}" if found is None else found.arn
        keys = keys_of(self._identities, found)
        if policy:
            keys[POLICY_KEY] = (arn_of_policy(self._identities, policy),)
        return arn, partial(self._value, keys)

    # -- Operations that correspond to several IAM actions ---------------------------------------------------------

    def change_policies(
        self,
        of: type[PolicyTarget],
        name: str,
        *,
        added: Iterable[str] = (),
        removed: Iterable[str] = (),
        path: str = "/",
    ) -> None:
        for verb, policies in (("Attach", added), ("Detach", removed)):
            for policy in policies:
                self.as_iam(f"{verb}{of.kind.title()}Policy", of, name, path=path, policy=policy)

    def switch_user(self, name: str) -> None:
        """Check that no policy denies the caller the IAM actions that correspond to enabling or disabling a user.

        The change also enables or disables all the user's access keys, so UpdateAccessKey is checked as well as
        UpdateUser.
        """
        self.as_iam("UpdateUser", User, name)
        self.as_iam("UpdateAccessKey", User, name)

    def switch_group(self, name: str, *, is_enabled: bool) -> None:
        """Check that no policy denies the caller the IAM actions that correspond to enabling or disabling a group.

        Enabling a group has the same effect as adding its members, and disabling it has the same effect as removing
        them. The check therefore covers AddUserToGroup or RemoveUserFromGroup, in addition to UpdateGroup.
        """
        self.as_iam("UpdateGroup", Group, name)
        self.as_iam("AddUserToGroup" if is_enabled else "RemoveUserFromGroup", Group, name)

    def put_account(self, name: str, *, is_enabled: bool) -> None:
        """Check that no policy denies the caller the IAM actions that correspond to MinIO's add-user operation.

        The operation creates the user `name` with an access key or, if the user exists, replaces the key's secret.
        CreateAccessKey is therefore always checked, along with the actions for creating or updating the user.
        """
        user = self._identities.find(User, name)
        if user is None:
            self.as_iam("CreateUser", User, name)
        elif user.is_enabled != is_enabled:
            self.switch_user(name)
        elif name in user.keys:
            self.as_iam("UpdateAccessKey", User, name)
        self.as_iam("CreateAccessKey", User, name)

    def delete(self, of: type[User | Group], name: str) -> None:
        """Check that no policy denies the caller the IAM actions that correspond to deleting a user or group.

        The deletion also removes the identity's policies, access keys and group memberships. In IAM these are separate
        actions, so each of them is checked too.
        """
        self.as_iam(f"Delete{of.kind.title()}", of, name)
        found = self._identities.find(of, name)
        if found is None:
            return
        self.change_policies(of, name, removed=found.policies)
        if found.inline:
            self.as_iam(f"Delete{of.kind.title()}Policy", of, name)
        if isinstance(found, User):
            if found.keys:
                self.as_iam("DeleteAccessKey", User, name)
            for group in found.groups:
                self.as_iam("RemoveUserFromGroup", Group, group)

    def put_policy(self, name: str) -> None:
        is_new = self._identities.find(ManagedPolicy, name) is None
        for action in ("CreatePolicy",) if is_new else ("CreatePolicyVersion", "SetDefaultPolicyVersion"):
            self.as_iam(action, ManagedPolicy, name)

    def read_policy(self, name: str) -> None:
        self.as_iam("GetPolicy", ManagedPolicy, name)
        self.as_iam("GetPolicyVersion", ManagedPolicy, name)

    def update_key(self, user: str, *, gives_access: bool) -> None:
        """Check that the caller may update an access key of `user`.

        Pass `gives_access=True` if the update sets the key's secret, policy or expiry. Such an update is checked as
        CreateAccessKey as well as UpdateAccessKey, because in IAM, UpdateAccessKey can only enable or disable a key.
        """
        self.as_iam("UpdateAccessKey", User, user)
        if gives_access:
            self.as_iam("CreateAccessKey", User, user)

    # -- Helpers -----------------------------------------------------------------------------------------------------

    @property
    def _identities(self) -> Identities:
        return self.request.store.identities()

    def _value(self, keys: Mapping[str, tuple[str, ...]], name: str) -> tuple[str, ...] | None:
        return keys.get(name.lower()) or policy_context.value(self.request, name, None)

    def _deny(self, error: AccessDenied) -> NoReturn:
        self._identities.log(self.by, self.request.operation, "", error.code)
        raise error


def find_identity(identities: Identities, of: type[IdentityRecord], name: str) -> IdentityRecord | None:
    """Return an identity, whether it is stored, configured or built in."""
    if of is User:
        return identities.root_user() if name == ROOT else identities.user(name)
    return identities.policy(name) if of is ManagedPolicy else identities.find(of, name)
