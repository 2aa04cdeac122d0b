"""A node's supervisor process: its start, its files, and the steps that it repeats."""
