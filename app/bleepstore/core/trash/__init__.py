"""The trash: a hidden bucket that keeps the versions which another bucket has lost (specs/trash.md).

`commits` fills it, `entries` lists and empties it, `expiry` removes what is old, and `settings` turns it on and off.
`exposure` records what was public, and `successors` passes the setting on to a bucket that is created again.
The package `history` restores from it.
"""
