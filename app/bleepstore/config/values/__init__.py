"""Parses and checks the values that have a structure of their own, such as users, master keys and targets."""
