"""Parse the filters shared by the list and prune endpoints of images, containers and volumes.

Source: moby api/types/filters, daemon/prune.go.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.event_json import has_label
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.filters import Filters
from simswarm.docker.flags import BadValue
from simswarm.serve.request import ApiRequest
from simswarm.swarm.base.time import Instant


def get_filter_values(filters: Filters, key: str) -> list[str]:
    """Return all values of the filter named `key`."""
    return [value for name, value in filters if name == key]


def parse_bool_filter(filters: Filters, key: str) -> bool | None:
    """Return the value of a boolean filter, or None if the filter is absent."""
    values = get_filter_values(filters, key)
    is_on = "1" in values or "true" in values
    is_off = "0" in values or "false" in values
    if values and is_on == is_off:
        raise ApiError(400, f"invalid filter '{key}=[{' '.join(values)}]'")
    return is_on if values else None


def parse_until_filter(request: ApiRequest, filters: Filters) -> Instant | None:
    """Parse the `until` filter (a time or an age) as a client timestamp, or return None."""
    values = get_filter_values(filters, "until")
    if len(values) > 1:
        raise ApiError(400, "more than one until filter specified")
    try:
        return parse_timestamp(values[0], request.to_client_time(request.wall)) if values else None
    except BadValue as error:
        raise ApiError(400, str(error)) from None


def has_labels(labels: Mapping[str, str], filters: Filters) -> bool:
    """Return True if an object's labels pass the `label` and `label!` filters.

    The labels must match every `label` filter, and must not match all of the `label!` filters.
    """
    wanted, unwanted = (
        [has_label(labels, value) for value in get_filter_values(filters, key)]
        for key in ("label", "label!")
    )
    return all(wanted) and not (unwanted and all(unwanted))
