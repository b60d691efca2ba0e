"""Tracks a cluster's committed and actual state during a run, for conditions and expectations."""
