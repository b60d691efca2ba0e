// The page that steps through Raft, or a protocol of the lab (data from protocol.py).
// Times are in seconds.

const MAX_ROWS = 300; // more steps than this are drawn only near the selected one, and on scrolling
const NEAR_ROWS = 10;
const LOG_ENTRIES = 12; // entries in one line of a log

class ProtocolPage {
  constructor({ nodes, steps, initial, first, opening, omitted, predict }) {
    Object.assign(this, { nodes, steps, first, predict, unfolded: false, rows: new Map() });
    let states = initial;
    steps.forEach((step, position) => {
      if (step.state)
        states = states.map((state, n) => (nodes[n] === step.node ? step.state : state));
      Object.assign(step, { number: first + position, states });
    });
    this.hasStates = initial.some(Boolean) || steps.some((step) => step.change);
    const isVisible = (step) => this.isVisible(step);
    const isChange = (step) => step.change || step.fault;
    const arrival = () => this.current.sent?.find(([, , number]) => number !== null)?.[2];
    this.buttons = commands([
      ["ArrowUp", "Back", () => this.move(-1, isVisible)],
      ["ArrowDown", "Step", () => this.move(1, isVisible)],
      ["p", "Previous change", () => this.move(-1, isChange)],
      ["n", "Next change", () => this.move(1, isChange)],
      ["m", "To the sender", () => this.seek(this.current.origin?.[0])],
      ["r", "To the receiver", () => this.seek(arrival())],
      ["Home", "First", () => this.seek(first)],
      ["End", "Last", () => this.seek(steps.at(-1).number)],
      ["a", "All steps", () => this.unfold(!this.unfolded)],
      ["h", "Hide later steps", () => this.hideLaterSteps(!this.predict)],
    ]);
    this.body = html("tbody");
    this.arrows = svg("svg", { class: "arrows", "aria-hidden": true });
    this.heads = new Map(nodes.map((name) => [name, html("th", { scope: "col" }, name)]));
    const style = { "--column": `${Math.min(8, 28 / nodes.length)}vw` };
    const table = html(
      "table",
      { role: "grid", "aria-label": "steps", style },
      html(
        "thead",
        {},
        html("tr", {}, html("th", {}, "seconds"), [...this.heads.values()], html("th", {}, "step")),
      ),
      this.body,
    );
    this.panel = html(
      "div",
      { class: "steps", onscroll: () => this.extendRowsSoon() },
      html("div", "sheet", table, this.arrows),
    );
    this.state = html("section", {
      class: "state",
      tabindex: 0,
      "aria-label": "state after the selected step",
    });
    document.body.append(
      html("main", {}, this.panel, this.state),
      html(
        "footer",
        "controls",
        [...this.buttons.values()],
        omitted > 0 && `${omitted} more steps don't fit on this page.`,
      ),
    );
    addEventListener("resize", () => this.drawArrows());
    followLinks((link) => {
      const atTime =
        steps[
          Math.max(
            0,
            lastUpTo(steps, parseFloat(link.get("t")), (step) => step.t),
          )
        ];
      const linked = link.has("t") ? atTime : steps[parseInt([...link.keys()][0]) - first];
      this.show(linked ?? steps[opening - first]);
    });
  }

  isVisible(step) {
    return this.unfolded || step.key || step.opened;
  }

  move(direction, wanted) {
    let position = this.current.number - this.first + direction;
    while (this.steps[position] && !wanted(this.steps[position])) position += direction;
    this.seek(position + this.first);
  }

  /** Select a step if it is on this page, and store it in the URL. */
  seek(number) {
    const step = this.steps[number - this.first];
    if (!step) return;
    this.show(step);
    setAddress(`#${number}`);
  }

  unfold(all) {
    this.unfolded = all;
    for (const step of this.steps) step.opened = false;
    this.rows.clear();
    this.show(this.current);
  }

  hideLaterSteps(predict) {
    this.predict = predict;
    this.rows.clear();
    this.show(this.current);
  }

  show(step) {
    const takesFocus =
      document.activeElement === document.body || this.panel.contains(document.activeElement);
    const previous = this.rows.get(this.current?.number);
    previous?.removeAttribute("aria-selected");
    previous?.removeAttribute("tabindex");
    const isFirst = !this.current;
    this.current = step;
    const origin = this.steps[step.origin?.[0] - this.first];
    if (origin && !this.isVisible(origin)) this.rows.clear();
    for (const shown of [step, origin]) if (shown) shown.opened = true;
    if (this.predict || !this.rows.has(step.number)) this.drawRows(step, NEAR_ROWS);
    document.body.classList.toggle("predict", this.predict);
    this.buttons.get("h").setAttribute("aria-pressed", this.predict);
    this.buttons.get("a").setAttribute("aria-pressed", this.unfolded);
    this.drawState(step);
    this.markSelection(takesFocus && !isFirst);
    reveal(this.panel, this.rows.get(step.number));
    this.extendRowsSoon();
  }

