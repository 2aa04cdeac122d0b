"""The command lines of `bleepstore cluster`. The commands are in cluster.py."""

from __future__ import annotations

from bleepstore.cli.invocation import Command, Commands
from bleepstore.cli.spellings import add_dry_run, whole_seconds


def add_commands(group: Commands, run: Command) -> None:
    parser = group.add(
        "status",
        run,
        "Show the nodes and the progress of healing. The exit code is 0 if any one node can be stopped now.",
    )
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    parser.add_argument(
        "--wait",
        type=whole_seconds,
        default=0,
        metavar="DURATION",
        help="first wait until a node can be stopped, for up to this long, in seconds or as in 30m",
    )
    group.add("init", run, "Turn a stopped store with SQLite and the local backend into the first node of a cluster.")
    parser = group.add("join", run, "Add a new node, which must be running with an empty data directory.", "HOST:PORT")
    parser.add_argument("node_address", metavar="HOST:PORT", help="the new node's cluster.advertise_addr")
    parser = group.add("leave", run, "Move a node's blobs to the other nodes, and then remove it.", "NODE")
    parser.add_argument("node", metavar="NODE", help="the node's id")
    parser.add_argument(
        "--reduce-redundancy",
        action="store_true",
        dest="reduces_redundancy",
        help="accept that the remaining nodes survive fewer failures",
    )
    parser = group.add(
        "replace", run, "Rebuild a node that has lost its data, or was restored from a snapshot.", "NODE"
    )
    parser.add_argument("node", metavar="NODE", help="the id of the node, which must be running again under this id")
    parser.add_argument(
        "--address", default="", dest="node_address", metavar="HOST:PORT", help="the node's address, if it has changed"
    )
    parser = group.add(
        "rebalance", run, "Spread the blobs and voters again, after zones or sizes of disks have changed."
    )
    add_dry_run(parser, "only show what would change, and how much would move")
    group.add("move", run, "Resume a cluster after half of its nodes or more have restarted with new addresses.")
    parser = group.add("snapshot", run, "Make every node compact its Raft log. This is not a backup.")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    parser = group.add("recover", run, "Make the surviving node or disk the only voter, after most voters are lost.")
    parser.add_argument(
        "--accept-data-loss",
        action="store_true",
        dest="accepts_loss",
        help="confirm that the other voters are lost for good, and with them the writes that only they had",
    )
