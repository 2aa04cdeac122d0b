"""Admin API views for the running and the finished requests of all workers and nodes."""

from __future__ import annotations

import re
from typing import Any, Final

import flask

from bleepstore.admin.call import allowed, call
from bleepstore.admin.fields import Fields
from bleepstore.core.mode import Effect
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.watching.asking import Asker
from bleepstore.watching.question import ACTION, Question

bp = flask.Blueprint("requests", __name__, url_prefix="/requests")

_FILTERS: Final = ("user", "bucket", "operation", "min_ms", "headers")


@bp.get("/running")
@allowed(Effect.NONE, ACTION)
def list_running_requests() -> dict[str, Any]:
    return _ask(_question(call().query(*_FILTERS)))


@bp.get("/finished")
@allowed(Effect.NONE, ACTION)
def list_finished_requests() -> dict[str, Any]:
    query = call().query(*_FILTERS, "errors", "watcher")
    if not re.fullmatch(r"[0-9A-Za-z_-]{16,64}", watcher := query.text("watcher") or ""):
        raise ValidationError("watcher has to be a random id of 16 to 64 letters, digits, hyphens or underscores.")
    return _ask(_question(query)._replace(watcher=watcher))


def _ask(question: Question) -> dict[str, Any]:
    return call().store.features[Asker].ask(call().store, question)


def _question(query: Fields) -> Question:
    if not re.fullmatch(r"[0-9]{1,9}(\.[0-9]{1,6})?", min_ms := query.text("min_ms") or "0"):
        raise ValidationError("min_ms has to be a number of milliseconds.")
    return Question(
        user=query.text("user") or "",
        bucket=query.text("bucket") or "",
        operation=query.text("operation") or "",
        errors=_is_set(query, "errors"),
        min_ms=float(min_ms),
        headers=_is_set(query, "headers"),
    )


def _is_set(query: Fields, name: str) -> bool:
    if query.text(name) not in (None, "true", "false"):
        raise ValidationError(f"{name} has to be true or false.")
    return query.text(name) == "true"
