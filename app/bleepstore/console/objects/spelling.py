"""Redirects a typed address with a leading slash to the one that it means. Source: specs/slashes.md.

A page then shows, shares and deletes the same key that an upload or a download at that address would use.
"""

from __future__ import annotations

from contextlib import suppress
from urllib.parse import urlencode

import flask
from werkzeug import Response

from bleepstore.console import context
from bleepstore.core import lookup
from bleepstore.core.buckets import slashes
from bleepstore.domain.errors import NoSuchBucket


def redirect_to_stored() -> Response | None:
    request = flask.request
    names = request.view_args or {}
    if request.method != "GET" or "bucket" not in names or "visitor" not in flask.g:
        return None
    for parameter, resolve in ("key", slashes.resolve), ("prefix", slashes.resolve_folder):
        if (typed := request.args.get(parameter, "")).startswith("/"):
            with suppress(NoSuchBucket):
                meant = resolve(context.store(), lookup.bucket(context.store(), names["bucket"]), typed)
                if meant not in (None, typed):
                    query = [(name, meant if name == parameter else text) for name, text in request.args.items(True)]
                    return flask.redirect(f"{flask.url_for(request.endpoint or '', **names)}?{urlencode(query)}")
    return None
