"""Obey the hints for numbered scenarios that fail, and count those that then pass.

    python -m tests.advice stateless|any|referrals [--failures 100] [--first 0]
    python -m tests.advice journeys [--stacks 30] [--first 0] [--out DIR]

`referrals` follows the hints that name `audit`. A violation is printed with its scenario, which
`simswarm run` accepts as it is. `journeys` follows the audit's screen for numbered stacks.
"""

from __future__ import annotations

import argparse
import json
import sys
from itertools import islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from tests.advice.journeys import follow_audit
from tests.advice.obeying import obey_numbered_failures
from tests.advice.referrals import follow_numbered_referrals
from tests.advice.scenarios import generate_any_scenario, generate_stateless_release
from tests.advice.stacks import generate_stack

GENERATORS = {"stateless": generate_stateless_release, "any": generate_any_scenario}


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("kind", choices=[*GENERATORS, "referrals", "journeys"])
    parser.add_argument("--failures", type=int, default=100, help="number of failing scenarios")
    parser.add_argument("--first", type=int, default=0, help="number of the first scenario")
    parser.add_argument("--stacks", type=int, default=30, help="number of journeys")
    parser.add_argument("--out", type=Path, help="directory that keeps the files of each journey")
    options = parser.parse_args()
    if options.kind == "journeys":
        with TemporaryDirectory() as temporary:
            numbers = range(options.first, options.first + options.stacks)
            return count_surprises(numbers, options.out or Path(temporary))
    if options.kind == "referrals":
        return count_helpful_referrals(options.first, options.failures)
    failures = obey_numbered_failures(GENERATORS[options.kind], options.first)
    repaired = violations = 0
    for number, scenario, outcome in islice(failures, options.failures):
        verdict = "passes" if outcome.has_passed else "doesn't pass"
        print(f"{number} {verdict} after {len(outcome.hints)} hints", flush=True)
        repaired += outcome.is_repaired
        violations += len(outcome.violations)
        for violation in outcome.violations:
            print(f"  {violation}\n  {json.dumps(scenario)}")
    print(f"{repaired} of {options.failures} pass after at most 3 hints; {violations} violations")
    return 1 if violations else 0


def count_helpful_referrals(first: int, count: int) -> int:
    helpful = 0
    for number, scenario, has_helped in islice(follow_numbered_referrals(first), count):
        print(
            number, "helps" if has_helped else f"doesn't help: {json.dumps(scenario)}", flush=True
        )
        helpful += has_helped
    print(f"{helpful} of {count} referrals lead to a fix")
    return 0 if helpful >= 0.9 * count else 1


def count_surprises(numbers: range, out: Path) -> int:
    surprises = 0
    for number in numbers:
        directory = out / str(number)
        directory.mkdir(parents=True)
        journey = follow_audit(generate_stack(Random(number)), directory)
        print(number, "announced:", sorted(journey.announced), flush=True)
        for surprise in sorted(journey.surprises):
            print(f"  not announced: {surprise}", flush=True)
        surprises += len(journey.surprises)
    print(f"{surprises} surprises in {len(numbers)} journeys")
    return 1 if surprises else 0


if __name__ == "__main__":
    sys.exit(main())
