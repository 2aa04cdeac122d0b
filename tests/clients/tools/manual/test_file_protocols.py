"""Follows docs/connect/file-protocols.md with the real rclone, and curl as the client of each protocol."""

from __future__ import annotations

import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from tests.clients.tools.manual.reader import reading
from tests.support.components import require
from tests.support.iam_users import iam_of, new_user
from tests.support.ports import free_port
from tests.support.waiting import wait_until

PRINTED_PORTS = {"sftp": 2022, "http": 8080, "ftp": 2121}


def is_listening(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


def curl(login: str, url: str, *options: str) -> bytes | None:
    command = [require("curl"), "--silent", "--fail", "--insecure", "--user", login, *options, url]
    done = subprocess.run(command, capture_output=True, check=False)
    return None if done.returncode else done.stdout


def test_each_protocol_stores_files_with_the_rights_of_its_login(tmp_path: Path) -> None:
    ports = {scheme: free_port() for scheme in PRINTED_PORTS}
    with reading(tmp_path) as reader:
        reader.open("start/quick-start.md")
        reader.follow("s3 cp")
        reader.server.access_key, reader.server.secret_key = "bleepstore", "bleepstore-secret"
        reader.run(f"PATH=$PATH:{Path(require('rclone')).parent}; PATH={Path(sys.executable).parent}:$PATH")
        reader.open("connect/file-protocols.md", {f":{PRINTED_PORTS[each]}": f":{ports[each]}" for each in ports})
        (reader.home / "store/bleepstore-login").write_text(reader.take("python"))
        reader.follow("rclone serve")
        wait_until(lambda: all(map(is_listening, ports.values())), "rclone's servers")
        reader.follow("curl")
        assert not reader.blocks

        s3, iam = reader.server.client(), iam_of(reader.server)
        for name in ("sftp", "webdav", "ftp"):
            assert s3.get_object(Bucket="photos", Key=f"by-{name}.txt")["Body"].read() == b"Hello, world\n"

        reading_photos = {"Action": ["s3:GetObject", "s3:ListBucket"], "Resource": "arn:aws:s3:::photos*"}
        ann = new_user(iam, "ann", {"Effect": "Allow", **reading_photos})
        name, upload = f"{ann.access_key}/photos", ("--upload-file", __file__)
        for scheme, port in ports.items():
            top = f"{scheme}://127.0.0.1:{port}"
            url = f"{top}/notes/hello.txt"
            assert curl(f"{name}:wrong-secret", url) is None
            assert curl(f"{name}:{ann.secret_key}", url) == b"Hello, world\n", "a wrong login has locked her out"
            assert [curl(login, url) for login in (f"{name}:wrong-secret", f"{name}:", "/photos:")] == [None] * 3
            is_refused = curl(f"{name}:{ann.secret_key}", f"{top}/new.txt", *upload) is None
            assert is_refused == (scheme != "sftp")  # curl ignores the error, as the page says
            assert curl("bleepstore:bleepstore-secret", f"{top}/photos/by-ftp.txt") == b"Hello, world\n"
        assert s3.list_objects_v2(Bucket="photos", Prefix="new")["KeyCount"] == 0

        iam.delete_access_key(UserName="ann", AccessKeyId=ann.access_key)
        for scheme, port in ports.items():
            assert not curl(f"{name}:{ann.secret_key}", f"{scheme}://127.0.0.1:{port}/notes/hello.txt")
