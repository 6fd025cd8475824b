"""File systems with a mount for each node, and their defects."""
