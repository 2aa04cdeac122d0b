"""A client that calls every API of a server as one identity: S3, IAM, STS and both admin APIs."""

from __future__ import annotations

import html
import json
import re
import secrets
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import urlencode

from bleepstore.auth import minio_messages as minio_sealing
from tests.support.signing import Draft, Keys, sign
from tests.system.server.wire import Answer, ask

IAM_ARN, BUILT_IN = "arn:aws:iam::000000000000:", "arn:aws:iam::aws:policy/"

Statement = dict[str, Any]


def allow(action: str | list[str], resource: str = "*", **more: Any) -> Statement:
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


def deny(action: str | list[str], resource: str = "*", **more: Any) -> Statement:
    return allow(action, resource, **more) | {"Effect": "Deny"}


def document(*statements: Statement) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": list(statements)}


def text(*statements: Statement) -> str:
    return json.dumps(document(*statements))


def new_name() -> str:
    return f"n{secrets.token_hex(6)}"


def done(answer: Answer) -> Answer:
    assert answer.status < 300, answer.body
    return answer


def element(answer: Answer, name: str) -> str:
    found = re.search(f"<{name}>([^<]*)<", done(answer).body.decode())
    return html.unescape(found[1]) if found else ""


@dataclass(frozen=True)
class Caller:
    """An identity that sends requests. `name` is the user's name, and `headers` are added to every request."""

    port: int
    admin_port: int
    name: str
    keys: Keys = field(repr=False)
    headers: tuple[tuple[str, str], ...] = ()

    def s3(self, method: str, target: str, body: bytes = b"") -> Answer:
        return self._ask(self.port, Draft(method, target, body=body))

    def iam(self, action: str, service: str = "iam", **parameters: str) -> Answer:
        form = [("content-type", "application/x-www-form-urlencoded")]
        body = urlencode({"Action": action, **parameters}).encode()
        return self._ask(self.port, Draft("POST", "/", form, body, service=service))

    def sts(self, action: str, **parameters: str) -> Answer:
        return self.iam(action, "sts", **parameters)

    def admin(self, method: str, path: str, fields: object = None) -> Answer:
        body = b"" if fields is None else json.dumps(fields).encode()
        return self._ask(self.admin_port, Draft(method, f"/admin/{path}", body=body))

    def minio(self, method: str, path: str, fields: object = None, *, is_sealed: bool = False) -> Answer:
        body = b"" if fields is None else json.dumps(fields).encode()
        body = minio_sealing.seal(body, self.keys.secret_key) if is_sealed else body
        return self._ask(self.port, Draft(method, f"/minio/admin/v3/{path}", body=body, region=""))

    def user(self, *statements: Statement, name: str = "", **parameters: str) -> Caller:
        """Create a user with an access key and this inline policy."""
        name = name or new_name()
        done(self.iam("CreateUser", UserName=name, **parameters))
        if statements:
            done(self.iam("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=text(*statements)))
        return replace(self.with_credentials(self.iam("CreateAccessKey", UserName=name)), name=name)

    def key(self, user: str, *statements: Statement, **fields: Any) -> Caller:
        """Create an access key whose permissions are limited by these statements."""
        policy = document(*statements) if statements else None
        made = done(self.admin("POST", "credentials", {"user": user, "policy": policy, **fields})).json
        return replace(self, name=user, keys=Keys(made["access_key"], made["secret_key"]), headers=())

    def role(self, *statements: Statement, trusts: object = "*", name: str = "") -> str:
        """Create a role with this inline policy, and return its ARN."""
        name = name or new_name()
        trust = text({"Effect": "Allow", "Principal": {"AWS": trusts}, "Action": "sts:AssumeRole"})
        arn = element(self.iam("CreateRole", RoleName=name, AssumeRolePolicyDocument=trust), "Arn")
        if statements:
            done(self.iam("PutRolePolicy", RoleName=name, PolicyName="own", PolicyDocument=text(*statements)))
        return arn

    def session(self, action: str, **parameters: str) -> Caller:
        return self.with_credentials(self.sts(action, **parameters))

    def assume(self, role: str, **parameters: str) -> Caller:
        return self.session("AssumeRole", RoleArn=role, RoleSessionName="job", **parameters)

    def with_credentials(self, answer: Answer) -> Caller:
        """Return a caller that signs with the credentials from an IAM or STS response."""
        keys, token = (
            Keys(element(answer, "AccessKeyId"), element(answer, "SecretAccessKey")),
            element(answer, "SessionToken"),
        )
        return replace(self, keys=keys, headers=(("x-amz-security-token", token),) if token else ())

    @property
    def is_valid(self) -> bool:
        return self.sts("GetCallerIdentity").status == 200

    def _ask(self, port: int, draft: Draft) -> Answer:
        draft.headers += self.headers
        return ask(port, sign(draft, self.keys).wire(), draft.method)
