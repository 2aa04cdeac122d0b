"""The commands for buckets: `mb`, `rb`, `version`, `anonymous set` and `policy`."""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from typing import Final

from bleepstore.domain.xml_text import element
from bleepstore.minio.mc import aliases
from bleepstore.minio.mc.call import OK, Call, Failed, Unsupported, warn
from bleepstore.minio.mc.remote import Target, resolve
from bleepstore.s3_client.errors import Rejected

_NAMESPACE: Final = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
_POLICY: Final = (("policy", ""),)
_ACCESS: Final = {"none": None, "private": None, "download": "download", "upload": "upload", "public": "public"}
_DATA_VARIABLES: Final = ("BLEEPSTORE_DATA_DIR", "MINIO_DATA_DIR", "MINIO_VOLUMES")
_DATA_ENTRIES: Final = (".bleepstore", ".minio.sys", "metadata.db")


def make(call: Call) -> int:
    return call.for_each([resolve(call, _with_alias(call, each)) for each in call.words], partial(_make, call))


def remove(call: Call) -> int:
    targets = [resolve(call, each) for each in call.words]
    if any(each.key for each in targets):
        raise Unsupported("this mc's `rb` removes only whole buckets. For a prefix, use: mc rm -r --force")
    return call.for_each(targets, partial(_remove, call))


def set_versioning(status: str, call: Call) -> int:
    target = resolve(call, call.words[0])
    _set_versioning(target, status)
    call.say(f"{target} versioning is {status.lower()}", url=target.name)
    return OK


def set_anonymous(call: Call) -> int:
    from bleepstore.core.buckets.policy import with_canned  # imported here to keep health checks fast

    access, target = call.words[0], resolve(call, call.words[1])
    if access not in _ACCESS:
        raise Failed(f"the permission must be one of {', '.join(_ACCESS)}, not `{access}`")
    try:
        before = target.send("GET", query=_POLICY).body.decode()
    except Rejected as error:
        if error.remote_code != "NoSuchBucketPolicy":
            raise
        before = None
    if after := with_canned(before, _ACCESS[access], target.client.bucket, target.key):
        target.send("PUT", query=_POLICY, body=after.encode())
    elif before:
        target.send("DELETE", query=_POLICY)
    call.say(f"Access permission for `{target}` is set to `{access}`", bucket=target.name, permission=access)
    return OK


def ignore_policy(_: Call) -> int:
    """The real client ignores this command too. Obeying it would open buckets that are private with MinIO."""
    warn("warning: `mc policy` changes nothing, as in MinIO's own client. Use: mc anonymous set")
    return OK


def _with_alias(call: Call, name: str) -> str:
    """Translate a folder directly in the data directory, which MinIO would serve as a bucket, to ALIAS/BUCKET."""
    known = aliases.names(call)
    if name.partition("/")[0] in known:
        return name
    parent, bucket = os.path.split(os.path.abspath(name))
    given = {os.path.realpath(path) for path in map(os.environ.get, _DATA_VARIABLES) if path}
    is_data = os.path.realpath(parent) in given or any(os.path.exists(f"{parent}/{each}") for each in _DATA_ENTRIES)
    if not is_data:
        return name
    if len(known) != 1:
        raise Unsupported(
            f"`{name}` is a folder in the data directory. It becomes a bucket only if there is exactly one alias, but "
            f"there are {len(known)}. Write ALIAS/{bucket}, or create the folder with mkdir before the server starts"
        )
    return f"{known.pop()}/{bucket}"


def _make(call: Call, target: Target) -> None:
    if not target.key and not call.has("ignore-existing"):
        # MinIO refuses to create a bucket twice, and scripts rely on that. BleepStore, like AWS, may report success.
        with suppress(Rejected):
            target.send("HEAD")
            raise Failed("the bucket already exists. To accept that, add --ignore-existing")
    region, body = call.flags.get("region"), ""
    if region and region != "us-east-1":
        constraint = element("LocationConstraint", region)
        body = f"<CreateBucketConfiguration {_NAMESPACE}>{constraint}</CreateBucketConfiguration>"
    headers = [("x-amz-bucket-object-lock-enabled", "true")] if call.has("with-lock") else []
    try:
        target.send("PUT", headers=headers, body=body.encode())
    except Rejected as error:
        exists = error.remote_code in ("BucketAlreadyOwnedByYou", "BucketAlreadyExists")
        # A user may be allowed to make a folder, but no bucket.
        if not ((exists and call.has("ignore-existing")) or (target.key and (exists or error.answer == 403))):
            raise
    if target.key:
        target.send("PUT", target.key.removesuffix("/") + "/")
    if call.has("with-versioning"):
        _set_versioning(target, "Enabled")
    call.say(f"Bucket created successfully `{target}`.", bucket=target.name)


def _remove(call: Call, target: Target) -> None:
    try:
        target.send("DELETE")  # first, so that a user who may not delete the bucket does not empty it
    except Rejected as error:
        if not call.has("force") or error.remote_code not in ("NoSuchBucket", "BucketNotEmpty"):
            raise
        if error.remote_code == "NoSuchBucket":
            return
        for page in target.pages("", ("versions", "")):
            for item in page.items():
                target.send("DELETE", item.key, [("versionId", item.texts["VersionId"])])
        target.send("DELETE")
    call.say(f"Removed `{target}` successfully.", bucket=target.name)


def _set_versioning(target: Target, status: str) -> None:
    body = f"<VersioningConfiguration {_NAMESPACE}><Status>{status}</Status></VersioningConfiguration>"
    target.send("PUT", query=[("versioning", "")], body=body.encode())
