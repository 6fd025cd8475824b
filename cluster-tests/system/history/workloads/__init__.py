"""The workloads. Each prepares its files on a share, and adds the loops of its clients."""

from collections.abc import Awaitable, Callable

from history.workloads import (
    data,
    delegations,
    handles,
    leases,
    locks,
    metadata,
    names,
    races,
    saves,
)
from history.world import World

WORKLOADS: dict[str, Callable[[World], Awaitable[None]]] = {
    "registers": data.registers,
    "cached-writes": data.cached_writes,
    "delegations": delegations.delegations,
    "nfs-4.2": delegations.minor_version_2,
    "appends": locks.appends,
    "saves": saves.saves,
    "names": names.names,
    "claims": races.claims,
    "jobs": races.jobs,
    "streams": races.streams,
    "leases": leases.leases,
    "metadata": metadata.metadata,
    "handles": handles.handles,
    "leased-writes": handles.leased_writes,
}
