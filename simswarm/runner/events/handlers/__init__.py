"""Implements the actions of events, with one module for each subject.

    processes    crash, restart, pause, resume, container
    machines     disk, memory, clock, slow
    network      partition, link, heal
    images       image, push, registry
    commands     docker, join, leave, and short forms of docker commands such as scale or drain
    patches, calls, requests, ports, notes    the action of that name

A handler doesn't record its event: it returns the values of `handler_interface.py`. A
module with several actions declares their union, by which `event_executor.py` selects the handler.
"""
