"""Builds the reader for a configured origin, and imports only the code that its kind needs."""

from __future__ import annotations

from importlib import import_module
from typing import Final

from bleepstore.config import Config, ConfigError
from bleepstore.config.values.origins import Origin
from bleepstore.origins.sources.base import OriginUnavailable, Source
from bleepstore.util import extras

_CLASSES: Final = {
    "directory": "directory.source:DirectorySource",
    "aws": "aws:S3Source",
    "gcp": "gcp:GcpSource",
    "azure": "azure:AzureSource",
}


def source_for(origin: Origin, config: Config, store_id: str) -> Source:
    """Return a reader. It uses `store_id` to detect that the origin is this store (I12). Raises: OriginUnavailable."""
    try:
        module, _, name = _CLASSES[origin.backend].partition(":")
        source: Source = getattr(import_module(f"{__package__}.{module}"), name)(origin, config, store_id)
    except ImportError:
        raise OriginUnavailable(extras.needs(f"the origin {origin.name}", origin.backend)) from None
    except ConfigError as error:
        raise OriginUnavailable(str(error)) from None
    return source
