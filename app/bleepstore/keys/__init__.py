"""Master keys, which wrap the data keys of objects: a key ring from the configuration, AWS KMS or Vault.

May import `domain`, `config`, `runtime` and `util`.
"""
