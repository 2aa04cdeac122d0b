"""The sweep, and the safeguards that keep it from deleting live data, such as ownership markers."""
