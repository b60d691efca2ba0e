"""Defines hypothesis settings for tests that simulate a swarm, and registers them as a profile."""

from hypothesis import HealthCheck, Phase, settings

SETTINGS = settings(
    deadline=None,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow],
    # The explain phase traces every line and reruns the failure hundreds of times.
    phases=[phase for phase in Phase if phase is not Phase.explain],
    report_multiple_bugs=False,
)
"""Hypothesis settings for slow examples: `@settings(SETTINGS, max_examples=20)`."""
settings.register_profile("simswarm", SETTINGS)
