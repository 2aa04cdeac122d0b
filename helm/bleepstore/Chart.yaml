apiVersion: v2
name: bleepstore
description: An S3-compatible object store that starts with one command and loses nothing
type: application
version: 0.41.0
appVersion: "0.41.0"
kubeVersion: ">=1.28.0-0"
keywords: [s3, object-storage, storage]
