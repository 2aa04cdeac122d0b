"""Chooses the storage backend for new data when several are configured. The first match wins:

1. The backend that serves the object's storage class.
2. The backend that the bucket was assigned to, by its location constraint or by being moved. The assignment is stored
   with the bucket as the configuration document "storage": {"backend": name}.
3. The first backend, in configuration order, that has a pattern matching the bucket's name.
4. The backend that is marked as the default.
5. The main backend, which the setting `storage.backend` configures.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from fnmatch import translate

from bleepstore.config.values.backends import Backend
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Bucket
from bleepstore.storage.base import MAIN, ObjectStorage

DOCUMENT = "storage"


class Placement:
    def __init__(self, storage: ObjectStorage, rules: Sequence[Backend]) -> None:
        """Index the entries of `storage.backends`. Each must be in `storage.members()`.

        An entry's `buckets` are shell patterns (*, ? and [seq]), and its `location` is a LocationConstraint. Its name
        also works as a storage class.
        """
        self._backends: Mapping[str, ObjectStorage] = storage.members()
        self._patterns = [
            (re.compile(translate(pattern)).match, rule.name) for rule in rules for pattern in rule.buckets
        ]
        self._locations = {rule.location: rule.name for rule in rules if rule.location}
        self.classes = {rule.name: rule.name for rule in rules}  # storage class -> backend name
        self.classes |= {rule.storage_class: rule.name for rule in rules if rule.storage_class}
        self.default = next((rule.name for rule in rules if rule.is_default), MAIN)

    def at_location(self, location: str) -> str | None:
        """Return the name of the backend that a location constraint selects, or None."""
        return self._locations.get(location)

    def name_for(self, bucket: Bucket) -> str:
        """Return the name of a bucket's storage backend.

        If a backend name is stored with the bucket, that name is returned, even if the backend has since been removed
        from the configuration. Otherwise the bucket name patterns select the backend, or the default backend is used.
        """
        text = bucket.documents.get(DOCUMENT)
        if text is not None:
            return str(json.loads(text)["backend"])
        return next((name for matches, name in self._patterns if matches(bucket.name)), self.default)

    def storage_for(self, bucket: Bucket, storage_class: str = "") -> ObjectStorage:
        """Return the backend that is configured for `storage_class`, or the bucket's backend if there is none.

        New data in the bucket is written to this backend.

        Raises: ServiceUnavailable if the bucket's backend is not configured.
        """
        name = self.classes.get(storage_class) or self.name_for(bucket)
        storage = self._backends.get(name)
        if storage is None:
            raise ServiceUnavailable(f"This bucket's storage backend, {name}, is not configured.")
        return storage


def document(name: str) -> str:
    """Return the bucket configuration document that assigns a bucket to the backend called `name`."""
    return json.dumps({"backend": name}, separators=(",", ":"))
