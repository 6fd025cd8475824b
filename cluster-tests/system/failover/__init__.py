"""Clients whose node is lost: addresses, the witness and fences."""
