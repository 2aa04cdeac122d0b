"""Renders pages, and formats the values on them."""

from __future__ import annotations

import json
from typing import Any

import flask
from markupsafe import Markup

from bleepstore.console.pacing import giving_way
from bleepstore.domain.dates import iso_date, parse_date


def render(template: str, /, **values: Any) -> str:
    """Render a template in steps, so that it does not hold up other requests (I8).

    A macro is one step, so a long loop in a macro or a call block needs the filter `giving_way`.
    """
    steps = flask.current_app.jinja_env.get_template(f"{template}.html").stream(values)
    steps.enable_buffering(20)
    return "".join(giving_way(steps))


def done(message: str, location: str | None = None, *, is_warning: bool = False) -> flask.Response:
    """Answer a successful action. console.js shows the message, and loads `location` or the current page again."""
    detail = {"message": message[:300], "location": location, "isWarning": is_warning}
    return flask.Response(status=204, headers={"HX-Trigger": json.dumps({"done": detail})})


def cached_url(endpoint: str, **values: Any) -> str:
    """Like `url_for`, for a URL that each row of a table repeats."""
    known: dict[object, str] = flask.g.setdefault("urls", {})
    if (key := (endpoint, *values.items())) not in known:
        known[key] = flask.url_for(endpoint, **values)
    return known[key]


def counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def moment(value: int | str | None, *, is_exact: bool = False) -> Markup:
    """Show milliseconds since the epoch, or a date from an API. console.js converts it to the visitor's time zone.

    An exact time also has its seconds and the name of that zone.
    """
    moment_ms = (parse_date(value) or 0) * 1000 if isinstance(value, str) else value
    if not moment_ms:
        return Markup("–")
    date = iso_date(moment_ms)
    clock, mark = (date[11:19], " data-exact") if is_exact else (date[11:16], "")
    return Markup('<time datetime="{0}" title="{0}"{3}>{1} {2} UTC</time>').format(date, date[:10], clock, mark)


def pretty(document: object) -> str:
    return json.dumps(document, indent=2, ensure_ascii=False)
