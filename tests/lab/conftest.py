import pytest

from simswarm.lab import finding, hashseed


@pytest.fixture(autouse=True)
def few_processes(monkeypatch):
    """Don't start processes for each printed finding; `test_lab_hash_seed.py` tests those."""
    monkeypatch.setattr(finding, "find_hash_seed", lambda *_: hashseed.HashSeed())
