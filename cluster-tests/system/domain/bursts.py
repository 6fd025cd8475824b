"""Many logons with NTLM at one moment, with a controller that is 30 ms away."""

import collections
import re
import resource
import select
import struct
import time
from pathlib import Path

import spnego
from harness.domain_controller import PASSWORD
from harness.host import equal
from harness.raw import outcome
from harness.raw_smb import SESSION_SETUP, Smb

from domain.member import joined
from domain.network import far_away

ALONE = "a burst takes all processors"
NO_LOGON_SERVERS, LOGON_FAILURE = "0xc000005e", "0xc000006d"


class Logon(Smb):
    """A client that has its challenge, and sends the response on `respond`."""

    def __init__(self, user: str, node: int, source: str = "") -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.ntlm = spnego.client(user, PASSWORD, protocol="ntlm", options=spnego.NegotiateOptions.use_ntlm)
        super().__init__(user, "", f"127.0.0.{node}", source)

    def request(self, challenge: bytes | None) -> bytes:
        token = self.ntlm.step(challenge) or b""
        return struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), 0) + token

    def log_on(self, user: str | None, previous: int = 0) -> None:
        answer = self.call(SESSION_SETUP, self.request(None))
        self.session, self.response = struct.unpack_from("<Q", answer, 40)[0], self.request(answer[72:])

    def connect(self, share: str) -> None:
        """A logon needs no share."""

    def respond(self) -> "Logon":
        self.send(SESSION_SETUP, self.response)
        return self

    def has_verdict(self) -> bool:
        poll = select.poll()
        poll.register(self.socket, select.POLLIN)
        while not self.answers and poll.poll(0):
            self.take_message()
        return bool(self.answers)


def at_once(clients: list[Logon]) -> list[Logon]:
    return [client.respond() for client in clients]


def verdicts(clients: list[Logon]) -> dict[str, int]:
    counted = collections.Counter(outcome(client.receive) for client in clients)
    for client in clients:
        client.disconnect()
    return dict(counted)


def accepted_connections() -> int:
    return int(re.findall(r"(?m)^Tcp: \d.*", Path("/proc/net/snmp").read_text())[0].split()[6])


def check_a_burst_a_flood_and_a_kill() -> None:
    with joined(3) as cluster, far_away(30):
        leader = cluster.leader()
        follower = leader % 3 + 1
        clients = [Logon(r"EXAMPLE\alice", number % 3 + 1) for number in range(1000)]
        before, begun = accepted_connections(), time.monotonic()
        at_once(clients)
        # A new password replaces the channel under the logons.
        cluster.do("domain", "change-password")
        equal(verdicts(clients), {"OK": 1000})
        further = accepted_connections() - before
        print(f"        1,000 logons in {time.monotonic() - begun:.1f} s, with {further} further connections to nodes")
        assert further < 50, further

        alice = Logon(r"EXAMPLE\alice", follower, "127.0.0.77")
        flood = at_once([Logon(r"EXAMPLE\nobody", follower) for _ in range(400)])
        equal(verdicts([alice.respond()]), {"OK": 1})
        assert sum(client.has_verdict() for client in flood) < 300, "alice has waited for the flood"
        equal(verdicts(flood), {LOGON_FAILURE: 400})

        # Only the eight logons that have their turn may be lost with the leader.
        clients = at_once([Logon(r"EXAMPLE\alice", follower) for _ in range(200)])
        cluster.kill(leader)
        seen = verdicts(clients)
        assert seen["OK"] >= 192 and set(seen) <= {"OK", NO_LOGON_SERVERS}, seen
