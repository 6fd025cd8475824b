"""The parts that tests of several subjects share: machines, mounts, clusters, clients and the runner."""
