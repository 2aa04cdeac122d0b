"""Real applications that keep their data in S3. The tests here and `make compare-applications` share them.

Each module defines an `APPLICATION`. The code that runs inside an application's own runtime is in programs/.
"""
