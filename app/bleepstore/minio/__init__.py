"""Starting as MinIO does. See specs/decisions/0087. This package may import every other one except `cli`.

* `launch` and `server_launch` load a command's configuration, with the help of the modules below.
* `bitnami` finds the data directory of a container that was set up for Bitnami's MinIO image.
* `certs_dir` reads the further certificates and the CAs in `--certs-dir`.
* `distributed` turns the URLs of `server URL…` into a cluster's settings.
* `take_over` copies the drive of a stopped MinIO before the first start.
* `record` tells other commands where a running server listens and keeps its data, and `discovery` chooses the record.
* `mc` is the image's `mc`, and `roles` tells the health check that a container has only run that.
* `gateway` says what replaces MinIO's command of that name.

MinIO's settings are in config/minio, its administration API in admin/minio, and its drives in migration/minio.
"""
