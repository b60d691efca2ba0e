import pytest

from simswarm.lab import hashseed


@pytest.fixture(autouse=True)
def few_processes(monkeypatch):
    """Don't start processes for each printed finding; `test_lab_hash_seed.py` tests those."""
    monkeypatch.setattr(hashseed, "COMPARED_SEEDS", 0)
