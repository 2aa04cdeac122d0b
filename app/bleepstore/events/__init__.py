"""Tells other systems about changes: bucket notifications, the event queue, and the targets that both deliver to."""
