"""Real services as origins. Each bucket is written with its vendor's client, and read through a fault proxy."""

import json
import secrets
from contextlib import closing, contextmanager

from bleepstore.config import load_config
from bleepstore.origins.sources.factory import source_for
from loadtests.support import peers
from tests.support import emulators
from tests.support.commands import MASTER_KEY
from tests.support.components import WITH_CONDA, require, require_python
from tests.support.fault_proxy import FaultProxy
from tests.support.servers import RunningServer
from tests.system.migration.sides import client_of

S3_SERVICES = ("minio", "garage", "seaweedfs", "bleepstore")
SERVICES = (*S3_SERVICES, "gcp", "azure")


def started(kind, directory):
    """Return a context that yields an emulator's URL, or an S3 service's endpoint and keys."""
    return {"gcp": emulators.fake_gcs, "azure": emulators.azurite}.get(kind, lambda: _s3_service(kind, directory))()


@contextmanager
def _s3_service(kind, directory):
    if kind == "bleepstore":
        server = RunningServer(directory / "data").start()
        try:
            yield server
        finally:
            server.kill9()
        return
    program = require("weed", "seaweedfs/bin", WITH_CONDA) if kind == "seaweedfs" else require(kind, how=WITH_CONDA)
    options = {"environ": {"MINIO_KMS_SECRET_KEY": MASTER_KEY}} if kind == "minio" else {}
    with getattr(peers, kind)(directory, program, **options) as server:
        yield server.signer


def new_bucket(kind, service):
    return {"gcp": GcpBucket, "azure": AzureBucket}.get(kind, S3Bucket)(kind, service)


def listed(source):
    return {entry.key: entry for page in source.pages() for entry in page}


def read(source, entry, start=0, length=None):
    body = source.read(entry.key, entry.token, start, length or entry.size_bytes).body
    if isinstance(body, bytes):
        return body
    with closing(body):
        return b"".join(body)


class Bucket:
    def __init__(self, kind, url):
        self.kind, self.name, self.proxy = kind, f"origin-{secrets.token_hex(6)}", FaultProxy(url)

    def origin(self, options=(), **settings):
        """Return an entry of `storage.origins`."""
        return {"backend": self.backend, self.backend: self.settings | settings, **dict(options)}

    def source(self, options=(), environ=(), **settings):
        origins = json.dumps({"old": self.origin(options, **settings)})
        config = load_config({}, environ={"BLEEPSTORE_STORAGE_ORIGINS": origins, **dict(environ)})
        return source_for(config.storage.origins[0], config, "another-store")


class S3Bucket(Bucket):
    backend = "aws"

    def __init__(self, kind, service):
        super().__init__(kind, service.endpoint)
        self.s3 = client_of(service)
        self.s3.create_bucket(Bucket=self.name)
        self.settings = {
            "bucket": self.name, "endpoint_url": self.proxy.url, "use_path_style": True,
            "access_key_id": service.access_key, "secret_access_key": service.secret_key,
        }  # fmt: skip

    def put(self, key, body=b"x", metadata=None, encoding=None, tags=None, **more):
        more |= {"ContentEncoding": encoding} if encoding else {}
        more |= {"Tagging": "&".join(map("=".join, tags.items()))} if tags else {}
        self.s3.put_object(Bucket=self.name, Key=key, Body=body, ContentType="text/x", Metadata=metadata or {}, **more)

    def delete(self, key):
        self.s3.delete_object(Bucket=self.name, Key=key)

    def get(self, key):
        try:
            return self.s3.get_object(Bucket=self.name, Key=key)["Body"].read()
        except self.s3.exceptions.NoSuchKey:
            return None

    def keys(self):
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.name)
        return sorted(each["Key"] for page in pages for each in page.get("Contents", ()))

    def details(self, key):
        """Return the Content-Type, the Cache-Control and the metadata."""
        found = self.s3.head_object(Bucket=self.name, Key=key)
        metadata = {name.lower(): value for name, value in found["Metadata"].items()}
        return found["ContentType"], found.get("CacheControl"), metadata

    def tags(self, key):
        return {each["Key"]: each["Value"] for each in self.s3.get_object_tagging(Bucket=self.name, Key=key)["TagSet"]}

    def remove(self):
        self.s3.delete_bucket(Bucket=self.name)


class GcpBucket(Bucket):
    backend = "gcp"

    def __init__(self, kind, url):
        super().__init__(kind, url)
        nobody = require_python("google.auth.credentials").AnonymousCredentials()
        client = require_python("google.cloud.storage").Client("test", nobody, client_options={"api_endpoint": url})
        self._bucket = client.create_bucket(self.name)
        self.settings = {"bucket": self.name, "endpoint_url": self.proxy.url, "project": "test"}

    def put(self, key, body=b"x", metadata=None, encoding=None, tags=None):
        blob = self._bucket.blob(key)
        blob.metadata, blob.content_encoding = metadata, encoding
        blob.upload_from_string(body, "text/x")

    def delete(self, key):
        self._bucket.delete_blob(key)

    def get(self, key):
        blob = self._bucket.get_blob(key)
        return blob and blob.download_as_bytes(raw_download=True)

    def keys(self):
        return sorted(each.name for each in self._bucket.list_blobs())

    def details(self, key):
        blob = self._bucket.get_blob(key)
        return blob.content_type, blob.cache_control, blob.metadata or {}

    def remove(self):
        self._bucket.delete()


class AzureBucket(Bucket):
    backend = "azure"

    def __init__(self, kind, url):
        super().__init__(kind, url)
        self._sdk = require_python("azure.storage.blob", "azure-storage-blob")
        self.container = self._sdk.ContainerClient.from_connection_string(emulators.azure_connection(url), self.name)
        self.container.create_container()
        self.settings = {"container": self.name, "connection_string": emulators.azure_connection(self.proxy.url)}

    def put(self, key, body=b"x", metadata=None, encoding=None, **more):
        headers = self._sdk.ContentSettings("text/x", encoding)
        return self.container.upload_blob(
            key, body, metadata=metadata, content_settings=headers, overwrite=True, **more
        )

    def delete(self, key):
        self.container.delete_blob(key)

    def get(self, key):
        blob = self.container.get_blob_client(key)
        return blob.download_blob(decompress=False).readall() if blob.exists() else None

    def keys(self):
        return sorted(self.container.list_blob_names())

    def details(self, key):
        found = self.container.get_blob_client(key).get_blob_properties()
        return found.content_settings.content_type, found.content_settings.cache_control, found.metadata

    def tags(self, key):
        return self.container.get_blob_client(key).get_blob_tags()

    def remove(self):
        self.container.delete_container()
