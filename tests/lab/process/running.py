"""Runs single functions as programs in the lab."""

from simswarm import lab


class Quiet(lab.Process):
    """Answers no client."""

    def serve(self, command):
        raise lab.Refused


def results_of(main, *faults, members=1, seed=1, **settings) -> list:
    """Return the results of `main(adapter)` at all boots."""
    results = []

    class Member(Quiet):
        def main(self):
            results.append(main(self))

    plan = lab.Plan(seed=seed, members=members, clients=0, faults=faults, **settings)
    outcome = lab.run_plan(Member, plan, ignore="progress")
    assert not outcome.violated, outcome.message
    return results
