"""Development tools that benchmark simswarm, record real swarms and write `results/`."""
