"""Checks three nodes and their clients on machines of one network. Needs root, and runs in namespaces of its own."""

import argparse
import os
import sys
from pathlib import Path

# The package `harness` lies beside this program.
sys.path.append(str(Path(__file__).resolve().parents[1]))

import access
import alternatives
import catalog
import cephfs
import domain
import ganesha
import joining
import linux
import macs
import nfs
import pool
import scale
import speed
import torture
import versions
import witness
import writer
from harness.runner import checks_in, main

CHECKS = (pool, alternatives, linux, domain, witness, joining, catalog, access, nfs, versions, macs, cephfs, torture)
GROUPS = {module.__name__: module for module in (*CHECKS, speed, ganesha, scale)}

parser = argparse.ArgumentParser(prog="network", description=__doc__)
parser.add_argument("what", nargs="+", choices=GROUPS, help="groups of checks")
parser.add_argument("--programs", type=Path, default=Path("target/debug"), help="the folder that cargo has built into")
parser.add_argument("--only", default="", help="only checks with this in their name")
parser.add_argument("--rounds", type=int, default=1, help="how often each fault is timed; from 20 on the pool has to reach its bars")
parser.add_argument("--page", type=Path, help="write the figures of `speed` and `scale` into this page, such as docs/performance.md")
arguments = parser.parse_args()
if arguments.page and Path(os.environ.get("TENURE_BINARY", arguments.programs / "tenure")).resolve().parent.name != "release":
    parser.error("--page publishes figures of the profile `release` only: give --programs target/release")
writer.ROUNDS, speed.PAGE = arguments.rounds, arguments.page
checks = ((f"{what}: {name}", check) for what in arguments.what for name, check in checks_in(GROUPS[what]))
sys.exit(main(checks, arguments.only, arguments.programs))
