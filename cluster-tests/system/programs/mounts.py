"""The cluster and the mount options that these tests share."""

from harness.cluster import Cluster
from harness.kinds import exporting
from harness.machines import V4

ANN = 1001
# The options of docs/clients.md. `nosharesock` makes each mount a client of its own.
PLAIN = f"user=ann,pass=secret,vers=3.1.1,hard,uid={ANN},gid={ANN},nosharesock"
POSIX = f"{PLAIN},noforceuid,noforcegid,posix,modefromsid,idsfromsid"


def with_ann() -> Cluster:
    cluster = exporting(f'addresses = ["{V4}/24 on eth0"]')
    cluster.do("user", "add", "ann", f"uid={ANN}", f"gid={ANN}")
    return cluster
