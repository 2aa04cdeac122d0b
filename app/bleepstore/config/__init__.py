"""Settings: their definitions (`model`), their sources, and the checks that run before anything starts.

May import `domain` and `util`.
"""

from bleepstore.config.kinds import ConfigError
from bleepstore.config.loading import load_config, load_with_sources
from bleepstore.config.model import Config, Metadata, Observability, Sqlite, Storage, all_settings
from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY, Auth
from bleepstore.config.sections.server import Server, ServerLimits, Tls
from bleepstore.config.values.backends import Backend
from bleepstore.config.values.users import User

__all__ = [
    "DEFAULT_SECRET_KEY",
    "Auth",
    "Backend",
    "Config",
    "ConfigError",
    "Metadata",
    "Observability",
    "Server",
    "ServerLimits",
    "Sqlite",
    "Storage",
    "Tls",
    "User",
    "all_settings",
    "load_config",
    "load_with_sources",
]
