// The request layer: the way of the newest request (data from network_history.py).

const EARLIER_REQUESTS = 5; // their outcomes are listed, which shows the round robin

/** Return the requests that have ended by the displayed time, beginning with the newest. */
function listRecentRequests({ run, t }) {
  const end = lastUpTo(run.requests, t, (request) => request.t) + 1;
  return run.requests.slice(Math.max(0, end - 1 - EARLIER_REQUESTS), end).reverse();
}

const nameDestination = ({ name, entry, port }) => `${name ?? entry}${port ? `:${port}` : ""}`;

/**
 * Return the stops of a request, each with its node, what happened there, and the label of the hop
 * to it.
 */
function listStops(request) {
  const {
    source,
    caller,
    name,
    entry,
    port,
    service,
    address,
    target,
    answerer,
    backend,
    backend_node: backendNode,
    error,
    is_lost: isLost,
  } = request;
  const wanted = name ?? `port ${port}`;
  const stops = [
    source && {
      node: source,
      text: `${caller ?? "curl"} ${port ? "sends to" : "pings"} ${nameDestination(request)}`,
    },
    { node: entry, text: address ? `routes ${wanted} to ${address}` : wanted, hop: `to ${wanted}` },
    target && { node: target, text: answerer ?? address ?? service, hop: `to ${address}` },
    backend && { node: backendNode, text: backend, hop: `to ${backend}` },
  ].filter(Boolean);
  const last = stops.at(-1);
  if (isLost) Object.assign(last, { text: `✕ no reply from ${last.text}`, state: "dead", isLost });
  else if (error) Object.assign(last, { text: `✕ ${last.text}: ${error}`, state: "dead" });
  else Object.assign(last, { text: `✓ ${last.text} responds`, state: "alive" });
  return stops.map((stop, n) => ({ ...stop, number: n + 1 }));
}

LAYERS.requests = {
  countTracks: () => 2,

  card(node, frame) {
    const [request] = listRecentRequests(frame);
    return (
      request &&
      listStops(request)
        .filter((stop) => stop.node === node.name)
        .map(({ number, text, state = "passed" }) =>
          html("p", `note stop is-${state}`, html("b", {}, `${number}. `), text),
        )
    );
  },

  arrows(frame) {
    const [request] = listRecentRequests(frame);
    const stops = request ? listStops(request) : [];
    return stops.slice(1).map(({ node, number, hop, isLost }, n) => ({
      key: `${request.t} ${number}`,
      from: stops[n].node,
      to: node,
      label: `${number}. ${hop}`,
      kind: "request",
      isLost,
    }));
  },

  caption(frame) {
    const [request, ...earlier] = listRecentRequests(frame);
    if (!request)
      return html(
        "p",
        "muted",
        "No request yet. Run curl on a published port, or in a container with a service's name.",
      );
    const { t, port, answerer, target, backend, backend_node: backendNode, error, cause } = request;
    const outcome = error
      ? html("span", "alarm", `✕ ${error}${cause ? ` (${cause})` : ""}. `)
      : `✓ ${backend ?? answerer} on ${backendNode ?? target} responded. `;
    return html(
      "p",
      {},
      html(
        "b",
        {},
        `${port ? "Request" : "Ping"} to ${nameDestination(request)}, ended at ${formatTime(t)}: `,
      ),
      outcome,
      earlier.length > 0 &&
        html(
          "span",
          "muted",
          `Before it: ${earlier.map((old) => (old.error ? `✕ ${old.error}` : (old.backend ?? old.answerer))).join(", ")}.`,
        ),
    );
  },
};
