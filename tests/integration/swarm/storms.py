"""Hypothesis strategies for random commands and faults."""

from __future__ import annotations

from typing import Any, TypeAlias

from hypothesis import strategies as st

Drawn: TypeAlias = st.SearchStrategy[dict[str, Any]]
CUTS = [[["m1"]], [["leader"]], [["m1", "w1"], ["m2", "m3"]]]


def events(
    nodes: list[str],
    orders: Drawn,
    cut: list[str],
    *,
    orders_until: int,
    faults_until: int,
    max_events: int,
) -> st.SearchStrategy[list[dict[str, Any]]]:
    """Draw 3 to `max_events` orders and faults that end. `cut`: nodes to cut off, too. Times in
    seconds."""
    faults = st.one_of(
        st.builds(
            lambda target, lose: {"crash": {"target": target, "lose": lose}},
            st.sampled_from([*nodes, "leader"]),
            st.sampled_from(["nothing", "unsynced"]),
        ),
        st.builds(lambda target: {"pause": target}, st.sampled_from([*nodes, "leader"])),
        st.builds(lambda groups: {"partition": groups}, st.sampled_from([*CUTS, [cut]])),
    )
    return st.lists(
        st.one_of(
            st.builds(
                lambda at, order: {"at": f"{at}ms", **order},
                st.integers(0, orders_until * 1000),
                orders,
            ),
            st.builds(
                lambda at, fault, span: {"at": f"{at}ms", **fault, "for": f"{span}s"},
                st.integers(0, faults_until * 1000),
                faults,
                st.integers(1, 30),
            ),
        ),
        min_size=3,
        max_size=max_events,
    )
