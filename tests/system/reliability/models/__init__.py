"""Comparisons with independent models of a bucket, of its listings and of the commit protocol."""
