"""A receiver that skips events by their sequencer, as AWS advises, misses none after a restore."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.s3 import notified
from tests.conftest import StartServer
from tests.support.commands import command
from tests.support.servers import RunningServer
from tests.support.webhooks import Receiver


@pytest.mark.parametrize("load", ["restore", "import"])
def test_sequencers_go_on_increasing(start_server: StartServer, tmp_path: Path, load: str) -> None:
    with Receiver() as receiver:
        environ, saved = notified.webhooks(primary=receiver), tmp_path / "saved"
        real = start_server(environ=environ)
        s3 = real.client()
        s3.create_bucket(Bucket="photos")
        notified.configure(s3, "photos", notified.rule())
        command(real, "backup" if load == "restore" else "export", saved)
        for _ in range(5):
            s3.put_object(Bucket="photos", Key="k", Body=b"lost")
        notified.messages(receiver, "photos", 5)
        real.kill9()

        command(RunningServer(tmp_path / "new", environ=environ), load, saved, "--confirm")
        start_server(data_dir=tmp_path / "new", environ=environ).client().put_object(Bucket="photos", Key="k")
        found = [each["Records"][0]["s3"]["object"]["sequencer"] for each in notified.messages(receiver, "photos", 6)]
    assert found == sorted(set(found))
    assert {len(each) for each in found} == {18}
