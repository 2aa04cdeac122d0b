"""Providers of the master keys that wrap objects' data keys: a key ring from the configuration, AWS KMS or Vault.

May import `domain`, `config`, `runtime` and `util`.
"""