  /** Draw the visible steps, or `reach` on each side of one if there are many; a gap is one row. */
  drawRows(centre, reach) {
    const steps = this.steps.slice(
      0,
      this.predict ? this.current.number - this.first + 1 : Infinity,
    );
    const visible = steps.filter((step) => this.isVisible(step));
    const count = visible.length > MAX_ROWS ? 2 * reach : visible.length;
    const start = clamp(visible.indexOf(centre) - reach, 0, visible.length - count);
    const drawn = visible.slice(start, start + count);
    this.edges = [start > 0 && drawn[0], start + count < visible.length && drawn.at(-1)];
    const rows = [];
    let next = 0;
    this.rows.clear();
    for (const step of drawn) {
      this.rows.set(step.number, this.stepRow(step));
      rows.push(
        this.foldRow(this.steps.slice(next, step.number - this.first)),
        this.rows.get(step.number),
      );
      next = step.number - this.first + 1;
    }
    setChildren(this.body, rows, this.foldRow(steps.slice(next)));
  }

  /** Draw further steps if the first or last one that is drawn has come into view. */
  extendRows() {
    const { scrollTop, scrollHeight, clientHeight } = this.panel;
    const edge =
      (scrollTop < 200 && this.edges[0]) ||
      (scrollHeight - scrollTop - clientHeight < 200 && this.edges[1]);
    if (!edge) return;
    const offset = this.rows.get(edge.number).offsetTop - scrollTop;
    const hadFocus = this.panel.contains(document.activeElement);
    this.drawRows(edge, MAX_ROWS / 3);
    this.markSelection(hadFocus);
    this.panel.scrollTop = this.rows.get(edge.number).offsetTop - offset;
  }

  extendRowsSoon() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.extendRows(), 150);
  }

  markSelection(takesFocus) {
    const row = this.rows.get(this.current.number);
    row?.setAttribute("aria-selected", true);
    row?.setAttribute("tabindex", 0);
    if (takesFocus) row?.focus({ preventScroll: true });
    this.drawArrows();
  }

  lifelines(step, dot) {
    return this.nodes.map((name, n) =>
      html(
        "td",
        `life ${this.hasStates ? (step.states[n]?.role ?? "down") : ""}`,
        name === step.node && dot,
      ),
    );
  }

  stepRow(step) {
    return html(
      "tr",
      { class: step.fault ? "fault" : "", onclick: () => this.seek(step.number) },
      html("td", {}, step.t.toFixed(4)),
      this.lifelines(step, html("span", step.change ? "dot changes" : "dot")),
      html("td", {}, stepWords(step), step.change && [" ", html("b", {}, `⇒ ${step.change}`)]),
    );
  }

  foldRow(steps) {
    if (!steps.length) return null;
    const quiet = !steps.some((step) => this.isVisible(step));
    const nearest = steps.at(steps[0].number > this.current.number ? 0 : -1);
    const onclick = () => {
      if (quiet) for (const step of steps) step.opened = true;
      this.seek(nearest.number);
    };
    const words = quiet
      ? `${plural(steps.length, "step")} without a change`
      : plural(steps.length, "more step");
    return html(
      "tr",
      { class: "fold", onclick },
      html("td"),
      this.lifelines(nearest),
      html("td", {}, `⋯ ${words}`),
    );
  }

  drawArrows() {
    const x = (node) => this.heads.get(node).offsetLeft + this.heads.get(node).offsetWidth / 2;
    const y = (number) => this.rows.get(number).offsetTop + this.rows.get(number).offsetHeight / 2;
    const [topmost] = this.rows.keys();
    const paths = [];
    for (const number of this.rows.keys()) {
      const step = this.steps[number - this.first];
      const [origin, sender] = step.origin ?? [];
      if (this.rows.has(origin) || origin < topmost) {
        const current = [number, origin].includes(this.current.number);
        const d = `M${x(sender)} ${origin < topmost ? 0 : y(origin)}L${x(step.node)} ${y(number)}`;
        paths.push(
          svg("path", {
            class: `${current ? "current" : ""} ${step.duplicate ? "duplicate" : ""}`,
            d,
          }),
        );
      }
      for (const [target, , arrival, dropped] of step.sent ?? []) {
        if (
          arrival !== null ||
          !this.heads.has(target) ||
          (!dropped && (this.predict || step.t === this.steps.at(-1).t))
        )
          continue;
        const reach = x(target) - x(step.node);
        const d = `M${x(step.node)} ${y(number)}l${reach - Math.sign(reach) * 22} 9m-3 -3l6 6m0 -6l-6 6`;
        paths.push(svg("path", { class: "lost", d }));
      }
    }
    setChildren(this.arrows, paths);
  }

  drawState(step) {
    const logs = step.states.map((state) =>
      state?.log.flatMap(([term, count]) => Array(count).fill(term)),
    );
    const longest = Math.max(
      ...logs.map((log, n) => (log ? step.states[n].compacted + log.length : 0)),
    );
    const sent = (step.sent ?? []).map(([target, text, arrival, dropped]) =>
      html(
        "li",
        {},
        html("b", {}, `→ ${target} `),
        text,
        arrival === null &&
          html(
            "span",
            dropped ? "alarm" : "alarm answer",
            ` ✕ ${dropped ? `dropped: ${dropped}` : "not delivered by the end"}`,
          ),
      ),
    );
    setChildren(
      this.state,
      html("h2", {}, `Step ${step.number}, at ${step.t.toFixed(4)} s`),
      html(
        "p",
        {},
        stepWords(step),
        step.origin &&
          html(
            "span",
            "muted",
            ` (sent ${((step.t - step.origin[2]) * 1000).toFixed(1)} ms earlier)`,
          ),
      ),
      html(
        "ul",
        "effects",
        step.details?.map((detail) => html("li", {}, detail)),
        sent,
      ),
      this.hasStates && [
        step.states.map((state, n) => state && memberCard(this.nodes[n], state, logs[n], longest)),
        html(
          "p",
          "muted",
          "A box is an entry with its term; solid if committed.",
          step.states.some((state) => state?.configs) && " A round one is a configuration entry.",
        ),
      ],
    );
  }
}

