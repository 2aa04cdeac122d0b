"""The master keys from the configuration, which encrypt (wrap) and decrypt (unwrap) the objects' data keys.

By default, new data keys are wrapped with the first master key. All master keys are available for unwrapping.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from bleepstore.domain.errors import InternalError
from bleepstore.keys.base import KeyUnavailable, MasterKeys, Wrapped
from bleepstore.keys.sealing import Sealer, WrongKey

_WRAPPED: Final = re.compile(r"[A-Za-z0-9+/]{80}")  # base64 of a nonce, a data key and a tag: 12 + 32 + 16 bytes


class KeyRing(MasterKeys):
    def __init__(self, keys: Mapping[str, bytes]) -> None:
        """Create a key ring from `keys`, which maps names to 32-byte master keys. The first key is the default."""
        self._keys = {name: Sealer(key) for name, key in keys.items()}
        self.names: Sequence[str] = tuple(keys)

    def wrap(self, data_key: bytes, key_id: str, context: str) -> Wrapped:
        name = key_id or self.names[0]
        if name not in self._keys:
            raise _unknown_key(name)
        return Wrapped(self._keys[name].seal(data_key, _associated_data(name, context)), name)

    def recognises(self, wrapped: Wrapped) -> bool:
        return _WRAPPED.fullmatch(wrapped.text) is not None

    def unwrap(self, wrapped: Wrapped, context: str) -> bytes:
        data_key = self.opened(wrapped, context)
        if data_key is not None:
            return data_key
        if wrapped.key_id not in self._keys:
            raise _unknown_key(wrapped.key_id)
        raise InternalError(
            f"The master key {wrapped.key_id} is not the one that was used for this object. The operator can add that "
            "one to encryption.keys under another name."
        )

    def opened(self, wrapped: Wrapped, context: str) -> bytes | None:
        """Return the decrypted data key, or None if none of the master keys decrypts it.

        Every master key is tried, because the right one may have been renamed in the configuration.
        """
        for name in (wrapped.key_id, *self.names):
            data_key = self._opened_by(name, wrapped, context)
            if data_key is not None:
                return data_key
        return None

    def is_wrapped_by_named_key(self, wrapped: Wrapped, context: str) -> bool:
        """Return whether the data key `wrapped` can be decrypted with the master key that its `key_id` now names."""
        return self._opened_by(wrapped.key_id, wrapped, context) is not None

    def _opened_by(self, name: str, wrapped: Wrapped, context: str) -> bytes | None:
        key = self._keys.get(name)
        try:
            return None if key is None else key.unseal(wrapped.text, _associated_data(wrapped.key_id, context))
        except WrongKey:
            return None


def _unknown_key(name: str) -> KeyUnavailable:
    return KeyUnavailable(f"There is no master key {name} in encryption.keys.", KeyId=name)


def _associated_data(name: str, context: str) -> bytes:
    return f"{name}\0{context}".encode()
