"""The shares and mount options of docs/volumes.md bear what the CSI drivers and pods do with them.

The drivers themselves do not run. A guest makes their mounts and calls.
"""

import re
import shlex

import yaml
from harness.guest import guest
from harness.host import equal, has, logged, until
from harness.kinds import exporting
from harness.machines import POOL, ROOT, V4, holders

PAGE = (ROOT / "docs/volumes.md").read_text()
FS_GROUP = 2000
SCRIPT = """
modprobe -qa -d /run nfsv4
mkdir /run/share /run/volume
pod() {{ setpriv --reuid 1000 --regid 1000 --groups "$1" sh -c 'echo data >/run/volume/file && mv /run/volume/file /run/volume/kept'; }}
# The arguments are the type, the source, the options, and how the volume gets the pod's fsGroup.
claim() {{
    mount -t $1 $2 /run/share -o $3
    mkdir /run/share/claim /run/share/deleted
    touch /run/share/deleted/file
    rm -r /run/share/deleted
    umount /run/share
    mount -t $1 $2/claim /run/volume -o $3$4
    if [ $1 = nfs ]; then chgrp {group} /run/volume; chmod g+rwxs /run/volume; fi
    if pod 3000; then exit 1; fi
    pod {group}
    umount /run/volume
}}
(
set -ex
claim nfs {nfs[parameters][server]}:{nfs[parameters][share]} {nfs_options}
claim cifs {smb[parameters][source]} {smb_options},username=kubernetes,password=secret ,gid={group}
)
echo "ended with $?"
sleep infinity
"""


def check_a_claim_of_each_class() -> None:
    nfs, smb, _ = map(yaml.safe_load, re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL))
    with exporting(POOL) as cluster:
        for line in re.findall(r"(?m)^tenure (.*)", PAGE):
            cluster.do(*shlex.split(line.replace("/mnt/cephfs", str(cluster.root)).replace("10.0.1.", "10.0.0.")))
        until("a node has the address", lambda: holders(V4))
        script = SCRIPT.format(nfs=nfs, smb=smb, nfs_options=",".join(nfs["mountOptions"]), smb_options=",".join(smb["mountOptions"]), group=FS_GROUP)
        with guest(9, script) as own:
            logged((own / "output").read_text, "ended with")
            has((own / "output").read_text(), "ended with 0")
        for share in ("volumes", "pods"):
            equal((cluster.root / share / "claim/kept").read_text(), "data\n")
            assert not (cluster.root / share / "deleted").exists()
        kept = (cluster.root / "volumes/claim/kept").stat()
        equal((kept.st_uid, kept.st_gid), (1000, FS_GROUP))
