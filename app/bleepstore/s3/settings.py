"""The settings of the request pipeline."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.s3.parsing.proxies import TrustedProxies


@frozen_dataclass
class Settings:
    """The server settings that the pipeline uses.

    * `domains`: the base domains for virtual-hosted-style requests.
    * `enforces_access`: if false, every caller may do everything.
    * `proxies`: the proxies that are trusted to report a client's address and protocol.
    * `traces`: read the traceparent header of each request.
    * `website_domains`: hosts below these domains serve websites instead of the S3 API.
    * `cors_origins`: the origins allowed to send cross-origin requests, except to buckets with their own CORS rules.
    """

    domains: Sequence[str] = ()
    enforces_access: bool = True
    proxies: TrustedProxies | None = None
    traces: bool = False
    website_domains: Sequence[str] = ()
    cors_origins: tuple[str, ...] = ()
