"""Reads settings from the configuration file, the environment and the flags."""
