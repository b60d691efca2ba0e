"""Draws the physical network, and marks the single points of failure for the managers' quorum."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from textwrap import fill
from typing import TYPE_CHECKING

import networkx as nx

from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import COLOURS, FAULT, Cell, Drawing
from simswarm.scenario.model import Cluster
from simswarm.swarm.base.time import format_duration
from simswarm.worlds.sim.network.topology import PhysicalLink, PhysicalNetwork

if TYPE_CHECKING:
    from matplotlib.axes import Axes

COLUMNS = ("from", "to", "latency_seconds", "bits_per_second", "single_point_of_failure")
NAMED_NODES = 9
"""The maximum number of nodes named in a rack's label. The rest are only counted."""


def plot_topology(cluster: Cluster, *, ax: Axes | None = None) -> Drawing:
    """Draw the cluster's physical network: its racks, switches and links.

    The drawing's data table has one row for each link, and one for each node in a rack.
    """
    network = cluster.physical_network
    weak = [set(part) for part in network.single_points_of_failure(cluster.manager_names)]
    nodes = (*cluster.manager_names, *cluster.worker_names)
    if rest := tuple(node for node in nodes if node not in network.places):
        network = PhysicalNetwork({**network.racks, "no zone" if network.racks else "nodes": rest})
    legend = ["dashed: single point of failure for the quorum"] if weak else []
    canvas = Canvas("; ".join(["Topology", *legend]), ax, height=4.5)
    canvas.notes += legend
    axes = canvas.axes
    write = partial(axes.text, ha="center", va="center")
    places = _compute_layout(network)
    rows: list[dict[str, Cell]] = []
    for a, b, link in network.graph.edges(data="link"):
        (x1, y1) = places[a]
        (x2, y2) = places[b]
        is_weak = {a, b} in weak
        axes.plot((x1, x2), (y1, y2), "--" if is_weak else "-", color=FAULT if is_weak else "grey")
        share = 0.5 if y1 == y2 else 0.22  # near the rack, before links cross
        x, y = x1 + share * (x2 - x1), y1 + share * (y2 - y1)
        box = {"color": "white", "pad": 1}
        write(x, y, _format_link_label(link), size=canvas.get_font_size(7), bbox=box)
        values = (a, b, link.latency / 1e9, link.bandwidth * 8 or None, is_weak)
        rows.append(dict(zip(COLUMNS, values, strict=True)))
    for name, (x, y) in places.items():
        members = network.racks.get(name, ())
        box = {
            "boxstyle": "round,pad=0.6" if name in network.switches else "square,pad=0.6",
            "facecolor": "white",
            "edgecolor": FAULT if {name} in weak else COLOURS[0],
            "linestyle": "--" if {name} in weak else "-",
            "linewidth": 1.5,
        }
        write(x, y, _format_box_label(name, members), size=canvas.get_font_size(9), bbox=box)
        rows += [{"from": node, "to": name} for node in members]
    axes.set(xlim=(-1.3, 1.3), ylim=(-1.3, 1.3))
    axes.set_axis_off()
    return canvas.finish(COLUMNS, rows)


def _compute_layout(network: PhysicalNetwork) -> dict[str, tuple[float, float]]:
    """Place switches in rows above the racks, or all on a circle if rows would hide links."""
    graph = network.graph
    layers = list(nx.bfs_layers(graph, [name for name in graph if name not in network.switches]))
    layers = [[name for name in graph if name in layer] for layer in layers]
    hides_links = any(len(row) > 2 and graph.subgraph(row).number_of_edges() for row in layers)
    if hides_links or sum(map(len, layers)) < len(graph):
        return {name: (x, y) for name, (x, y) in nx.circular_layout(graph).items()}
    return {
        name: (
            1.3 * ((2 * column + 1) / len(layer) - 1),
            (2 * row + 1 - len(layers)) / max(1, len(layers) - 1),
        )
        for row, layer in enumerate(layers)
        for column, name in enumerate(layer)
    }


def _format_box_label(name: str, nodes: Sequence[str]) -> str:
    more = f" +{len(nodes) - NAMED_NODES}" if len(nodes) > NAMED_NODES else ""
    return f"{name}\n{fill(' '.join(nodes[:NAMED_NODES]) + more, 12)}".strip()


def _format_link_label(link: PhysicalLink) -> str:
    latency = format_duration(link.latency) if link.latency else ""
    megabits = link.bandwidth * 8 / 1e6
    speed = f"{megabits / 1000:g} Gbit/s" if megabits >= 1000 else f"{megabits:g} Mbit/s"
    return f"{latency}\n{speed if megabits else ''}".strip()
