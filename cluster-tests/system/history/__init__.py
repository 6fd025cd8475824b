"""The check from outside: what clients were told stays true under faults (docs/history.md)."""
