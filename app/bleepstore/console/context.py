"""What every view of the console can reach: the server's parts, and the visitor who is logged in."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlsplit

import flask

from bleepstore.admin.flask_request import current_request
from bleepstore.admin.permissions import Permissions
from bleepstore.admin.server import Server
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.credentials import Credential
from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.domain.principals import ANONYMOUS, Principal
from bleepstore.s3.access.rate_limits import LoginLimit
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import S3Request


@dataclass(frozen=True, slots=True)
class Services:
    server: Server
    pipeline: Pipeline
    administration: flask.Flask
    logins: LoginLimit


@dataclass(frozen=True, slots=True)
class Visitor:
    credential: Credential
    session_id: str
    csrf_token: str
    until_s: int
    token: str | None  # the session token, if the credential is temporary
    stamp: str = ""  # of the credential, as verified for this request

    @property
    def principal(self) -> Principal:
        return self.credential.principal

    @property
    def name(self) -> str:
        """The name to display. An OpenID user's name or email is preferred to the subject, often a random id."""
        claims = {} if self.principal.member is None else self.principal.member.values
        return (claims.get("jwt:preferred_username") or claims.get("jwt:email") or (self.principal.name,))[0]


def services() -> Services:
    found: Services = flask.current_app.extensions["bleepstore"]
    return found


def config() -> Config:
    return services().server.config


def store() -> Store:
    """Return the store. Views must not read it directly: `gateway` authorises and audits their calls."""
    return services().server.store


def visitor() -> Visitor:
    found: Visitor = flask.g.visitor
    return found


def browser_request() -> S3Request:
    """Return the current request, with the client's address and protocol as trusted proxies report them."""
    return current_request(
        store(), services().server.proxies, visitor().principal if "visitor" in flask.g else ANONYMOUS
    )


def may(*actions: str) -> bool:
    """Return whether the visitor has any of these admin actions. This only decides what a page offers."""
    return any(map(Permissions(browser_request()).may, actions))


def is_root() -> bool:
    """Return whether the visitor is root, without restrictions. See `may`."""
    return Permissions(browser_request()).is_root


def might(action: str) -> bool:
    """Return whether the visitor's own policies may allow an action on anything. See `may`."""
    principal = visitor().principal
    return not isinstance(principal.member, IamIdentity) or principal.member.own_policies.might_allow(principal, action)


def may_list_jobs() -> bool:
    principal = visitor().principal
    return principal.is_root if principal.member is None else principal.member.may(principal, "s3:ListJobs", "*")


def console_origin() -> str:
    """Return the scheme, host and port at which browsers reach the console."""
    if url := config().server.console_url:
        return urlsplit(url)._replace(path="").geturl()
    return f"{'https' if browser_request().is_secure else 'http'}://{flask.request.host}"


def s3_url() -> str:
    """Return the URL at which clients reach S3, without a final slash."""
    server, host = config().server, urlsplit(console_origin()).hostname or ""
    scheme = "https" if server.tls.cert_file else "http"
    return server.public_url.rstrip("/") or f"{scheme}://{f'[{host}]' if ':' in host else host}:{server.port}"


def region() -> str:
    return config().server.signing_region
