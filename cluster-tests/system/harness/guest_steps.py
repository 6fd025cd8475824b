"""Random operations of several users on a small tree. A guest runs them, so that a check can compare two servers."""

import contextlib
import os
import random
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

# The groups of each user, beginning with the primary one.
GROUPS = {0: [0], 1001: [2001], 1002: [2002, 2001], 1003: [2003]}
# The folders that exist before the first step, with their modes and their default ACLs.
FOLDERS = {"open": ("777", ""), "sticky": ("1777", ""), "team": ("2777", "u::rwx,g::rx,g:2001:rwx,o::-"), "plain": ("777", "u::rwx,g::rwx,o::r")}
VERBS = ["create"] * 4 + ["mkdir", "mkfifo", "chmod", "chmod", "chown", "chgrp", "grant", "link", "rename", "remove", "symlink", "append", "set times"]
MODES = [0o600, 0o640, 0o644, 0o660, 0o666, 0o604, 0o444, 0o700, 0o750, 0o755, 0o770, 0o777, 0o1777, 0o2775]


class Step(NamedTuple):
    verb: str
    uid: int
    path: str
    target: str
    mode: int
    umask: int
    other_uid: int
    # The bits of the mode that the step gives to anything but a folder.
    file_bits: int


def preparation(top: Path | str, has_posix_acls: bool) -> str:
    """A shell command that makes the first folders. Default ACLs need a server's own file system."""
    made = [f"install -d -g 2001 -m {mode} {top}/{name}" for name, (mode, _) in FOLDERS.items()]
    return "; ".join(made + [f"setfacl -d -m {default} {top}/{name}" for name, (_, default) in FOLDERS.items() if default and has_posix_acls])


def random_steps(seed: int, count: int, has_posix_acls: bool) -> list[Step]:
    """Windows permissions have no POSIX ACLs, and only a folder has more than nine bits there."""
    pick = random.Random(seed).choice
    paths, users = [f"{folder}/{name}" for folder in FOLDERS for name in ("a", "b", "a/c")], list(GROUPS)
    verbs = [verb for verb in VERBS if has_posix_acls or verb != "grant"]
    file_bits = 0o7777 if has_posix_acls else 0o777
    return [Step(pick(verbs), pick(users), pick(paths), pick(paths), pick(MODES), pick([0, 0o022, 0o077]), pick(users[1:]), file_bits) for _ in range(count)]


@contextlib.contextmanager
def acting_as(uid: int, umask: int = 0) -> Iterator[None]:
    before = os.umask(umask)
    os.setgroups(GROUPS[uid])
    os.setegid(GROUPS[uid][0])
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)
        os.umask(before)


def carry_out(top: Path, step: Step) -> None:
    path, target = top / step.path, top / step.target
    match step.verb:
        case "create":
            os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, step.mode & step.file_bits))
        case "mkdir":
            path.mkdir(step.mode)
        case "mkfifo":
            os.mkfifo(path, step.mode & step.file_bits)
        case "chmod":
            path.chmod(step.mode if path.is_dir() else step.mode & step.file_bits)
        case "chown":
            os.lchown(path, step.other_uid, -1)
        case "chgrp":
            os.lchown(path, -1, GROUPS[step.other_uid][0])
        case "grant" if path.is_file() and path.stat().st_uid != step.other_uid:
            subprocess.run(["nfs4_setfacl", "-a", f"A::{step.other_uid}:RW", path], check=True, capture_output=True)
        case "symlink":
            path.symlink_to("nowhere")
        case "append" if path.is_file():
            with path.open("ab") as file:
                file.write(b"more")
        case "set times":
            os.utime(path, (1, 1), follow_symlinks=False)
        case "link":
            os.link(path, target)
        case "rename":
            path.rename(target)
        case "remove":
            (os.rmdir if path.is_dir() else os.unlink)(path)


def describe(path: Path) -> str:
    """The mode and the owners, and what each user may do."""
    if not os.path.lexists(path):
        return "missing"
    facts, rights = path.lstat(), []
    for uid in list(GROUPS)[1:]:
        with acting_as(uid):
            rights.append("".join(letter for letter, bit in zip("rwx", (4, 2, 1), strict=True) if os.access(path, bit, effective_ids=True)))
    return f"{stat.filemode(facts.st_mode)} {facts.st_uid}:{facts.st_gid} {rights}"


def outcome(top: Path, step: Step) -> str:
    try:
        with acting_as(step.uid, step.umask):
            carry_out(top, step)
    except (OSError, subprocess.CalledProcessError):
        return "refused"
    return describe(top / (step.target if step.verb in ("link", "rename") else step.path))
