"""The checks that need several settings at once, and therefore run after each setting has been parsed."""
