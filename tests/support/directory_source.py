"""Lists and reads a directory origin in the test's own process, without a server."""

from contextlib import closing

import pytest

from bleepstore.config import load_config
from bleepstore.config.values.origins import Origin
from bleepstore.core.objects.read import Chunks
from bleepstore.origins.sources.directory import source as directory

LONG = bytes(range(251)) * 9_000  # three chunks


def source_at(root, data_dir="/no/such/store", **settings):
    config = load_config({"data_dir": str(data_dir), **settings}, environ={})
    return directory.DirectorySource(Origin("nas", "directory", str(root)), config, "")


def listed(source):
    return {each.key: each for page in source.pages() for each in page}


def opened(source, entry, start=0, length=None):
    return closing(Chunks(source.read(entry.key, entry.token, start, length or entry.size_bytes), iter(())))


def read(*arguments):
    with opened(*arguments) as chunks:
        return b"".join(chunks)


def raised(kind, function, *arguments):
    with pytest.raises(kind) as caught:
        function(*arguments)
    return caught.value


def at_once(source, entry):
    """Return a short file's bytes, or None if reading them needs a thread."""
    return source._open_at_once(entry.key, entry.token, 0, entry.size_bytes)
