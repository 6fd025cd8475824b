"""smbtorture's suites for sessions and pipes with Kerberos, beside the smbd of the domain controller."""

import re

from harness.domain_controller import NAS, PASSWORD, member
from harness.host import folder, output

# The tests of calls that are not there.
MAY_FAIL = {"NetDiskEnum", "NetRemoteTOD"}


def verdicts(target: str, *arguments: str) -> dict[str, str]:
    own = folder("torture")
    said = output("smbtorture", target, f"--basedir={own}", "--fullname", *arguments, seconds=900)
    (own / "output").write_text(said)
    return {name: verdict for verdict, name in re.findall(r"^(success|failure|error|skip): (.*?)(?: \[)?$", said, re.MULTILINE)}


def as_alice(share: str, suite: str, **options: object) -> dict[str, str]:
    settings = (f"--option=torture:{name}={value}" for name, value in options.items())
    return verdicts(f"//10.0.0.2/{share}", "-s", "/dev/null", "--use-kerberos=off", "-U", "alice%secret", *settings, suite)


def results(host: str, suite: str) -> dict[str, str]:
    target = f"ncacn_np:{host}" if suite.startswith("rpc") else f"//{host}/share"
    return verdicts(target, "--use-kerberos=required", "-U", f"administrator%{PASSWORD}", suite)


def check_sessions_and_pipes() -> None:
    failed: set[str] = set()
    with member() as cluster:
        cluster.settle()
        for suite in ("rpc.srvsvc", "rpc.lsa.lookupsids", "rpc.lsa.lookupnames", "rpc.handles.lsarpc", "smb2.session"):
            own, peer = results(NAS, suite), results("dc1.example.test", suite)
            scores = [list(found.values()).count("success") for found in (own, peer)]
            print(f"        {suite}: {scores[0]} of {len(own)} pass, and {scores[1]} on smbd", flush=True)
            assert own, suite
            failed |= {name for name, verdict in peer.items() if verdict == "success" and own.get(name) != "success"}
    unexpected = sorted(name for name in failed if name.rsplit(".", 1)[1] not in MAY_FAIL)
    assert not unexpected, unexpected
