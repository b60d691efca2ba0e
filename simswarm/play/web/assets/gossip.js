// The gossip layer: what each node believes about the others (data from network_history.py).

const MAX_PEERS = 4; // more nodes in one state are counted, not named
const BELIEFS = {
  dead: { symbol: "✕", word: "dead", verdict: "is declared dead by" },
  suspect: { symbol: "?", word: "suspect", verdict: "is suspected by" },
  alive: { symbol: "✓", word: "alive" },
  left: { symbol: "–", word: "left" },
};

const nameNodes = (names) => (names.length > MAX_PEERS ? plural(names.length, "node") : names.join(", "));

/** Return each node's belief about each other node that it knows at the displayed time. */
function listBeliefs({ run, t }) {
  return (run.gossip ?? []).flatMap(([node, subject, track]) => {
    const [since, state] = track[lastUpTo(track, t)] ?? [];
    return state ? [{ node, subject, state, since }] : [];
  });
}

LAYERS.gossip = {
  card(node, frame) {
    if (!frame.run.gossip || !isMember(node)) return null;
    const byState = groupBy(listBeliefs(frame).filter((belief) => belief.node === node.name), ({ state }) => state);
    if (!byState.size) return html("p", "muted", node.outage ? "doesn't gossip" : "knows no other node");
    return html("ul", { class: "beliefs", "aria-label": `whom ${node.name} knows by gossip` },
      Object.entries(BELIEFS).filter(([state]) => byState.has(state)).map(([state, { symbol, word }]) => {
        const subjects = byState.get(state).map(({ subject }) => subject);
        return html("li", { class: `note is-${state}`, title: subjects.join(", ") }, html("b", {}, `${symbol} ${word}: `), nameNodes(subjects));
      }));
  },

  caption(frame) {
    if (!frame.run.gossip) return html("p", "alarm", "Gossip is off in this scenario. To turn it on, set cluster.gossip to true.");
    const doubts = listBeliefs(frame).filter(({ state }) => BELIEFS[state].verdict).sort((a, b) => a.since - b.since);
    const groups = [...groupBy(doubts, ({ subject, state }) => `${subject} ${state}`).values()];
    const sentences = groups.slice(-2).map((group) => {
      const [{ subject, state, since }] = group;
      return html("b", {}, `${subject} ${BELIEFS[state].verdict} ${nameNodes(group.map(({ node }) => node))} (first at ${seconds(since)}). `);
    });
    return html("p", {}, sentences, html("span", "muted",
      "Each card shows that node's own view. A node that fails a probe is suspect, and then dead unless it objects in time."));
  },
};
