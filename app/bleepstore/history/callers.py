"""What a job keeps of the request that started it, in order to act with that caller's present rights."""

from __future__ import annotations

from typing import Final, NamedTuple, NoReturn

from bleepstore.auth.signer_cache import TOKEN
from bleepstore.core.store import Store
from bleepstore.domain.errors import AccessDenied, InternalError
from bleepstore.domain.principals import Principal
from bleepstore.s3.request import Headers, Query, S3Request, Target
from bleepstore.s3.routing.rule import Level, Needs, Rule

USER_AGENT_MAX_CHARS: Final = 512


class Caller(NamedTuple):
    name: str = ""
    id: str = ""  # `Principal.caller_id`
    access_key: str = ""  # empty for the admin token
    token: str | None = None  # it is useless without its secret key, and is erased when the job ends
    epoch: tuple[str, ...] = ()
    verified_s: int = 0
    address: str = ""
    user_agent: str = ""
    is_secure: bool = False
    is_checked: bool = True  # false if the server has no authentication

    @classmethod
    def of(cls, request: S3Request, now_s: int) -> Caller:
        principal = request.principal
        in_query = (request.query.get(name) for name in request.query if name.lower() == TOKEN)
        return cls(
            principal.name,
            principal.caller_id,
            principal.access_key,
            request.headers.get(TOKEN) or next(in_query, None),
            _epoch(principal),
            now_s,
            request.remote_address,
            request.user_agent[:USER_AGENT_MAX_CHARS],
            request.is_secure,
            request.enforces_access,
        )

    def request(self, store: Store, request_id: str) -> S3Request:
        """Return a PutObject without a target. Raises: AccessDenied or a token error if the credentials are revoked."""
        headers = Headers([("authorization", "AWS4-HMAC-SHA256"), ("user-agent", self.user_agent)])
        return S3Request(
            "PUT", Target("", "", None, None), Query(()), headers, _unused, self._principal(store), request_id, _PUT,
            store, self.address, self.is_secure, is_signed=True, enforces_access=self.is_checked,
        )  # fmt: skip

    def _principal(self, store: Store) -> Principal:
        if not (self.is_checked and self.access_key):
            return Principal(self.id, self.name, is_root=True)
        # Like a long download, a job may outlast the expiry of its credentials.
        found = store.identities().any_credential(self.access_key, self.verified_s, self.token)
        if found is None or _epoch(found.principal) != self.epoch:
            raise AccessDenied(f"The credentials with which {self.name} started the job have been revoked.")
        return found.principal


def _epoch(principal: Principal) -> tuple[str, ...]:
    return principal.id, principal.origin.key_epoch, principal.origin.revocation


def _unused(*_: object) -> NoReturn:
    raise InternalError("A job's request is only authorised, so it has no body or view.")


_PUT: Final = Rule("PutObject", "PUT", Level.OBJECT, "s3:PutObject", _unused, needs=Needs.BUCKET)
