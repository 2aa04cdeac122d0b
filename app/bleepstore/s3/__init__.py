"""The S3 protocol. `pipeline` routes, authenticates and authorises each request, then calls one of the `views`.

May import `core` and everything below it, except `metadata` and `storage`.
"""
