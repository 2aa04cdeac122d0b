"""Generates and wraps data keys for new objects, and unwraps them when objects are read or copied."""

from __future__ import annotations

import secrets
import time
from collections import OrderedDict
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore import runtime
from bleepstore.domain.encryption import (
    KEY_BYTES,
    SSE_C,
    SSE_KMS,
    SSE_S3,
    DataKey,
    Encryption,
    EncryptionSpec,
)
from bleepstore.domain.errors import (
    AccessDenied,
    InternalError,
    S3Error,
    S3NotImplemented,
    ServiceUnavailable,
    SlowDown,
)
from bleepstore.domain.names import key_name
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.keys import base
    from bleepstore.keys.base import MasterKeys, Wrapped
else:
    base = LazyModule("bleepstore.keys.base")

CACHED_MAX: Final = 1_000
CACHE_TTL_S: Final = 300.0  # short, so that disabling a master key in the service soon takes effect here
THREAD_WAIT_MAX_S: Final = 10.0  # how long a call waits for a thread when all of a service's threads are busy
_NO_KEYS: Final = (
    "This server has no master keys, so it cannot encrypt or decrypt objects. The operator can set encryption.keys."
)


class _CachedKey(NamedTuple):
    data_key: bytes
    until_s: float


class Keys:
    """Wraps (encrypts) and unwraps objects' data keys with the store's master keys.

    The constructor takes up to three providers of master keys:

     * `ring` wraps the data keys for SSE-S3.
     * `kms` wraps the data keys for SSE-KMS. If only one of `ring` and `kms` is configured, it serves both kinds.
     * `former_kms` is a key service that the store used in the past. It only unwraps existing data keys.

    A stored data key is always unwrapped by the provider that wrapped it.
    """

    def __init__(
        self,
        ring: MasterKeys | None = None,
        kms: MasterKeys | None = None,
        *,
        former_kms: MasterKeys | None = None,
        by_default: bool = False,
        implies_default: bool = False,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._of_kind = {SSE_S3: ring or kms, SSE_KMS: kms or ring}
        self._all = [each for each in (ring, kms, former_kms) if each is not None]
        # Each service has its own threads, so a service that hangs delays only the requests that need its keys.
        self._threads = {id(each): runtime.Threads(runtime.REMOTE_THREADS, THREAD_WAIT_MAX_S) for each in self._all}
        self.by_default = by_default  # encrypt objects even if neither the request nor the bucket asks for encryption
        self.implies_default = implies_default and self.has(SSE_S3)  # the same, with the exceptions in selection.py
        self._monotonic = monotonic
        self._cache: OrderedDict[tuple[str, str, str], _CachedKey] = OrderedDict()

    def has(self, kind: str) -> bool:
        return kind == SSE_C or self._of_kind[kind] is not None

    def make(self, spec: EncryptionSpec) -> DataKey:
        """Generate and wrap a data key for a new object or upload.

        Raises: S3NotImplemented, KeyUnavailable, ServiceUnavailable, SlowDown.
        """
        return self.wrap(secrets.token_bytes(KEY_BYTES), spec)

    def wrap(self, data_key: bytes, spec: EncryptionSpec) -> DataKey:
        """Wrap an existing data key for the requested kind of encryption. Raises the same errors as `make`."""
        if spec.kind == SSE_C:
            return DataKey(data_key, Encryption(SSE_C, _wrap_sse_c(spec.customer_key, data_key)))
        provider = self._of_kind[spec.kind]
        if provider is None:
            raise S3NotImplemented(_NO_KEYS)
        wrapped = self._call(provider, partial(provider.wrap, data_key, key_name(spec.key_id), spec.context))
        if provider.is_remote:
            self._add_to_cache(wrapped, spec.context, data_key)
        return DataKey(data_key, Encryption(spec.kind, wrapped.text, wrapped.key_id, spec.context))

    def unwrap(self, encryption: Encryption, customer_key: bytes = b"") -> bytes:
        """Return the data key of an object.

        Raises: AccessDenied (wrong SSE-C key), KeyUnavailable, ServiceUnavailable, SlowDown, InternalError.
        """
        if encryption.kind == SSE_C:
            return _unwrap_sse_c(customer_key, encryption.wrapped_key)
        if not self._all:
            raise S3NotImplemented(_NO_KEYS)
        wrapped, context = base.Wrapped(encryption.wrapped_key, encryption.key_id), encryption.context
        cached = self._cache.get((*wrapped, context))
        if cached is not None and cached.until_s > self._monotonic():
            return cached.data_key
        failure: S3Error | None = None
        for provider in self._all:
            if not provider.recognises(wrapped):
                continue
            try:
                data_key = self._call(provider, partial(provider.unwrap, wrapped, context))
            except (ServiceUnavailable, SlowDown) as error:
                # Report this error in preference to others: the provider may have the master key, so a retry may
                # succeed.
                failure = error
            except (base.KeyUnavailable, InternalError) as error:
                failure = failure or error
            else:
                if provider.is_remote:
                    self._add_to_cache(wrapped, context, data_key)
                return data_key
        raise failure or base.KeyUnavailable(
            f"The master key {wrapped.key_id} belongs to a key ring or service that this server does not have. The "
            "operator can add it with encryption.keys or encryption.former_kms.",
            KeyId=wrapped.key_id,
        )

    def _call[T](self, provider: MasterKeys, function: Callable[[], T]) -> T:
        """Call a method of a master key provider, in a thread if the provider is a remote service."""
        if not provider.is_remote:
            return function()
        try:
            return self._threads[id(provider)].offload(function)
        except OSError as error:  # a timeout or broken connection that a third-party provider did not handle
            raise base.unreachable(type(provider).__name__, error) from error

    def _add_to_cache(self, wrapped: Wrapped, context: str, data_key: bytes) -> None:
        self._cache[(*wrapped, context)] = _CachedKey(data_key, self._monotonic() + CACHE_TTL_S)
        while len(self._cache) > CACHED_MAX:
            self._cache.popitem(last=False)


def _wrap_sse_c(customer_key: bytes, data_key: bytes) -> str:
    from bleepstore.keys.sealing import seal

    return seal(customer_key, data_key)


def _unwrap_sse_c(customer_key: bytes, wrapped_key: str) -> bytes:
    """Unwrap a data key with an SSE-C key. Raises: AccessDenied if it is the wrong key."""
    from bleepstore.keys.sealing import WrongKey, unseal

    try:
        return unseal(customer_key, wrapped_key)
    except WrongKey:
        raise AccessDenied("The provided encryption key is not the one with which the object was stored.") from None
