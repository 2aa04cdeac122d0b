"""Builds an `S3Request` from a Flask request that is not an S3 operation, such as an admin API request.

This lets policies test the same condition keys for these requests as for S3 requests.
"""

from __future__ import annotations

from typing import Final, NoReturn

import flask

from bleepstore.core.store import Store
from bleepstore.domain.errors import InternalError
from bleepstore.domain.principals import Principal
from bleepstore.s3.outcome import PLAIN
from bleepstore.s3.parsing.proxies import TrustedProxies
from bleepstore.s3.request import S3Request, Target
from bleepstore.s3.routing.rule import api_rule
from bleepstore.s3.routing.target import parse_query


def current_request(store: Store, proxies: TrustedProxies | None, caller: Principal) -> S3Request:
    """Return the current Flask request as an `S3Request` without a body.

    If the peer is a trusted proxy, the client's address and protocol are taken from the forwarding headers.
    """
    request = flask.request
    headers, peer, is_secure = request.environ["bleepstore.fields"], request.remote_addr or "", request.is_secure
    raw_path, _, raw_query = request.environ["bleepstore.target"].partition("?")
    return S3Request(
        method=request.method, target=Target(raw_path, raw_query, None, None), query=parse_query(raw_query),
        headers=headers, make_payload=_unavailable, principal=caller, request_id="", rule=_RULE, store=store,
        remote_address=peer if proxies is None else proxies.client(headers, peer),
        is_secure=is_secure if proxies is None else proxies.is_secure(headers, peer, is_secure=is_secure),
        is_signed=True, protocols=request.environ.get("bleepstore.protocols", PLAIN[1]),
    )  # fmt: skip


def _unavailable(*_: object) -> NoReturn:
    """A placeholder for two callbacks that an `S3Request` requires: its body reader and its rule's view function.

    Neither is used, because Flask itself reads the body and calls the view. Raises: InternalError if it is ever called.
    """
    raise InternalError


_RULE: Final = api_rule("Admin", "", _unavailable)
