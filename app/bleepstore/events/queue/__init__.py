"""The server's event queue, which publishes the change feed to one broker. See specs/queue.md.

`envelope` turns changes into events, and `publisher` sends them. `dead_letters` keeps those that the broker refuses.
`confirmation` lets a request wait for the broker, and `losses` tells it which events were never confirmed.
"""

CONSUMER = "queue"  # the queue's name among the consumers of the feed
