"""What a command learns from outside its settings before it runs. See specs/decisions/0087.

* `bitnami` finds the data directory of a container that was set up for Bitnami's MinIO image.
* `certs_dir` reads the further certificates and the CAs in `--certs-dir`.
* `record` tells other commands where a running server listens and keeps its data.
* `discovery` chooses the record that applies to a command.
* `roles` tells the image's health check that a container has only run `mc`.
"""
