"""Checks that Linux' own SMB and NFS clients read what they have written, while their node is killed again and again."""

import random
from collections import Counter
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path

from harness.guest import Linux, booted
from harness.host import equal
from harness.machines import holders
from harness.options import OPTIONS, require_known
from harness.runner import Checks

from history import verifier
from history.lab import POOL, STORAGES, Lab

SMB = "user=alice,pass=secret,vers=3.1.1,persistenthandles,hard"
# Linux' SMB client needs a few seconds to reconnect, and has to get work done between two kills.
BETWEEN_KILLS = (5, 9)
PAUSE_SECONDS = 0.05
# How long the programs may take for their last file.
LAST_FILE_SECONDS = 300


def verify(linux: Linux, point: Path, seed: int) -> verifier.Tally:
    return linux.call(verifier.verify, point, seed, OPTIONS.seconds, PAUSE_SECONDS * OPTIONS.pace, seconds=OPTIONS.seconds + LAST_FILE_SECONDS)


def contents_survive_kills(storage: str) -> None:
    dice, kills = random.Random(OPTIONS.seed), 0
    with Lab(STORAGES[storage]) as lab:
        lab.serve(["available"])
        with ThreadPoolExecutor() as calls, booted() as linux:
            smb, nfs = linux.mount(f"//{POOL[0]}/available", SMB, "cifs"), linux.mount(f"{POOL[0]}:/available")
            programs = [calls.submit(verify, linux, point, dice.getrandbits(32)) for point in (smb, smb, smb, nfs)]
            while not wait(programs, dice.uniform(*BETWEEN_KILLS), FIRST_COMPLETED).done:
                with lab.fault("kill", holders(POOL[0])[0]):
                    kills += 1
            tallies = [program.result() for program in programs]
            release = linux.run("uname -r")
    errors = sum((tally.errors for tally in tallies), Counter[str]())
    verified = [tally.verified_bytes >> 20 for tally in tallies]
    print(f"        Linux {release}, {kills} kills: {verified} MiB verified, failed calls: {dict(errors) or 'none'}", flush=True)
    equal([wrong for tally in tallies for wrong in tally.wrong], [])
    assert kills and all(tally.verified_bytes for tally in tallies), "a program has verified nothing"


def validate() -> None:
    require_known("--storage", OPTIONS.storage, STORAGES)


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield f"{storage}: contents survive kills", partial(contents_survive_kills, storage)
