"""Records who started a job, so that each batch is authorised with that caller's current permissions."""

from __future__ import annotations

from typing import Final, NamedTuple, NoReturn

from bleepstore.auth.authz import admin_actions
from bleepstore.auth.authz.fingerprints import fingerprint
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.core.identities.stamps import stamp_of
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import AccessDenied, InternalError
from bleepstore.domain.principals import Principal
from bleepstore.s3.access import policy_context
from bleepstore.s3.access.long_requests import session_token
from bleepstore.s3.request import Headers, Query, S3Request, Target
from bleepstore.s3.routing.rule import Level, Rule

USER_AGENT_MAX_CHARS: Final = 512
STAMP_CHARS: Final = 4  # enough to notice a new secret, but too few to confirm a guess of it


class Caller(NamedTuple):
    name: str = ""
    id: str = ""  # `Principal.caller_id`
    access_key: str = ""  # empty for the admin token
    token: str | None = None  # it is useless without its secret key, and is erased when the job ends
    epoch: tuple[str, ...] = ()  # changes if the credentials are revoked or replaced; also erased when the job ends
    verified_s: int = 0
    address: str = ""
    user_agent: str = ""
    is_secure: bool = False
    is_checked: bool = True  # false if the server has no authentication
    action: str = ""  # the admin action that the job needs
    fingerprint: str = ""  # the same for all of the caller's credentials that have the same rights

    @classmethod
    def of(cls, request: S3Request, now_s: int, action: str) -> Caller:
        principal = request.principal
        return cls(
            name=principal.name, id=principal.caller_id, access_key=principal.access_key, token=session_token(request),
            epoch=_epoch(request.store, principal), verified_s=now_s, address=request.remote_address,
            user_agent=request.user_agent[:USER_AGENT_MAX_CHARS], is_secure=request.is_secure,
            is_checked=request.enforces_access, action=action, fingerprint=fingerprint(principal),
        )  # fmt: skip

    def request(self, store: Store, request_id: str) -> S3Request:
        """Return a PutObject request with which to check this caller's permissions.

        Raises: AccessDenied or a token error if the credentials or the admin permission have been revoked.
        """
        headers = Headers([("authorization", "AWS4-HMAC-SHA256"), ("user-agent", self.user_agent)])
        request = S3Request(
            method="PUT", target=Target("", "", None, None), query=Query(()), headers=headers, make_payload=_unused,
            principal=self._principal(store), request_id=request_id, rule=_PUT, store=store,
            remote_address=self.address, is_secure=self.is_secure, is_signed=True, enforces_access=self.is_checked,
        )  # fmt: skip
        member = request.principal.member
        is_allowed = not isinstance(member, IamIdentity) or admin_actions.allow(
            member.own_policies, self.action, lambda name: policy_context.value(request, name, None)
        )
        if not is_allowed:
            raise AccessDenied(f"{self.name} is no longer allowed to do {self.action}.")
        return request

    def _principal(self, store: Store) -> Principal:
        if not (self.is_checked and self.access_key):
            return Principal(self.id, self.name, is_root=True)
        # Like a long download, a job may outlast the expiry of its credentials.
        found = store.identities().any_credential(self.access_key, self.verified_s, self.token)
        if found is None or _epoch(store, found.principal) != self.epoch:
            raise AccessDenied(f"The credentials with which {self.name} started the job have been revoked.")
        return found.principal


def _epoch(store: Store, principal: Principal) -> tuple[str, ...]:
    # A key from the settings has no epoch, so a digest of its secret stands in for one.
    configured = store.identities().configured.get(principal.access_key)
    stamp = "" if configured is None else stamp_of(store.identities(), configured)[:STAMP_CHARS]
    return principal.id, principal.origin.key_epoch, principal.origin.revocation, stamp


def _unused(*_: object) -> NoReturn:
    raise InternalError("A job's request is only authorised, so it has no body or view.")


_PUT: Final = Rule(
    operation="PutObject", method="PUT", level=Level.OBJECT, action="s3:PutObject", effect=Effect.WRITE, view=_unused
)
