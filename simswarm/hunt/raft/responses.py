"""Describes the key-value store's responses, for the report of a failure."""

from __future__ import annotations

from simswarm.hunt.raft.kv_state_machine import Done, Expired, Redirect
from simswarm.report.padding import omit_padding
from simswarm.report.sentences import truncate_to_one_line


def describe_response(response: object, *, has_output: bool) -> str:
    """Say how a client's request has ended, such as `succeeded at index 5`."""
    match response:
        case Done(index=index) if not has_output:
            return f"succeeded at index {index}"
        case Done(output=output, index=index):
            value = truncate_to_one_line(omit_padding(repr(output)))
            return f"succeeded at index {index} with {value}"
        case Redirect(leader=""):
            return "was refused, no leader is known"
        case Redirect(leader=leader):
            return f"was refused, the leader is {leader}"
        case Expired():
            return "was refused, the session has expired"
        case _:
            return "timed out, or the member was down"
