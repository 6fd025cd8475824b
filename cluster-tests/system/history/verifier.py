"""A program for a guest that changes files at random, and compares each read with what it has written."""

import errno
import mmap
import os
import random
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

BLOCK = 4096
BLOCKS_MAX, RUN_MAX = 768, 320
STEPS_PER_FILE = 60


@dataclass
class Tally:
    verified_bytes: int = 0
    # The calls that have failed, by their error. The contents of that file are unknown afterwards.
    errors: Counter[str] = field(default_factory=Counter)
    wrong: list[str] = field(default_factory=list)


def contents(versions: list[int], first: int = 0) -> bytes:
    """Each block names its version and its place, so that a wrong one tells where it is from. Version 0 is a hole."""
    return b"".join(b"v%07d at %04d" % (version, place) * (BLOCK // 16) if version else bytes(BLOCK) for place, version in enumerate(versions, first))


class WrongContents(Exception):
    pass


class VerifiedFile:
    def __init__(self, path: Path, dice: random.Random, tally: Tally) -> None:
        self.path, self.dice, self.tally, self.versions = path, dice, tally, list[int]()
        self.flags = os.O_RDWR | os.O_CREAT | dice.choice([0, 0, os.O_DIRECT])
        # O_DIRECT needs memory that is aligned.
        self.buffer, self.steps = memoryview(mmap.mmap(-1, BLOCKS_MAX * BLOCK)), list[str]()
        self.descriptor: int | None = os.open(path, self.flags)

    def opened(self) -> int:
        if self.descriptor is None:
            self.descriptor = os.open(self.path, self.flags)
        return self.descriptor

    def close(self) -> None:
        descriptor, self.descriptor = self.descriptor, None
        if descriptor is not None:
            os.close(descriptor)

    def write(self, first: int, count: int) -> None:
        versions = [len(self.steps)] * count
        self.buffer[: count * BLOCK] = contents(versions, first)
        if os.pwritev(self.opened(), [self.buffer[: count * BLOCK]], first * BLOCK) != count * BLOCK:
            raise OSError(errno.EIO, "a short write")
        self.versions += [0] * (first - len(self.versions))
        self.versions[first : first + count] = versions

    def read(self, first: int, count: int) -> None:
        """Reads from the server, and not from the guest's cache."""
        os.fsync(self.opened())
        os.posix_fadvise(self.opened(), 0, 0, os.POSIX_FADV_DONTNEED)
        expected = contents(self.versions[first : first + count], first)
        got = bytes(self.buffer[: os.preadv(self.opened(), [self.buffer[: len(expected)]], first * BLOCK)])
        if got != expected:
            at = next(at for at in range(0, len(expected), BLOCK) if got[at : at + BLOCK] != expected[at : at + BLOCK])
            raise WrongContents(f"{self.path} (flags {self.flags:o}) has {got[at : at + 16]!r} for {expected[at : at + 16]!r}, after {self.steps[-8:]}")
        self.tally.verified_bytes += len(got)

    def cut(self, blocks: int) -> None:
        os.ftruncate(self.opened(), blocks * BLOCK)
        self.versions = (self.versions + [0] * blocks)[:blocks]

    def step(self) -> None:
        first, count = self.dice.randrange(BLOCKS_MAX - RUN_MAX), self.dice.choice([1, 1, 4, 16, RUN_MAX])
        (kind,) = self.dice.choices(["write", "read", "cut", "close"], [10, 8, 1, 1])
        self.steps.append(f"{time.strftime('%X')} {kind} {first}+{count}")
        if kind == "write":
            self.write(first, count)
        elif kind == "read":
            self.read(first, count)
        elif kind == "cut":
            self.cut(first)
        else:
            self.close()


def verify(folder: Path, seed: int, seconds: float, pause: float) -> Tally:
    """Works on one new file after the other. A file with wrong contents stays."""
    dice, tally, end = random.Random(seed), Tally(), time.monotonic() + seconds
    while time.monotonic() < end and not tally.wrong:
        try:
            file = VerifiedFile(folder / f"{seed}-{dice.getrandbits(32):08x}", dice, tally)
            try:
                for _ in range(STEPS_PER_FILE):
                    file.step()
                    time.sleep(pause)
                file.read(0, BLOCKS_MAX)
            finally:
                file.close()
            file.path.unlink()
        except WrongContents as wrong:
            tally.wrong.append(str(wrong))
        except OSError as error:
            tally.errors[errno.errorcode[error.errno or 0]] += 1
            time.sleep(1)
    return tally
