// The Raft layer: the managers' logs and votes, and their messages (data from raft_history.py).

const SHOWN_MS = 450; // the real time for which a message is shown before the next one on its link
const STILL_MS = 1100; // older messages are not in a still picture; heartbeats are a second apart
const [LOG_COLUMNS, NARROW_LOG_COLUMNS] = [8, 5];

/**
 * Return the indexes that every card shows, beginning with the most important one. They lead back
 * from the end of each log in turn, so that the place where a lagging log differs stays in view.
 */
function chooseIndexes(members) {
  const ends = Object.values(members)
    .map(({ entries }) => entries.at(-1)?.index ?? 0)
    .sort((a, b) => b - a);
  const indexes = Array.from({ length: LOG_COLUMNS }, (_, back) =>
    ends.map((end) => end - back),
  ).flat();
  return [...new Set(indexes)].filter((index) => index > 0).slice(0, LOG_COLUMNS);
}

class RaftLayer {
  constructor() {
    this.selected = null; // the entry that the caption explains, with its node
    this.shown = new Map(); // by link, the message that is being shown, and since when
  }

  card({ name }, { update, redraw }) {
    const member = update.raft.members[name];
    if (!member) return null;
    const { term, vote, commit, entries, overwritten } = member;
    const button = (entry, kind, ...content) => {
      const isSelected = this.selected?.name === name && isSameEntry(this.selected, entry);
      const onclick = () => {
        this.selected = isSelected ? null : { name, ...entry };
        redraw();
      };
      return html(
        "button",
        { class: kind, "data-key": entry.index, "aria-pressed": isSelected, onclick },
        content,
      );
    };
    const indexes = chooseIndexes(update.raft.members);
    const column = (index, n) => {
      const isAfterGap = n > 0 && !indexes.includes(index - 1);
      const kind = `${isAfterGap ? " after-gap" : ""}${indexes.indexOf(index) >= NARROW_LOG_COLUMNS ? " optional" : ""}`;
      const entry = entries.find((other) => other.index === index);
      if (!entry) {
        const isOld = index <= (entries.at(-1)?.index ?? commit);
        const title = isOld ? `entry ${index} is too old to be shown` : `no entry ${index}`;
        return html(
          "span",
          { class: `absent${kind}`, title, role: "img", "aria-label": title },
          html("span", {}, isOld ? "…" : "–"),
          html("small", {}, `${index}`),
        );
      }
      const title = `${entryTitle(index, entry.term, commit)}: ${entry.text}`;
      return fill(
        button(entry, `entry${kind}`),
        { title, "aria-label": title },
        entryBox(index, entry.term, commit),
      );
    };
    return [
      html(
        "p",
        "vote",
        vote ? ["voted for ", html("b", {}, vote === name ? "itself" : vote)] : "no vote",
        ` in term ${term}`,
      ),
      html(
        "div",
        { class: "log", role: "group", "aria-label": `log of ${name}` },
        indexes.toSorted((a, b) => a - b).map(column),
      ),
      html("p", "commit", "commit index ", html("b", {}, `${commit}`)),
      overwritten.length > 0 &&
        html(
          "p",
          "overwritten alarm",
          "overwritten:",
          overwritten.map((entry) => [
            " ",
            button(entry, "link", `${entry.index} of term ${entry.term}`),
          ]),
        ),
    ];
  }

  caption({ update: { raft }, nodes }) {
    const members = Object.entries(raft.members);
    if (!members.length) {
      return html(
        "p",
        "muted",
        nodes.some((node) => node.role)
          ? "The logs of this time are no longer kept."
          : "Only managers have a Raft log.",
      );
    }
    const entry = this.selected;
    if (!entry) {
      const sample = (commit) =>
        html("span", { class: "log", "aria-hidden": true }, entryBox(1, 1, commit)[0]);
      const legend = html(
        "p",
        "muted",
        "A box is a log entry, colored by its term, above its index. Solid ",
        sample(1),
        " is committed, dashed ",
        sample(0),
        " isn't known to be. Select one to read it. ✕ A message doesn't arrive.",
      );
      // The legend is no news, but a screen reader needs the region before an entry is selected.
      return [html("p", { role: "status" }), legend];
    }
    const { commit, overwritten = [] } = raft.members[entry.name] ?? {};
    const isHeld = raft.members[entry.name]?.entries.some((other) => isSameEntry(other, entry));
    const title = isHeld
      ? entryTitle(entry.index, entry.term, commit)
      : `entry ${entry.index}, term ${entry.term}${overwritten.some((other) => isSameEntry(other, entry)) ? ", overwritten" : ""}`;
    return html("p", { role: "status" }, `On ${entry.name}, ${title}: `, html("b", {}, entry.text));
  }

  /**
   * Return one message per link. A still picture has the newest. While the clock runs, the messages
   * of a link take turns: a whole election lasts only milliseconds, and would never be seen.
   */
  arrows({ update, isLive, nodes }) {
    const isStill = !isLive || !update.speed;
    if (update.generation !== this.generation) this.shown.clear();
    this.generation = update.generation;
    const links = groupBy(update.raft.messages, ({ source, target }) =>
      [source, target].sort().join(" "),
    );
    return [...links].flatMap(([link, messages]) => {
      const message = isStill ? messages.at(-1) : this.takeTurn(link, messages);
      // The turns continue from here.
      if (isStill && isLive) this.shown.set(link, { message, since: 0 });
      if (isStill && message.age > STILL_MS) return [];
      const { number: key, source: from, target: to, label, kind, fate } = message;
      if (kind === "heartbeat" && nodes.find(({ name }) => name === from)?.role !== "leader")
        return []; // it has stepped down
      return {
        key,
        from,
        to,
        label,
        kind: `${kind} ${fate === "travelling" ? fate : ""}`,
        isLost: fate === "lost",
      };
    });
  }

  countTracks({ update }) {
    return clamp(Object.keys(update.raft.members).length, 0, MAX_COLUMNS - 1);
  }

  takeTurn(link, messages) {
    const current = this.shown.get(link) ?? { message: { number: 0 }, since: -Infinity };
    const next = messages.find(({ number }) => number > current.message.number);
    if (next && performance.now() - current.since >= SHOWN_MS)
      this.shown.set(link, { message: next, since: performance.now() });
    const { message } = this.shown.get(link);
    // The message's fate may have changed.
    return messages.find(({ number }) => number === message.number) ?? message;
  }
}

const isSameEntry = (a, b) => a.index === b.index && a.term === b.term;

LAYERS.raft = new RaftLayer();
