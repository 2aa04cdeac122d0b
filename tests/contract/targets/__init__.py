"""The tests of the drivers in events/targets, against real receivers and brokers."""
