"""Recognises the two sides by what they are, because a switch gives the source's address to another server (I12).

MinIO and BleepStore have ids. Any other source is known by the creation times of its buckets.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore.config import ConfigError
from bleepstore.domain.dates import parse_date
from bleepstore.migration.journal import SOURCE, Journal
from bleepstore.migration.report import Report
from bleepstore.migration.service import Service
from bleepstore.s3_client.errors import Rejected, Unavailable
from bleepstore.s3_client.listing import NO_CONTINUATION

BUCKET_PAGES_MAX: Final = 1_000

_WRONG_KEYS: Final = ("InvalidAccessKeyId", "SignatureDoesNotMatch")
# The elements that can lead to the next page of buckets, and their parameters. A service that has one of the first two
# repeats the request's value in one of the others. Without any, a truncated list continues after its last name.
_CONTINUATIONS: Final = {
    "NextContinuationToken": "continuation-token",  # Cloudflare R2
    "NextMarker": "marker",
    "ContinuationToken": "continuation-token",  # AWS
    "Marker": "marker",
}


class Identity(NamedTuple):
    id: str  # empty if the service does not tell
    buckets: dict[str, str]  # their creation times by name


def identify(service: Service, *, needs_buckets: bool = True) -> Identity:
    """Return a service's identity. A wrong address fails at once. Raises: Unavailable."""
    try:
        identity = _from_bucket_listing(service)
    except (Rejected, Unavailable) as error:
        if needs_buckets or isinstance(error, Unavailable):
            reason = f"cannot list the buckets of {service.title} at {service.url}: {error}"
            if service.keys_hint and any(code in str(error) for code in _WRONG_KEYS):
                reason = f"{reason.removesuffix('.')}. {service.keys_hint}"
            raise Unavailable(reason) from None
        identity = Identity("", {})
    if not identity.id and service.is_minio:
        with suppress(Rejected, ValueError, KeyError):  # it takes an administrator's keys
            return identity._replace(id=json.loads(service.minio_admin("info"))["deploymentID"])
    return identity


def is_same_store(source: Identity, here: Identity) -> bool:
    return bool(source.id) and source.id == here.id


def recognise(
    service: Service, source: Identity, here: Identity, names: Collection[str], journal: Journal, report: Report
) -> bool:
    """Return whether the run may go on with these buckets, and if so, record their source. Raises: ConfigError."""
    known = journal.parts(SOURCE, "service").get("id")
    if known and source.id and known != source.id:
        raise ConfigError(
            f"{service.url} is now another service than the one that the journal's runs have copied; "
            "to copy this one too, name a new --journal"
        )
    # AWS changes a bucket's creation time along with its settings.
    created = {name: source.buckets[name] for name in names if name in source.buckets and not service.is_aws}
    for name in _replaced(created, here, journal):
        doubt = "the source's bucket is not the one that earlier runs have copied, as its creation time shows"
        if not report.confirms(f"bucket {name}", doubt, "copy it over the bucket here"):
            return False
    if source.id:
        journal.put(SOURCE, "service", "id", source.id)
    for name, time in created.items():
        journal.put(SOURCE, "buckets", name, time)
    return True


def _replaced(created: dict[str, str], here: Identity, journal: Journal) -> Iterator[str]:
    known = journal.parts(SOURCE, "buckets")
    for name in (each for each in created if each in here.buckets):
        if name not in known and (copied := journal.any_copy(name)):
            # Journals before 0.13 have no creation times, but the original is older than its copy or its objects.
            if (parse_date(created[name]) or 0) > max(copied.modified_s, parse_date(here.buckets[name]) or 0):
                yield name
        elif known.get(name, created[name]) != created[name]:
            yield name


def _from_bucket_listing(service: Service) -> Identity:
    """Read the list of buckets to its last page (I16). The first page shows how the service continues it."""
    buckets: dict[str, str] = {}
    query: list[tuple[str, str]] = []
    element, seen = "", set[str]()
    for _ in range(BUCKET_PAGES_MAX):
        page = service.get_once(query=query)
        if b"<ListAllMyBucketsResult" not in page.body:
            raise Rejected("it is not an S3 service; is this the address of its console?")
        times, names = iter(page.texts("CreationDate")), page.texts("Name")
        buckets |= {name: next(times, "") for name in names}
        if not query:
            element = next(filter(page.text, _CONTINUATIONS), "")
        is_truncated = page.text("IsTruncated").strip().lower()
        token = page.text(element) if element else "".join(names[-1:])
        if is_truncated == "false" or not (is_truncated or (element and token)):
            return Identity(page.headers.get("x-bleepstore-store", ""), buckets)
        if not token or token in seen:
            raise Rejected(f"the list is incomplete, and {'it repeats a page' if token else NO_CONTINUATION}")
        seen.add(token)
        query = [(_CONTINUATIONS.get(element, "marker"), token)]
    raise Rejected(f"the listing has more than {BUCKET_PAGES_MAX} pages")
