"""Storage backends written for release 0.1.0. Never adapt them to a later release."""

import io
import secrets

from bleepstore.domain.errors import BlobMissing
from bleepstore.domain.types import BlobRef, Health
from bleepstore.runtime import now_ms
from bleepstore.storage.base import BlobInfo, BlobWriter, ObjectStorage, RoomWriter
from bleepstore.storage.remote import RemoteStorage
from bleepstore.storage.remote_calls import Kind, Trouble
from bleepstore.storage.remote_upstream import Download, Entry, Page, Upload, Upstream


class Writer(BlobWriter):
    def __init__(self, blobs):
        self.blobs, self.content = blobs, bytearray()

    def write(self, chunk):
        self.content += chunk

    def commit(self):
        ref = BlobRef(secrets.token_hex(16))
        self.blobs[ref] = bytes(self.content), now_ms()
        return ref

    def discard(self):
        self.content.clear()


class BufferWriter(RoomWriter, Writer):
    free = None

    def room(self):
        self.free = self.free or memoryview(bytearray(1 << 16))
        return self.free

    def wrote(self, count):
        self.content += self.free[:count]
        self.free = self.free[count:]


class Plain(ObjectStorage):
    name, shared, garbage_grace_s = "plain", False, 0

    def __init__(self):
        self.blobs = {}

    @classmethod
    def from_config(cls, config):
        return cls()

    def open(self): ...
    def close(self): ...

    def check(self):
        return Health(True)

    def create(self, size_hint=None):
        return Writer(self.blobs)

    def read(self, ref, start=0, length=None):
        if ref not in self.blobs:
            raise BlobMissing
        return self.blobs[ref][0][start:][:length]

    def delete(self, ref):
        self.blobs.pop(ref, None)

    def scan(self, before_ms):
        return (
            BlobInfo(ref, len(data), at_ms) for ref, (data, at_ms) in self.blobs.copy().items() if at_ms < before_ms
        )

    def clean_up(self):
        return 0


class Buffered(Plain):
    name = "buffered"

    def create(self, size_hint=None):
        return BufferWriter(self.blobs)


class Response(Download):
    def __init__(self, content, start, end):
        self.size_bytes, self.stream = len(content), io.BytesIO(content[start:end])

    def read(self, count):
        return self.stream.read(count)

    def close(self): ...


class Parts(Upload):
    def __init__(self, service, name):
        self.service, self.name, self.parts = service, name, {}

    def put_part(self, number, content, is_last):
        self.parts[number] = bytes(content)

    def complete(self, size_bytes):
        self.service.put(self.name, b"".join(self.parts.values()))

    def abort(self): ...


class Service(Upstream):
    def __init__(self):
        self.objects = {}

    def classify(self, error):
        return Trouble(Kind.MISSING, "missing") if isinstance(error, KeyError) else None

    def put(self, name, content):
        self.objects[name] = bytes(content), Entry(name, len(content), now_ms())

    def begin(self, name):
        return Parts(self, name)

    def get(self, name, start, end):
        return Response(self.objects[name][0], start, end)

    def size(self, name):
        return self.objects[name][1].size_bytes

    def delete(self, name):
        self.objects.pop(name, None)

    def page(self, prefix, cursor):
        return Page([entry for _, entry in self.objects.copy().values() if entry.name.startswith(prefix)], None)

    def close(self): ...


class Remote(RemoteStorage):
    name, shared = "remote", False

    @classmethod
    def from_config(cls, config):
        service = Service()
        return cls(lambda: service, prefix="frozen/")
