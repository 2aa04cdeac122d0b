"""MinIO's distributed command line, `server http://node{1...4}/data{1...2}`. See specs/decisions/0072.

* `urls` turns the arguments into nodes.
* `own_node` finds this process among them.
* `settings` gives that node's settings, and records them for the other commands.
"""
