"""Provide the calls of the package `cryptography` that a simulated swarm makes, in a browser.

The primitives come from the noble libraries, and the encodings from asn1crypto. The results have
the same bytes as those of `cryptography`, or a saved session wouldn't replay natively. The keys
protect nothing: they exist only inside a simulation.
"""
