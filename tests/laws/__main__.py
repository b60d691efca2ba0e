"""Check the laws for verdicts on numbered scenarios, and count the verdicts.

    python -m tests.laws [--scenarios 2000] [--first 0]

A violation is printed with its scenario, which `simswarm run` accepts as it is.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections import Counter
from random import Random

import simswarm
from tests.laws.laws import LAWS
from tests.laws.scenarios import generate_scenario


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--scenarios", type=int, default=2000, help="number of scenarios")
    parser.add_argument("--first", type=int, default=0, help="number of the first scenario")
    options = parser.parse_args()
    verdicts = Counter[str]()
    violations = 0
    for done, number in enumerate(range(options.first, options.first + options.scenarios), 1):
        random = Random(number)
        scenario = generate_scenario(random)
        run = simswarm.run(scenario)
        verdicts.update(result.verdict for result in run.expectations)
        for law in LAWS:
            for violation in law(scenario, run, random):
                violations += 1
                print(f"{number} {law.__name__}: {violation}\n  {json.dumps(scenario)}", flush=True)
        if done % 50 == 0 or done == options.scenarios:
            print(f"{done} scenarios, {violations} violations, {dict(verdicts)}", flush=True)
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
