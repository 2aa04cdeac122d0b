"""Reads the drives of a stopped MinIO as the source of a migration. Nothing here writes. See specs/minio-volume.md.

* `xl_meta`, `s2`, `decryption` and `shards` parse the formats, and `drives` opens and walks the files.
* `catalog` joins them into objects, and `leftovers` names every file that is not part of one.
* `buckets`, `server_settings` and `identities` read MinIO's own objects in .minio.sys.
* `client` presents all of that to the rest of `migration` as a read-only S3 service.
* `survey` inspects a drive before the server takes it over.
"""
