"""The command `salvage`, on damaged SQLite databases."""
