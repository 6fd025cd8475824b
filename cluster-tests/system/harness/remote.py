"""Runs a program in a guest as if it were a local process.

    python3 remote.py ADDRESS PROGRAM...    on the host
    python3 remote.py                       in the guest

The host's process has the program's output and exit code. It passes SIGTERM on, and the program is
killed when that process ends.
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
from multiprocessing.connection import Client, Connection, Listener

PORT = 7001


def attend(link: Connection) -> None:
    process = subprocess.Popen(link.recv(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    sending = threading.Lock()

    def send(message: bytes | int) -> None:
        with sending, contextlib.suppress(OSError):
            link.send(message)

    def pass_output_on() -> None:
        for line in process.stdout or ():
            send(line)

    def pass_signals_on() -> None:
        with contextlib.suppress(EOFError, OSError):
            while True:
                process.send_signal(link.recv())
        process.kill()

    (output := threading.Thread(target=pass_output_on, daemon=True)).start()
    threading.Thread(target=pass_signals_on, daemon=True).start()
    code = process.wait()
    # A child of the program may keep the pipe open.
    output.join(1)
    send(code)


def serve() -> None:
    with Listener(("0.0.0.0", PORT), backlog=16) as listener:
        print("listening", flush=True)
        while True:
            threading.Thread(target=attend, args=[listener.accept()], daemon=True).start()


def run(address: str, *command: str) -> int:
    link = Client((address, PORT))
    link.send(command)
    signal.signal(signal.SIGTERM, lambda number, _: link.send(number))
    while isinstance(message := link.recv(), bytes):
        os.write(1, message)
    return int(message)


if __name__ == "__main__":
    if sys.argv[1:]:
        sys.exit(run(*sys.argv[1:]))
    serve()
