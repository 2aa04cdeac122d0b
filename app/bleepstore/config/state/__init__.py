"""The state file, which declares identities, notification targets and buckets. admin/declared/ applies it."""
