"""Checks the rules of access, the budgets and the certificates of a cluster from outside. Needs root, and runs in namespaces of its own."""

import argparse
import sys
from pathlib import Path

# This package, `harness` and `history` lie side by side.
sys.path[0] = str(Path(__file__).resolve().parents[1])

from harness.runner import checks_in, main

from guards import access, budgets, certificates, flood, gluster, restore, rules

GROUPS = {module.__name__.removeprefix("guards."): module for module in (rules, access, gluster, budgets, certificates, restore, flood)}

parser = argparse.ArgumentParser(prog="guards", description=__doc__)
parser.add_argument("what", nargs="+", choices=GROUPS, help="groups of checks; flood is a benchmark")
parser.add_argument("--programs", type=Path, default=Path("target/debug"), help="the folder that cargo has built into")
parser.add_argument("--only", default="", metavar="TEXT", help="only the checks with this in their name")
arguments = parser.parse_args()
checks = ((f"{what}: {name}", check) for what in arguments.what for name, check in checks_in(GROUPS[what]))
sys.exit(main(checks, arguments.only, arguments.programs))
