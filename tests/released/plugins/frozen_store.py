"""An engine with only the methods that release 0.1.0 requires. Never adapt it to a later release."""

from math import inf

from bleepstore import registry
from bleepstore.metadata.base import MetadataStore


class Minimal(MetadataStore):
    name, shared, inline_max_bytes, is_volatile = "minimal", False, 1_024, True

    def __init__(self, inner):
        self.inner = inner

    @classmethod
    def from_config(cls, config):
        return cls(registry.metadata_store("memory", config))

    def open(self):
        return self.inner.open()

    def close(self):
        return self.inner.close()

    def check(self):
        return self.inner.check()

    def create_bucket(self, new, op_id):
        return self.inner.create_bucket(new, op_id)

    def delete_bucket(self, name, op_id, now_ms):
        return self.inner.delete_bucket(name, op_id, now_ms)

    def bucket(self, name):
        return self.inner.bucket(name)

    def list_buckets(self, query):
        return self.inner.list_buckets(query)

    def set_versioning(self, name, versioning, op_id):
        return self.inner.set_versioning(name, versioning, op_id)

    def put_document(self, name, kind, body, op_id, generation=None):
        return self.inner.put_document(name, kind, body, op_id, generation)

    def look_up(self, bucket, key, version_id=None, *, inline=False):
        return self.inner.look_up(bucket, key, version_id, inline=inline)

    def publish(self, new, condition, op_id):
        return self.inner.publish(new, condition, op_id)

    def update_version(self, bucket, key, version_id, change, op_id):
        return self.inner.update_version(bucket, key, version_id, change, op_id)

    def remove(self, removal, condition, op_id):
        return self.inner.remove(removal, condition, op_id)

    def list_current(self, query, *, brief=False):
        return self.inner.list_current(query, brief=brief)

    def list_versions(self, query, *, brief=False):
        return self.inner.list_versions(query, brief=brief)

    def create_upload(self, upload, op_id):
        return self.inner.create_upload(upload, op_id)

    def upload(self, bucket, key, upload_id):
        return self.inner.upload(bucket, key, upload_id)

    def put_part(self, bucket, key, upload_id, part, op_id):
        return self.inner.put_part(bucket, key, upload_id, part, op_id)

    def parts(self, upload_id, first, last, limit):
        return self.inner.parts(upload_id, first, last, limit)

    def abort_upload(self, bucket, key, upload_id, op_id, now_ms):
        return self.inner.abort_upload(bucket, key, upload_id, op_id, now_ms)

    def list_uploads(self, query):
        return self.inner.list_uploads(query)

    def stale_uploads(self, before_ms, limit):
        return self.inner.stale_uploads(before_ms, limit)

    def garbage(self, before_ms, limit):
        return self.inner.garbage(before_ms, limit)

    def condemn(self, garbage_id, now_ms):
        return self.inner.condemn(garbage_id, now_ms)

    def forget(self, garbage_id, blobs):
        return self.inner.forget(garbage_id, blobs)

    def condemn_orphans(self, blobs, now_ms):
        return self.inner.condemn_orphans(blobs, now_ms)

    def unreferenced(self, blobs):
        return self.inner.unreferenced(blobs)

    def expire_condemned(self, before_ms, limit):
        return self.inner.expire_condemned(before_ms, limit)

    def move_blob(self, version, new, now_ms, *, sure_until_s=inf):
        return self.inner.move_blob(version, new, now_ms, sure_until_s=sure_until_s)

    def move_part(self, upload_id, part, new, now_ms, *, sure_until_s=inf):
        return self.inner.move_part(upload_id, part, new, now_ms, sure_until_s=sure_until_s)

    def remember_backend(self, name):
        return self.inner.remember_backend(name)

    def backends(self):
        return self.inner.backends()

    def scan_versions(self, after_sequence, limit, *, inline=False):
        return self.inner.scan_versions(after_sequence, limit, inline=inline)

    def scan_parts(self, after, limit):
        return self.inner.scan_parts(after, limit)

    def verify(self):
        return self.inner.verify()

    def usage(self, largest):
        return self.inner.usage(largest)

    def register_consumer(self, name):
        return self.inner.register_consumer(name)

    def unregister_consumer(self, name):
        return self.inner.unregister_consumer(name)

    def changes(self, after_sequence, limit):
        return self.inner.changes(after_sequence, limit)

    def acknowledge(self, consumer, sequence):
        return self.inner.acknowledge(consumer, sequence)

    def lease(self, name, holder, now_ms, ttl_ms):
        return self.inner.lease(name, holder, now_ms, ttl_ms)