function stepWords({ node, text, fault, origin, duplicate }) {
  const who = origin ? `${node} ← ${origin[1]} ` : `${node} `;
  return [!fault && html("span", "muted", who), text, duplicate && " (duplicate)"];
}

const entryTitle = (index, term, commit) =>
  `entry ${index}, term ${term}, ${index <= commit ? "" : "not "}committed`;

/** Draw a log entry as a box with its term, solid if it is committed, and its index. */
function entryBox(index, term, commit) {
  return [
    html(
      "span",
      { class: index <= commit ? "task committed" : "task", style: hue(term) },
      `${term}`,
    ),
    html("small", {}, `${index}`),
  ];
}

/** Draw a member with the end of its log. Equal indexes of all members are in one column. */
function memberCard(name, state, log, longest) {
  const { role, commit, compacted, membership, configs = {} } = state;
  const last = compacted + log.length;
  const behind = Math.floor((longest - last) / LOG_ENTRIES) * LOG_ENTRIES;
  const base = Math.max(0, longest - behind - LOG_ENTRIES);
  const entries = [];
  const changes = [];
  for (let index = Math.max(base, compacted) + 1; index <= last; index++) {
    const term = log[index - compacted - 1];
    const change = configs[index];
    const title = entryTitle(index, term, commit) + (change ? `: ${change}` : "");
    if (change) changes.push(html("p", "muted", `entry ${index}: ${change}`));
    entries.push(
      html(
        "div",
        {
          class: change ? "config" : "",
          role: "img",
          title,
          style: { "grid-column": index - base },
        },
        entryBox(index, term, commit),
      ),
    );
  }
  const earlier = compacted ? [`snapshot up to ${compacted}`] : [];
  let index = compacted;
  for (const [term, count] of state.log) {
    if (index < base) earlier.push(`${index + 1}–${Math.min(index + count, base)} of term ${term}`);
    index += count;
  }
  return html(
    "div",
    `node${role === "down" ? " off" : ""}${role === "leader" ? " leads" : ""}`,
    html("div", "name", html("h3", {}, name), roleBadge(state)),
    (role !== "down" || last > 0) &&
      html("p", "muted", `${last ? `last index ${last}` : "empty log"} · commit index ${commit}`),
    membership && html("p", "muted", membership),
    earlier.length > 0 && html("p", "muted", `earlier entries: ${earlier.join(", ")}`),
    html("div", "log", entries),
    changes,
  );
}
