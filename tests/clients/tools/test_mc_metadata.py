"""Tests the `mc` commands that list with metadata, also with a key that may not read tags."""

from __future__ import annotations

import json
from pathlib import Path

from tests.clients.tools.mc import mc_and_server


def test_find_selects_rightly_or_fails_and_mirror_keeps_working(tmp_path: Path) -> None:
    statement = {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": "arn:aws:s3:::*"}
    (tmp_path / "reads.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    with mc_and_server(tmp_path) as mc:
        path = f"b/{mc.bucket()}"
        mc("cp", "--tags", "keep=yes", "--attr", "team=café", "reads.json", f"{path}/precious")
        mc("cp", "reads.json", f"{path}/scrap")
        assert mc("find", path, "--tags", "keep=").split() == [f"{path}/scrap"]
        assert mc("find", path, "--metadata", "X-Amz-Meta-Team=café").split() == [f"{path}/precious"]
        mc("alias", "set", "other", mc.server.endpoint, mc.server.access_key, mc.server.secret_key)
        mc("mirror", "--preserve", path, copy := f"other/{mc.bucket()}")
        assert mc("find", copy, "--tags", "keep=yes").split() == [f"{copy}/precious"]

        mc("admin", "user", "add", "b", "narrow", "a-long-secret")
        mc("admin", "policy", "create", "b", "reads", "reads.json")
        mc("admin", "policy", "attach", "b", "reads", "--user", "narrow")
        narrow = mc.by("narrow", "a-long-secret")
        strictly = ("-H", "x-bleepstore-denied-metadata:fail")
        assert f"{path}/precious" not in narrow("find", *strictly, path, "--tags", "keep=", expect=1)
        assert len(narrow("find", path).split()) == 2
        narrow("mirror", path, "plain")
        narrow("mirror", "--preserve", path, "preserved")
        for folder in ("plain", "preserved"):
            assert sorted(each.name for each in (tmp_path / folder).iterdir()) == ["precious", "scrap"]
