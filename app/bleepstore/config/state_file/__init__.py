"""The state file, which declares identities, notification targets and buckets. admin/state_file/ applies it."""
