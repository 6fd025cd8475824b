"""Repeats the steps of all clients, at a rate that the machine can bear."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from harness.host import PATIENCE

from history.client import Refused, Unknown
from history.events import History, Wrong, now

Step = Callable[[], Awaitable[None]]
Pause = tuple[float, float]
# The pauses between two steps, in seconds. The long one outlasts a recall, so that the nodes cache again.
SHORT, MEDIUM, LONG = (0.05, 0.3), (0.3, 1.0), (2.3, 4.0)
# A loop with this pause makes its own between its requests. It does not queue, so it is always at work when a fault strikes.
ALWAYS = (0.0, 0.0)
# Further steps queue. Otherwise the nodes of a busy machine would miss their heartbeats all the time.
STEPS_AT_ONCE = 6
# A step gives its turn up after so many seconds. During a fault it does so sooner, or a node that hangs would stop the clients of the others.
TURN_SECONDS, TURN_SECONDS_IN_FAULT = 10, 1.5


class Loop(NamedTuple):
    name: str
    step: Step
    pause: Pause


class Loops:
    def __init__(self, history: History, pace: float) -> None:
        self.history, self.pace = history, pace
        self.all: list[Loop] = []
        self.tasks, self.turns, self.stops = asyncio.TaskGroup(), asyncio.Semaphore(STEPS_AT_ONCE), False
        # The loops that still have to finish a step for `each_gets_through`.
        self.owing: set[Loop] = set()
        # A fault is about to strike. Some clients then make no pause, so that it meets their requests.
        self.rush_until = 0.0
        self.has_fault = False

    @property
    def rushes(self) -> bool:
        return now() < self.rush_until

    async def attempt(self, step: Step) -> bool:
        """Returns false if a request had no sure outcome. An error that the step does not allow breaks a rule."""
        try:
            await step()
        except Unknown:
            return False
        except Refused as refusal:
            self.history.add(Wrong(f"error that the manual does not name ({refusal.request}: {refusal.status})", str(refusal)))
        return True

    def begin(self, step: Step) -> asyncio.Task[bool]:
        return self.tasks.create_task(self.attempt(step))

    async def take_step(self, loop: Loop) -> None:
        owed = loop in self.owing
        if await self.attempt(loop.step) and owed:
            self.owing.discard(loop)

    async def in_turn(self, loop: Loop) -> None:
        async with self.turns:
            if self.stops:
                return
            task, begun = self.tasks.create_task(self.take_step(loop)), now()
            while not task.done() and now() - begun < (TURN_SECONDS_IN_FAULT if self.has_fault else TURN_SECONDS):
                await asyncio.wait([task], timeout=0.5)
        await task

    async def repeat(self, loop: Loop) -> None:
        while not self.stops:
            await (self.take_step if loop.pause == ALWAYS else self.in_turn)(loop)
            end = now() + random.uniform(*loop.pause) * (1 if loop.pause == LONG else self.pace)
            await asyncio.sleep(0.01)
            while (left := end - now()) > 0 and not self.stops and loop not in self.owing:
                await asyncio.sleep(min(left, 0.5))

    def start(self) -> None:
        for loop in random.sample(self.all, len(self.all)):
            self.tasks.create_task(self.repeat(loop))

    async def each_gets_through(self) -> None:
        """Waits until each loop has made a whole step. So no workload can pass by doing nothing.

        On slow storage the queue alone takes minutes, so the time counts from the last loop that has got through.
        """
        self.owing, left, deadline = set(self.all), 0, 0.0
        while self.owing:
            if len(self.owing) != left:
                left, deadline = len(self.owing), now() + 2 * PATIENCE
            assert now() < deadline, f"these clients make no progress, without a fault: {sorted({loop.name for loop in self.owing})}"
            await asyncio.sleep(0.1)
