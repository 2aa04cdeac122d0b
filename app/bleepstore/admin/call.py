"""Helpers for the views of the admin API.

`call()` returns the current request, with its caller, permissions and input. `Paging` splits listings into pages.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property, wraps
from itertools import islice
from typing import Any, Final

import flask

from bleepstore.admin.fields import Fields
from bleepstore.admin.flask_request import current_request
from bleepstore.admin.permissions import Permissions
from bleepstore.admin.server import Server
from bleepstore.core.hooks import Confirmation
from bleepstore.core.identities.directory import Identities
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.dates import iso_date
from bleepstore.domain.identities import Actor
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.principals import Principal
from bleepstore.s3.outcome import Outcome

PAGE_MAX: Final = 1_000


@dataclass
class Call:
    """One admin API request. `principal` is anonymous and `body` is empty until the caller has been authenticated."""

    server: Server
    outcome: Outcome
    principal: Principal
    body: bytes = b""

    @property
    def store(self) -> Store:
        return self.server.store

    @property
    def identities(self) -> Identities:
        return self.server.store.identities()

    @property
    def by(self) -> Actor:
        return self.permissions.by

    @cached_property
    def permissions(self) -> Permissions:
        request = current_request(self.store, self.server.proxies, self.principal)
        request.request_id, request.operation = self.outcome.request_id, self.outcome.operation
        request.enforces_access = self.server.config.auth.enabled
        return Permissions(request)

    def fields(self, *known: str) -> Fields:
        """Return the fields of the request's JSON body.

        Raises: ValidationError if the body is neither empty nor a JSON object, or has a field that is not in `known`.
        """
        return Fields.read(self.body, known)

    def log_options(self, bucket: str, *options: str) -> None:
        """Record the options of a change to a bucket, which the request's own line in the audit log lacks."""
        operation = self.outcome.operation.removeprefix("Admin")
        self.identities.log(self.by, operation, " ".join([f"bucket/{bucket}", *options]))

    def query(self, *known: str) -> Fields:
        """Return the request's query parameters. Raises: ValidationError if a parameter's name is not in `known`."""
        return Fields(flask.request.args.to_dict(), known, "parameter")


def call() -> Call:
    """Return the current request."""
    found: Call = flask.g.call
    return found


def allowed[**P, R](effect: Effect, *actions: str) -> Callable[[Callable[P, R]], Callable[P, R]]:
    """Return a decorator that runs a view if the caller has one of these actions, and the mode admits the effect."""

    def decorate(view: Callable[P, R]) -> Callable[P, R]:
        @wraps(view)
        def guarded(*args: P.args, **names: P.kwargs) -> R:
            call().permissions.require(*actions)
            store = call().store
            store.mode.admit(effect)
            result = view(*args, **names)
            if effect & Effect.CHANGE and (confirmation := store.features.get(Confirmation)):
                confirmation.acknowledge()
            return result

        guarded.actions = actions  # type: ignore[attr-defined]  # for the test that compares them with the description
        guarded.effect = effect  # type: ignore[attr-defined]  # for the test of every route in every mode
        return guarded

    return decorate


@dataclass(frozen=True, slots=True)
class Paging:
    """The paging parameters of a listing request: at most `limit` entries, starting after the entry named `after`."""

    after: str
    limit: int

    @classmethod
    def of(cls, query: Fields) -> Paging:
        """Read `after` and `limit` from the query. Raises: ValidationError."""
        text = query.text("limit") or str(PAGE_MAX)
        if not (text.isascii() and text.isdigit() and len(text) <= 9) or not 1 <= int(text) <= PAGE_MAX:
            raise ValidationError(f"limit has to be a number from 1 to {PAGE_MAX}.")
        return cls(query.text("after") or "", int(text))

    def page[T](
        self, name: str, entries: Iterable[T], described: Callable[[T], Mapping[str, Any]], key: str = "name"
    ) -> dict[str, Any]:
        """Return one page of a listing as JSON: `{name: [entry, …], "next": …}`.

        The function `described` converts each entry to a JSON object. "next" is the `key` field of the page's last
        entry, which the client sends as `after` to get the next page. It is None on the last page.

        `entries` must be sorted by the `key` field, and must start after `self.after`.
        """
        found = [described(each) for each in islice(entries, self.limit + 1)]
        shown = found[: self.limit]
        return {name: shown, "next": shown[-1][key] if len(found) > self.limit else None}


PAGED: Final = ("after", "limit")


def date(moment_ms: int | None) -> str | None:
    """Format a time as ISO 8601 for a JSON response, or return None if it is unknown."""
    return iso_date(moment_ms) if moment_ms else None
