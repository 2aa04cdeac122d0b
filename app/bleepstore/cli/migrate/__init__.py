"""`bleepstore migrate`: its flags and its output. The package `bleepstore.migration` does the work."""
