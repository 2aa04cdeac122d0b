"""Servers and clusters as an operator runs them: their processes, commands, failures and stored formats."""
