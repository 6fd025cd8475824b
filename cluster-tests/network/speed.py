"""Linux' own client on small files: nodes with and without early answers, and Samba's smbd, by turns."""

import statistics
from collections import defaultdict

import writer
from guest import guest
from host import folder, start, until
from machines import Cluster, machine, on

TIMES_SMBD_MAX = 1.5
SHARES = """
[[share]]
id = 2
name = "early"
path = "{early}"
anonymous = true
early_answers = true
[[share]]
id = 3
name = "plain"
path = "{plain}"
anonymous = true
"""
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
for round in $(seq ROUNDS); do for share in 1/early 9/smbd 1/plain; do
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


def check_small_files_from_linux() -> None:
    rounds = min(writer.ROUNDS, 7)
    with Cluster(smb="", more=SHARES.format(early=folder("early"), plain=folder("plain"))) as cluster, machine(9):
        keys = ("lock directory", "state directory", "cache directory", "private dir", "pid directory", "ncalrpc dir")
        samba = folder("samba")
        (samba / "smb.conf").write_text(SMBD.format(folders="\n".join(f"{key} = {samba}/{key.split()[0]}" for key in keys), share=folder("smbd")))
        for key in keys:
            (samba / key.split()[0]).mkdir()
        start(samba / "log", *on(9), "smbd", "--foreground", "--debug-stdout", "--configfile", samba / "smb.conf")
        cluster.settle()
        with guest(113, CLIENT.replace("ROUNDS", str(rounds))) as own:
            until("the client has ended", lambda: "ended" in (own / "output").read_text(), seconds=300 * rounds)
    times: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    took = [line.split()[1:] for line in (own / "output").read_text().splitlines() if line.startswith("took")]
    assert len(took) == 9 * rounds, (own / "output").read_text()
    for work, share, begun, ended in took:
        times[work][share].append(float(ended) - float(begun))
    missed = []
    for work, of_shares in times.items():
        early, plain, smbd = (statistics.median(of_shares[share]) for share in ("early", "plain", "smbd"))
        print(f"        {work}: smbd {smbd:.2f} s; {early / smbd:.2f} times that with early answers, {plain / smbd:.2f} without")
        if early > smbd * TIMES_SMBD_MAX:
            missed.append(work)
    assert rounds < 5 or not missed, missed
