"""Read the filters that the lists and prunes of images, containers and volumes share.

Source: moby api/types/filters, daemon/prune.go.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.docker.api.errors import ApiError
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.filters import Filters, has_label
from simswarm.docker.flags import BadValue
from simswarm.serve.request import ApiRequest
from simswarm.swarm.base.time import Instant


def values_of(filters: Filters, key: str) -> list[str]:
    """List the values of one filter."""
    return [value for given, value in filters if given == key]


def switch_of(filters: Filters, key: str) -> bool | None:
    """Read a filter that is true or false; None if it isn't given."""
    values = values_of(filters, key)
    is_on, is_off = (not set(values).isdisjoint(words) for words in (("1", "true"), ("0", "false")))
    if values and is_on == is_off:
        raise ApiError(400, f"invalid filter '{key}=[{' '.join(values)}]'")
    return is_on if values else None


def until_of(request: ApiRequest, filters: Filters) -> Instant | None:
    """Read the filter `until`, a time or an age, as a time that clients are shown."""
    values = values_of(filters, "until")
    if len(values) > 1:
        raise ApiError(400, "more than one until filter specified")
    try:
        return parse_timestamp(values[0], request.shown(request.wall)) if values else None
    except BadValue as error:
        raise ApiError(400, str(error)) from None


def has_labels(labels: Mapping[str, str], filters: Filters) -> bool:
    """True if the labels match all filters `label`, and not all filters `label!`."""
    wanted, unwanted = (
        [has_label(labels, value) for value in values_of(filters, key)]
        for key in ("label", "label!")
    )
    return all(wanted) and not (unwanted and all(unwanted))
