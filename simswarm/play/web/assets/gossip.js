// The gossip layer: what each node believes about the others (data from network_history.py), and
// one probe at a time (data from gossip_history.py).

const MAX_PEERS = 4; // more nodes in one state are counted, not named
const PROBE_MS = 900; // the real time for which a probe is shown while the clock runs
const BELIEFS = {
  dead: { symbol: "✕", word: "dead", verdict: "is declared dead by" },
  suspect: { symbol: "?", word: "suspect", verdict: "is suspected by" },
  alive: { symbol: "✓", word: "alive" },
  left: { symbol: "–", word: "left" },
};

const nameNodes = (names) =>
  names.length > MAX_PEERS ? plural(names.length, "node") : names.join(", ");

/** Return each node's belief about each other node that it knows at the displayed time. */
function listBeliefs({ run, t }) {
  return (run.gossip ?? []).flatMap(([node, subject, track]) => {
    const [since, state] = track[lastUpTo(track, t)] ?? [];
    return state ? [{ node, subject, state, since }] : [];
  });
}

const isIndirect = ({ messages }) => messages.some(({ kind }) => kind === "ping-request");

/**
 * Return the direct messages of a probe and those of one relay, preferably one whose ack has
 * arrived.
 */
function selectMessages({ prober, target, messages }) {
  const findRelay = (message) =>
    [message.source, message.target].find((name) => name !== prober && name !== target);
  const relayed = messages.filter(findRelay);
  const best =
    relayed.find(
      ({ kind, target: to, fate }) => kind === "ack" && to === prober && fate === "arrived",
    ) ?? relayed.at(-1);
  return messages.filter(
    (message) => !findRelay(message) || findRelay(message) === findRelay(best),
  );
}

function describeProbe({ prober, target, messages }) {
  const relays = messages
    .filter(({ kind }) => kind === "ping-request")
    .map((message) => message.target);
  const ack = messages.find(
    ({ kind, target: to, fate }) => kind === "ack" && to === prober && fate === "arrived",
  );
  const help = relays.length ? `, gets no ack, and asks ${relays.join(", ")} to try` : "";
  return `${prober} pings ${target}${help}.${ack ? ` ✓ An ack arrives${ack.source === target ? "" : ` through ${ack.source}`}.` : ""} `;
}

LAYERS.gossip = {
  shown: { probe: null, since: 0 },

  /**
   * Return the probe to draw. While the clock runs, one stays long enough to be read, unless an
   * indirect one follows.
   */
  chooseProbe({ update: { probe, speed }, isLive }) {
    const { probe: old, since } = this.shown;
    if (probe?.number === old?.number) this.shown = { probe, since };
    else if (
      !isLive ||
      !speed ||
      !old ||
      !probe ||
      isIndirect(probe) ||
      performance.now() - since >= PROBE_MS
    ) {
      this.shown = { probe, since: performance.now() };
    }
    return this.shown.probe;
  },

  countTracks: ({ run }) => (run.gossip ? 4 : 0),

  arrows(frame) {
    const probe = this.chooseProbe(frame);
    return (probe ? selectMessages(probe) : []).map(
      ({ source: from, target: to, kind, label, fate }, n) => ({
        key: `${probe.number} ${from} ${to} ${label}`,
        from,
        to,
        label: `${n + 1}. ${label}`,
        kind: `${kind} ${fate === "travelling" ? fate : ""}`,
        isLost: fate === "lost",
      }),
    );
  },

  card(node, frame) {
    if (!frame.run.gossip || !isMember(node)) return null;
    const byState = groupBy(
      listBeliefs(frame).filter((belief) => belief.node === node.name),
      ({ state }) => state,
    );
    if (!byState.size)
      return html("p", "muted", node.outage ? "doesn't gossip" : "knows no other node");
    return html(
      "ul",
      { class: "beliefs", "aria-label": `whom ${node.name} knows by gossip` },
      Object.entries(BELIEFS)
        .filter(([state]) => byState.has(state))
        .map(([state, { symbol, word }]) => {
          const subjects = byState.get(state).map(({ subject }) => subject);
          return html(
            "li",
            { class: `note is-${state}`, title: subjects.join(", ") },
            html("b", {}, `${symbol} ${word}: `),
            nameNodes(subjects),
          );
        }),
    );
  },

  caption(frame) {
    if (!frame.run.gossip)
      return html(
        "p",
        "alarm",
        "Gossip is off in this scenario. To turn it on, set cluster.gossip to true.",
      );
    const doubts = listBeliefs(frame)
      .filter(({ state }) => BELIEFS[state].verdict)
      .sort((a, b) => a.since - b.since);
    const groups = [...groupBy(doubts, ({ subject, state }) => `${subject} ${state}`).values()];
    const sentences = groups.slice(-2).map((group) => {
      const [{ subject, state, since }] = group;
      return html(
        "b",
        {},
        `${subject} ${BELIEFS[state].verdict} ${nameNodes(group.map(({ node }) => node))} (first at ${formatTime(since)}). `,
      );
    });
    const probe = this.chooseProbe(frame);
    return [
      html("p", {}, sentences, probe && describeProbe(probe)),
      html(
        "p",
        "muted",
        "The arrows follow one probe at a time. A node that fails a probe is suspect, and then dead unless it objects. Each card shows its own view.",
      ),
    ];
  },
};
