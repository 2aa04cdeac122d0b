"""Drivers that deliver messages to webhooks and brokers. Bucket notifications and the event queue share them.

`base.py` is the interface, and `factory.py` builds a driver from the settings. See docs/tasks/targets.md.
"""
