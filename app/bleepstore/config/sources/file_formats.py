"""Reads a YAML or TOML configuration file. Each parser is imported only when a file needs it."""

from __future__ import annotations

from bleepstore.config.kinds import ConfigError
from bleepstore.util.text_files import decoded, position, read_bytes, with_newlines


def read_document(path: str) -> object:
    """Parse a configuration file or pipe as YAML, or as TOML if its name says so. Raises: ConfigError."""
    from bleepstore.config.sources.yaml_file import parse_yaml

    try:
        text = with_newlines(decoded(read_bytes(path)))
    except OSError as error:
        raise ConfigError(f"{path}: cannot be read: {error.strerror}") from None
    except ValueError as error:
        raise ConfigError(f"{path}: {error}") from None
    return _parse_toml(path, text) if is_toml(path) else parse_yaml(path, text)


def is_toml(path: str) -> bool:
    return path.lower().endswith(".toml")


def _parse_toml(path: str, text: str) -> object:
    import tomllib

    try:
        return tomllib.loads(text)
    except RecursionError:
        raise ConfigError(f"{path}: is nested too deeply") from None
    except ValueError as error:  # tomllib's messages quote setting names but never values
        problem = str(error).replace("at end of document", f"at {position(text, len(text.rstrip()))}")
        advice = "put strings in quotes, or in single quotes if they contain a backslash"
        raise ConfigError(f"{path}: is not valid TOML: {problem}; {advice}") from None
