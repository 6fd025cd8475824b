"""Programs on a mount of Linux: links, the POSIX extensions, and failovers."""
