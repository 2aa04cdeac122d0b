"""Requests that are cut off, wrong, expensive or very numerous."""
