"""Programs on a mount of Linux 6.12: links, the POSIX extensions, and failovers."""
