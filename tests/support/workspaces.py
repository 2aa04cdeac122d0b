"""A real store in the test's own process. Nothing runs in the background, so the test decides the order of steps."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Any

import pytest

from bleepstore.admin.state_file import plan
from bleepstore.admin.state_file.workspace import Workspace, unrecorded
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import load_config
from bleepstore.config.state_file.schema import conformed
from bleepstore.core.identities import sealing_key
from bleepstore.domain.identities import Actor


@contextmanager
def in_memory(environ: dict[str, str], **fields: Any) -> Iterator[Workspace]:
    """`fields` replace those of the `Store`."""
    store = build_store(load_config({"metadata.engine": "memory", "storage.backend": "memory"}, environ))
    with closing(store.metadata), closing(store.storage), pytest.MonkeyPatch.context() as patch:
        patch.setattr(sealing_key, "ROUNDS", 1)
        store.metadata.open()
        store.storage.open()
        yield Workspace(replace(store, **fields), Actor("test"), unrecorded)


def declare_bucket(space: Workspace, name: str, **settings: object) -> None:
    problems = plan.apply(space, conformed({"buckets": [{"name": name, **settings}]})).problems
    assert not problems, problems
