"""The ownership marker on a remote service, for adapters that can replace an object and for those that cannot."""

from __future__ import annotations

import pytest

from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import BlobRef
from bleepstore.storage.base import MARK_MAX_BYTES
from bleepstore.storage.remote.backend import RemoteStorage
from bleepstore.storage.remote.retry import ATTEMPTS_MAX, Kind
from tests.contract.storage_contract import SHORT, put, read_all
from tests.unit.storage.remote.service import Service, TestedStorage


class Replacing(Service):
    replace = Service.put


class Marked(TestedStorage):
    keeps_mark = True


def test_an_adapter_without_replace_works_without_an_ownership_marker() -> None:
    service = Service()
    storage = TestedStorage(service)
    storage.write_mark(b"mine")
    assert storage.read_mark() is None
    assert service.called == []
    assert read_all(storage.read(put(storage, SHORT))) == SHORT


def test_the_ownership_marker_is_stored_as_an_object_next_to_the_blobs() -> None:
    service = Replacing()
    storage = Marked(service)
    assert storage.read_mark() is None
    storage.write_mark(b"mine")
    assert service.objects == {"p/identity.json": b"mine"}
    storage.close()
    assert storage.read_mark() == b"mine"


def test_an_oversized_marker_object_is_read_only_up_to_the_limit() -> None:
    service = Replacing()
    service.objects["p/identity.json"] = bytes(1 << 20)
    assert Marked(service).read_mark() == bytes(MARK_MAX_BYTES)


def test_an_unavailable_service_is_not_mistaken_for_a_missing_marker() -> None:
    service = Replacing()
    storage = Marked(service)
    service.faults["get"] = [Kind.AWAY] * ATTEMPTS_MAX
    with pytest.raises(ServiceUnavailable):
        storage.read_mark()
    service.objects["p/identity.json"] = b"0123456789"
    service.breaks_after = [4]  # a download that ends early is retried too
    assert storage.read_mark() == b"0123456789"


def test_invalid_settings_raise_config_error_on_open_and_service_unavailable_elsewhere(
    caplog: pytest.LogCaptureFixture,
) -> None:
    def connect() -> Service:
        raise ConfigError("storage.tested.file: no such file")

    class Misconfigured(RemoteStorage):
        name = "tested"
        keeps_mark = True

    storage = Misconfigured(connect)
    for call in (storage.read_mark, lambda: list(storage.scan(1)), lambda: storage.read(BlobRef("0" * 32))):
        caplog.clear()
        with pytest.raises(ServiceUnavailable):
            call()
        (record,) = caplog.records
        assert vars(record)["reason"] == "ConfigError: storage.tested.file: no such file"
    with pytest.raises(ConfigError):
        storage.open()
