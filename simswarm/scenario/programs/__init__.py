"""Infers what a user's programs do: whom they call, where they store data, and how proxies route.

Swarm treats containers as black boxes, so a stack file doesn't state these facts. `inference` is
the entry point for calls and proxies, `service_data` for data, and `containers` for the behavior of
a single container. `routes` lists the sites behind a proxy, and `traefik` and `caddy` have the
rules of those proxies. `possible_needs` finds the calls that may exist although nothing shows them.

Knowledge of further images and proxies is a non-goal, so this package shouldn't grow.
"""
