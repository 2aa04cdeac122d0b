"""A bucket's policy, and the statements in it that make objects public."""

from __future__ import annotations

import json
from functools import cache, partial
from typing import Any, Final, NamedTuple

import flask

from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.console import forms, gateway
from bleepstore.console.access import anonymous, policy_checks
from bleepstore.console.access.anonymous import DOWNLOAD, DOWNLOAD_VERSION, LISTINGS, Anonymous, Exposure
from bleepstore.console.access.presets import VERSION, literal
from bleepstore.console.buckets import public_folders
from bleepstore.console.buckets.public_folders import WHOLE_BUCKET, Folder
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.pacing import giving_way
from bleepstore.console.pages import done, render
from bleepstore.domain.names import as_folder
from bleepstore.domain.policy import parser
from bleepstore.runtime import paced
from bleepstore.s3.views.buckets.policy import KEEP_PRINCIPALS

bp = flask.Blueprint("public", __name__)

NAMED_MAX: Final = 3  # folders in a message

_ANYONE: Final = {"Effect": "Allow", "Principal": {"AWS": ["*"]}}
_VERBS: Final = {
    DOWNLOAD: "download",
    DOWNLOAD_VERSION: "download old versions",
    "s3:ListBucket": "list the names",
    "s3:PutObject": "upload",
    "s3:DeleteObject": "delete",
}


class BucketPolicy(NamedTuple):
    text: str  # empty if the bucket has no policy
    document: dict[str, Any]
    statements: list[Any]
    public: list[int]  # the positions of the statements that allow something to everyone

    @property
    def folders(self) -> list[Folder]:
        return public_folders.folders_in(self.statements[at] for at in self.public)

    def without(self, pattern: str, *, only_listing: bool = False) -> list[Any]:
        """Return the statements, without the public rights in one folder."""
        changed = (
            public_folders.without(each, pattern, only_listing=only_listing) if at in self.public else each
            for at, each in enumerate(self.statements)
        )
        return [each for each in changed if each is not None]


class Row(NamedTuple):
    folder: Folder
    is_folder: bool  # and not some other pattern of keys
    rights: list[str]  # only those that have an effect
    parent: Folder | None  # another row that includes this one


@bp.get("/settings/access")
def page(bucket: str) -> str:
    policy, clients = attempt(_read, bucket), anonymous.in_bucket(bucket)
    rows = [] if isinstance(policy, Failure) else _rows(policy, clients)
    return render("buckets/access", bucket=bucket, policy=policy, rows=rows, anonymous=clients)


@bp.post("/settings/public")
def switch(bucket: str) -> flask.Response:
    """Make all objects public, or remove the public statements for one folder, or all of them."""
    policy = _unchanged(bucket)
    if forms.text("on"):
        if publish(bucket, "", is_listed=False).below("") is Exposure.ALL:
            return done("Everyone can now download this bucket's objects.")
        return done("The bucket is now partly public: a Deny in its policy still applies.", is_warning=True)
    folder = Folder(forms.exact("folder") or WHOLE_BUCKET, [])
    if forms.exact("folder") and any(each.pattern != folder.pattern for each in policy.folders):
        _write(bucket, policy, policy.without(folder.pattern))
    else:
        _write(bucket, policy, [each for at, each in enumerate(policy.statements) if at not in policy.public])
    if rest := _what_stays_public(bucket, folder.prefix):
        return done(f"Changed the policy, but {rest}", is_warning=True)
    return done("Removed the public access.")


@bp.post("/settings/policy")
def set_policy(bucket: str) -> flask.Response:
    with policy_checks.checked(forms.text("policy"), _unchanged(bucket).document):
        _store(bucket, forms.text("policy"))
    return done("Saved the policy.")


def publish(bucket: str, prefix: str, *, is_listed: bool) -> Anonymous:
    """Let everyone download the objects below a prefix, and return the resulting rights. Other folders keep theirs.

    Raises: Failure if that would have no effect. The grant is then not stored, or it could take effect unnoticed later.
    """
    policy, pattern = _read(bucket), f"{literal(prefix)}*"
    if literal(prefix) != prefix and policy.document.get("Version") != VERSION:
        raise Failure(f"A folder with *, ? or $ in its name needs a bucket policy of the version {VERSION}.")
    added = [{**_ANYONE, "Action": [DOWNLOAD], "Resource": [f"{S3_ARN}{bucket}/{pattern}"]}]
    if is_listed:
        added.append(_listing(bucket, pattern))
    kept = policy.statements if is_listed else policy.without(pattern, only_listing=True)
    statements = [*kept, *(each for each in added if each not in kept)]
    result = anonymous.in_bucket(bucket).with_policy(_text(policy, statements))
    if not result.below(prefix):
        cause = result.obstacle or "a Deny in the bucket's policy"
        raise Failure(f"Nothing was made public, because {cause} keeps out clients without a key.", 409)
    _write(bucket, policy, statements)
    return result


