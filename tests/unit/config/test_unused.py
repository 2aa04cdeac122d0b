"""A setting that promises protection is refused where it would have no effect."""

from __future__ import annotations

import json

import pytest

from bleepstore.config import ConfigError, load_config

COLD = {"storage.tiered.cold": "directory", "storage.tiered.directory": "/mnt/second"}


@pytest.mark.parametrize(
    ("unused", "needed"),
    [
        (COLD, {"storage.backend": "tiered"}),
        ({"storage.tiered.ack": "cold"}, {"storage.backend": "tiered"}),
        ({"storage.erasure.parity": "2"}, {"storage.erasure.disks": "/disk{1...4}"}),
        ({"backup.every_s": "3600"}, {"backup.repository": "/mnt/backups"}),
        ({"encryption.kms_endpoint_url": "https://vault"}, {"encryption.kms": "vault", "encryption.kms_key_id": "k"}),
    ],
)
def test_a_setting_is_refused_without_the_one_that_it_needs(unused, needed):
    with pytest.raises(ConfigError, match=f"{next(iter(unused))}: would have no effect.*Set {next(iter(needed))}"):
        load_config(unused, {})
    load_config(unused | needed, {})


def test_default_values_are_accepted_and_a_flag_may_switch_off_what_a_variable_sets_up():
    load_config({"storage.tiered.ack": "hot", "backup.every_s": "86400"}, {})
    environ = {"BLEEPSTORE_STORAGE_BACKEND": "tiered", "BLEEPSTORE_STORAGE_TIERED_ACK": "cold"}
    assert load_config({"storage.backend": "local"}, environ).storage.backend == "local"


def test_a_trash_for_new_buckets_is_refused_beside_a_writable_gateway(tmp_path):
    def load(**kind):
        origins = json.dumps({"files": {"backend": "directory", "path": str(tmp_path / "files"), **kind}})
        return load_config({"data_dir": str(tmp_path / "data"), "storage.origins": origins, "trash.keep": "7d"}, {})

    with pytest.raises(ConfigError, match=r"trash\.keep: would have no effect.*gateway"):
        load(gateway=True, writable=True)
    load(writable=True)
