"""Runs a program in a guest as if it were a process of the host, or the other way round.

    python3 remote.py                       where the programs are to run
    python3 remote.py ADDRESS PROGRAM...    on the other side

The second command has the program's output and exit code. It passes SIGTERM on, and the program is
killed when that command ends.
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
    process = subprocess.Popen(link.recv(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    sending = threading.Lock()

    def send(message: tuple[int, bytes] | int) -> None:
        with sending, contextlib.suppress(OSError):
            link.send(message)

    def pass_output_on(descriptor: int) -> None:
        for line in (process.stdout if descriptor == 1 else process.stderr) or ():
            send((descriptor, line))

    def pass_signals_on() -> None:
        with contextlib.suppress(EOFError, OSError):
            while True:
                process.send_signal(link.recv())
        process.kill()

    outputs = [threading.Thread(target=pass_output_on, args=[descriptor], daemon=True) for descriptor in (1, 2)]
    for thread in (*outputs, threading.Thread(target=pass_signals_on, daemon=True)):
        thread.start()
    code = process.wait()
    for output in outputs:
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
    while isinstance(message := link.recv(), tuple):
        os.write(*message)
    return int(message)


if __name__ == "__main__":
    if sys.argv[1:]:
        sys.exit(run(*sys.argv[1:]))
    serve()