def _rows(policy: BucketPolicy, clients: Anonymous) -> list[Row]:
    rows: list[Row] = []
    parents: dict[str, Folder] = {}
    for prefix, folder in giving_way(sorted((each.prefix, each) for each in policy.folders)):
        is_allowed = cache(partial(clients.may, prefix=prefix))
        rights = [
            _VERBS.get(each.name, each.name) + " (with conditions)" * each.is_conditional
            for each in paced(folder.grants)
            if any(map(is_allowed, paced(each.actions)))
        ]
        is_prefix = folder.pattern == f"{literal(prefix)}*"
        parent = next((each for start, each in parents.items() if prefix.startswith(start)), None)
        rows.append(Row(folder, is_prefix and prefix == as_folder(prefix), list(dict.fromkeys(rights)), parent))
        if is_prefix and rights:
            parents[prefix] = folder
    return rows


def _what_stays_public(bucket: str, prefix: str) -> str:
    """Return the end of a sentence that says what anonymous clients can do below a prefix, or "" for nothing."""
    clients, place = anonymous.in_bucket(bucket), f"{bucket}/{prefix}"
    if clients.needs_no_key:
        return "this server checks no keys, so everything stays public."
    verbs = [
        verb
        for action, verb in _VERBS.items()
        if (clients.lists(prefix) if action in LISTINGS else clients.may(action, prefix))
    ]
    others = [
        f"{bucket}/{row.folder.pattern}"
        for row in _rows(_read(bucket), clients)
        if row.rights and (prefix.startswith(row.folder.prefix) or row.folder.prefix.startswith(prefix))
    ]
    if clients.bucket_acl is Exposure.ALL:
        others.insert(0, "the bucket's ACL")
    if verbs:
        cause = ", ".join(others[:NAMED_MAX]) or "a statement with conditions"
        return f"clients without a key can still {' and '.join(verbs)} in {place}, through {cause}."
    if others:
        return f"{others[0]} is still public."
    key = anonymous.first_public_acl(clients, bucket, prefix)
    if key is None:
        return "any object with a public ACL of its own stays public. Not all objects could be checked."
    return key and f"objects with a public ACL of their own stay public, such as {key}."


def _listing(bucket: str, pattern: str) -> dict[str, Any]:
    below = {} if pattern == "*" else {"Condition": {"StringLike": {"s3:prefix": [pattern]}}}
    return {**_ANYONE, "Action": ["s3:ListBucket"], "Resource": [f"{S3_ARN}{bucket}"], **below}


def _read(bucket: str) -> BucketPolicy:
    try:
        text = gateway.s3("GET", gateway.target(bucket, None, {"policy": ""})).content.decode()
    except Failure as failure:
        if failure.code != "NoSuchBucketPolicy":
            raise
        return BucketPolicy("", {"Version": VERSION}, [], [])
    document = json.loads(text)
    statements = document["Statement"] if isinstance(document["Statement"], list) else [document["Statement"]]
    return BucketPolicy(
        text, document, statements, [at for at, each in enumerate(parser.load(text).statements) if each.is_public]
    )


def _unchanged(bucket: str) -> BucketPolicy:
    policy = _read(bucket)
    forms.require_unchanged(policy.text)
    return policy


def _text(policy: BucketPolicy, statements: list[Any]) -> str:
    return json.dumps({**policy.document, "Statement": statements}, ensure_ascii=False) if statements else ""


def _write(bucket: str, policy: BucketPolicy, statements: list[Any]) -> None:
    if statements != policy.statements:
        # Otherwise the statements for a former user would pass to a new user with that name.
        _store(bucket, _text(policy, statements), {KEEP_PRINCIPALS: "true"})


def _store(bucket: str, text: str, headers: gateway.Fields | None = None) -> None:
    gateway.s3("PUT" if text else "DELETE", gateway.target(bucket, None, {"policy": ""}), text.encode(), headers)
