"""`python -m simswarm.door COMPONENT` runs `tools/doors`. It is in a checkout, not in the wheel."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tools.doors", run_name="__main__")
