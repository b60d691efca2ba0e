"""The parts of a simulated machine: clock, disk, timers, and a container engine."""
