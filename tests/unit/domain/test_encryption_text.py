"""The stored form of an object's encryption state."""

from __future__ import annotations

import json

import pytest

from bleepstore.domain import encryption
from bleepstore.domain.encryption import SSE_KMS, Encryption, Seal


@pytest.mark.parametrize("seal", [None, Seal("c2FsdA==", "Y3/+")])
@pytest.mark.parametrize("key_id", ["", 'a "quoted" \\ clé\n\U0001f511'])
def test_the_state_is_stored_as_compact_json(key_id: str, seal: Seal | None) -> None:
    state = Encryption(SSE_KMS, "wrapped", key_id, "e30=", seal)
    assert encryption.dump(state) == json.dumps(state, separators=(",", ":"))
    assert encryption.load(encryption.dump(state)) == state
