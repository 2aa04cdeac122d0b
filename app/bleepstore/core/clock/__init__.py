"""The store's clock, which protects data from wrong system clocks, and the counter that detects database rollbacks."""
