"""Linux' own client on small files: nodes with and without early answers, and Samba's smbd, by turns."""

import statistics
from collections import defaultdict

from harness.cluster import STRICT
from harness.guest import guest, with_background_packets
from harness.host import folder, start, until
from harness.kinds import on_machines
from harness.machines import NODES, machine, on
from harness.options import OPTIONS

TIMES_SMBD_MAX = 1.5
WORK = {"unpack": "unpack an archive", "renames": "1,200 renames", "remove": "`rm -rf`"}
SMBD = """
[global]
{folders}
disable netbios = yes
map to guest = bad user
guest account = root
[smbd]
path = {share}
read only = no
guest ok = yes
"""
CLIENT = """
mkdir /run/m
tar chf /run/tree.tar -C /usr/lib --exclude=__pycache__ --exclude='*.so*' --exclude='*.a' $(cd /usr/lib; ls -d python3.* | head -1)
clock() { local begun=$EPOCHREALTIME; "${@:2}" && echo "took $1 ${share#*/} $begun $EPOCHREALTIME"; }
for round in $(seq ROUNDS); do for share in 1/share 9/smbd; do
    mount -t cifs //10.0.0.$share /run/m -o guest,vers=3.1.1 && mkdir /run/m/tree || break
    clock unpack tar xf /run/tree.tar -C /run/m/tree
    for file in {1..500}; do printf %1000s >/run/m/tree/s$file; done
    clock renames perl -e 'chdir "/run/m/tree"; rename("s$_", "t$_") && rename("t$_", "s$_") || die $! for 1..300, 1..300'
    clock remove sh -c "rm -rf /run/m/tree/*"
    rmdir /run/m/tree
    umount /run/m
done; done
echo ended
sleep infinity
"""


def measure(share_keys: str, rounds: int) -> dict[str, tuple[float, float]]:
    """The median seconds of each kind of work, on the nodes and on smbd."""
    with on_machines(smb="") as cluster, machine(9):
        for node in NODES:
            cluster.edit(node, "continuously_available = true", f"anonymous = true\n{share_keys}")
        keys = ("lock directory", "state directory", "cache directory", "private dir", "pid directory", "ncalrpc dir")
        samba = folder("samba")
        (samba / "smb.conf").write_text(SMBD.format(folders="\n".join(f"{key} = {samba}/{key.split()[0]}" for key in keys), share=folder("smbd")))
        for key in keys:
            (samba / key.split()[0]).mkdir()
        start(samba / "log", *on(9), "smbd", "--foreground", "--debug-stdout", "--configfile", samba / "smb.conf")
        cluster.settle()
        with guest(113, CLIENT.replace("ROUNDS", str(rounds))) as own, with_background_packets(113):
            until("the client has ended", lambda: "ended" in (own / "output").read_text(), seconds=300 * rounds)
    times: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    took = [line.split()[1:] for line in (own / "output").read_text().splitlines() if line.startswith("took")]
    assert len(took) == 2 * len(WORK) * rounds, (own / "output").read_text()
    for work, share, begun, ended in took:
        times[work][share].append(float(ended) - float(begun))
    return {WORK[work]: (statistics.median(of["share"]), statistics.median(of["smbd"])) for work, of in times.items()}


def compare(label: str, share_keys: str, bar: float | None) -> None:
    rounds, missed = min(OPTIONS.rounds, 7), []
    for work, (ours, smbd) in measure(share_keys, rounds).items():
        if bar and ours > bar * smbd:
            missed.append(work)
        print(f"        | {label}: {work} | {ours:.2f} s | {smbd:.2f} s | {ours / smbd:.2f} |")
    assert rounds < 5 or not missed, missed


def check_small_files_with_early_answers() -> None:
    compare("Linux, early answers", "", TIMES_SMBD_MAX)


def check_small_files_through_the_log() -> None:
    compare("Linux", STRICT, None)
