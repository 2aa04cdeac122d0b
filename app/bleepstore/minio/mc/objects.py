"""The commands that show and remove objects: `ls`, `stat` and `rm`."""

from __future__ import annotations

from functools import partial

from bleepstore import runtime
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.minio.mc.call import Call, Failed, warn
from bleepstore.minio.mc.remote import Target, resolve
from bleepstore.s3_client.errors import Rejected
from bleepstore.s3_client.listing import OBJECTS
from bleepstore.util.sizes import binary_size
from bleepstore.util.xml_reader import parse


def list_all(call: Call) -> int:
    return call.for_each([resolve(call, each, needs_bucket=False) for each in call.words], partial(_list, call))


def stat(call: Call) -> int:
    return call.for_each([resolve(call, each, needs_bucket=False) for each in call.words], partial(_stat, call))


def remove(call: Call) -> int:
    targets = [resolve(call, each) for each in call.words]
    if call.has("recursive") and not call.has("force"):
        raise Failed("a recursive removal cannot be undone, so it needs --force")
    return call.for_each(targets, partial(_remove, call))


def _list(call: Call, target: Target) -> None:
    if target.client.bucket:
        _list_objects(call, target)
        return
    page = parse(target.send("GET").body)
    for bucket in page.iterfind("Buckets/Bucket"):
        name = bucket.findtext("Name", "")
        if call.has("recursive"):
            _list_objects(call, Target(name, target.client.for_bucket(name), target.alias), f"{name}/")
        else:
            _print_entry(call, f"{name}/", _in_ms(bucket.findtext("CreationDate", "")))
    if page.findtext("ContinuationToken"):
        raise Failed("there are more buckets than one response holds. List them with another S3 client")


def _list_objects(call: Call, target: Target, shown_prefix: str = "") -> None:
    prefix = target.key
    if prefix and not prefix.endswith("/") and target.is_folder():
        prefix += "/"
    start = prefix.rfind("/") + 1
    for page in target.pages(prefix, OBJECTS, *([] if call.has("recursive") else [("delimiter", "/")])):
        for item in page.items():
            name, storage_class = shown_prefix + item.key[start:] or "/", item.texts.get("StorageClass", "")
            _print_entry(call, name, item.modified_ms, item.size_bytes, item.etag, storage_class)
        for folder in page.folders():
            _print_entry(call, folder[start:], runtime.now_ms())


def _in_ms(date: str) -> int:
    return (parse_date(date) or 0) * 1_000


def _print_entry(
    call: Call, name: str, modified_ms: int, size_bytes: int = 0, etag: str = "", storage_class: str = ""
) -> None:
    """Scripts cut these lines at spaces, so they have the same columns as the real client's."""
    date, size = iso_date(modified_ms), binary_size(size_bytes).replace(" ", "")
    text = " ".join(filter(None, (f"[{date[:10]} {date[11:19]} UTC] {size:>6}", storage_class, name)))
    kind = "folder" if name.endswith("/") else "file"
    call.say(text, type=kind, lastModified=date, size=size_bytes, key=name, etag=etag)


def _stat(call: Call, target: Target) -> None:
    name = target.key.removesuffix("/").rpartition("/")[2]
    if not target.key:
        target.send("GET", query=[("location", "")] if target.client.bucket else [])
        name = target.client.bucket or target.name
    elif headers := _head(target):
        size_bytes, etag = int(headers.get("content-length", 0)), headers.get("etag", "").strip('"')
        date, kind = iso_date(_in_ms(headers.get("last-modified", ""))), headers.get("content-type", "")
        call.say(
            f"Name      : {name}\nDate      : {date[:10]} {date[11:19]} UTC\nSize      : {binary_size(size_bytes)}\n"
            f"ETag      : {etag}\nType      : file\nMetadata  :\n  Content-Type: {kind}",
            name=name, lastModified=date, size=size_bytes, etag=etag, type="file", metadata={"Content-Type": kind},
        )  # fmt: skip
        return
    elif not target.is_folder():
        raise Failed("Object does not exist")
    call.say(f"Name      : {name}\nType      : folder", name=name, type="folder")


def _remove(call: Call, target: Target) -> None:
    def delete(key: str) -> None:
        target.send("DELETE", key)
        call.say(f"Removed `{target.path_of(key)}`.", key=target.path_of(key))

    if call.has("recursive"):
        for page in target.pages(target.key, OBJECTS):
            for item in page.items():
                delete(item.key)
    elif target.key and _head(target):
        delete(target.key)
    elif not target.key or (target.key.endswith("/") and target.is_folder()):
        warn(f"warning: nothing is removed from `{target}` without -r --force")
    else:
        raise Failed("Object does not exist")


def _head(target: Target) -> dict[str, str] | None:
    try:
        return target.send("HEAD", target.key).headers
    except Rejected as error:
        if error.answer != 404:
            raise
        return None
