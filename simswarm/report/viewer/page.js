// Draws the swarm page (data from swarm.py) and the protocol page (data from protocol.py).
// A host page (see `build_host_page` in page.py) uses `RunView` and `Timeline` on their own.
// Text from a run only ever becomes a text node or an attribute's value.
"use strict";

const HUES = [205, 155, 310, 255, 85, 180, 345, 120];
const MAX_CARDS = 24; // with more nodes, each is a tile in a grid
const ROOMY_CARDS = 8; // with more nodes, the cards are smaller
const MAX_NEWS = 3; // story lines in the summary of the selected time
const TIGHT_MEMORY = 0.9; // from this share on, a node's memory usage is highlighted
const MAX_CHIPS = 160; // task labels on all cards together, or on the card of a selected node
const MAX_SYMBOLS = 12; // more tasks than this on a tile are counted
const MAX_VOLUMES = 3; // volumes without a warning that are named on a card
const MAX_WAITING = 8; // waiting tasks that are listed per reason
const MAX_ROWS = 300; // more steps than this are drawn only near the selected one, and on scrolling
const NEAR_ROWS = 10;
const LOG_ENTRIES = 12; // entries in one line of a log
const LETTER_WIDTH = 6.2; // of the text on a lane, in pixels
const FAULT_ROWS = 3; // further overlapping faults are drawn without a label
const SERVICE_LANES = 4; // with more services, the most affected ones get a lane
const PLAY_TICKS = 600; // a whole run plays in this many ticks
const TICK_MS = 50;
const BOX_LETTERS = 22; // a longer name is cut in the graph of calls
const [BOX_HEIGHT, ROW_HEIGHT, COLUMN_GAP] = [38, 48, 64]; // of that graph, in pixels

// ── both pages ──────────────────────────────────────────────────────────────────────────────

/** Create an element. `attributes` may be just its class; children that are false are skipped. */
function html(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

function svg(tag, attributes, ...children) {
  const { namespaceURI } = document.getElementById("symbols");
  return fill(document.createElementNS(namespaceURI, tag), attributes, children);
}

function fill(element, attributes, children) {
  if (typeof attributes === "string") attributes = { class: attributes };
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element[name] = value;
    // The policy forbids the attribute `style`, but not its properties.
    else if (name === "style") for (const key in value) element.style.setProperty(key, value[key]);
    else element.setAttribute(name, value);
  }
  return setChildren(element, children);
}

function setChildren(element, ...children) {
  element.replaceChildren();
  for (const child of children.flat(Infinity)) if (child) element.append(child);
  return element;
}

/**
 * Like `setChildren`, but copy the new children onto the existing ones with the same tag and
 * `data-key`. An element that is replaced would lose the focus, or a click that has begun.
 */
function updateChildren(element, ...children) {
  const keyOf = (node) => `${node.nodeName} ${node.dataset?.key}`;
  const existing = groupBy(element.childNodes, keyOf);
  arrange(
    element,
    children
      .flat(Infinity)
      .filter(Boolean)
      .map((child) => {
        const node = child instanceof Node ? child : new Text(child);
        const old = existing.get(keyOf(node))?.shift();
        return old ? copyNode(node, old) : node;
      }),
  );
}

function copyNode(source, target) {
  if (source instanceof Text) {
    if (target.data !== source.data) target.data = source.data;
    return target;
  }
  for (const name of target.getAttributeNames())
    if (!source.hasAttribute(name)) target.removeAttribute(name);
  for (const { name, value } of source.attributes) {
    if (target.getAttribute(name) === value) continue;
    if (name === "style") target.style.cssText = value;
    else target.setAttribute(name, value);
  }
  target.onclick = source.onclick;
  updateChildren(target, [...source.childNodes]);
  return target;
}

/** Make `nodes` the children of an element, without touching those that are in place. */
function arrange(element, nodes) {
  const wanted = new Set(nodes);
  for (const child of [...element.childNodes]) if (!wanted.has(child)) child.remove();
  let next = element.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else element.insertBefore(node, next);
  }
}

/** Return the position of the last item whose key is at most `limit`, or -1. */
function lastUpTo(items, limit, key = (item) => item[0]) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (key(items[middle]) <= limit) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

function groupBy(items, key) {
  const groups = new Map();
  for (const item of items) {
    const name = key(item);
    if (groups.has(name)) groups.get(name).push(item);
    else groups.set(name, [item]);
  }
  return groups;
}

const clamp = (value, low, high) => Math.max(low, Math.min(high, value));
const plural = (count, word) => `${count} ${word}${count === 1 ? "" : "s"}`;
const hue = (number) => ({ "--hue": HUES[Math.max(number, 0) % HUES.length] });

function roleBadge({ role, term }) {
  const text = role === "down" ? role : `${role === "leader" ? "★ " : ""}${role}, term ${term}`;
  return html("span", `badge role ${role}`, text);
}

/** Scroll a panel, and never the page around it, until the element is visible. */
function reveal(panel, element) {
  const [outer, inner] = [panel.getBoundingClientRect(), element.getBoundingClientRect()];
  if (inner.top < outer.top + 40 || inner.bottom > outer.bottom - 10) {
    panel.scrollTop += inner.top - outer.top - outer.height / 2;
  }
}

/** Bind each [key, label, action] to its key and to a button. Return the buttons by key. */
function commands(list) {
  const names = { ArrowLeft: "←", ArrowRight: "→", ArrowUp: "↑", ArrowDown: "↓", " ": "space" };
  const buttons = new Map();
  for (const [key, label, onclick] of list.filter(Boolean)) {
    buttons.set(key, html("button", { onclick }, label, html("kbd", {}, names[key] ?? key)));
  }
  addEventListener("keydown", (event) => {
    const { key, target } = event;
    if (event.ctrlKey || event.metaKey || event.altKey || !buttons.has(key)) return;
    if (key === " " && target.matches?.("button, summary")) return;
    if (target.matches?.("select")) return;
    event.preventDefault();
    buttons.get(key).click();
  });
  return buttons;
}

/** Call `go` with the parameters after `#`: now, and whenever the user follows a link. */
function followLinks(go) {
  const follow = (hash) => go(new URLSearchParams(hash.slice(1)));
  addEventListener("hashchange", () => follow(location.hash));
  for (const link of document.querySelectorAll("header a")) {
    link.onclick = (event) => {
      event.preventDefault(); // in a notebook's frame, the link would load the notebook
      follow(link.getAttribute("href"));
      setAddress(link.getAttribute("href"));
    };
  }
  follow(location.hash);
}

function setAddress(hash) {
  try {
    history.replaceState(null, "", hash);
  } catch {
    // A page in a notebook's frame has no URL.
  }
}

// ── the swarm page; times are milliseconds ──────────────────────────────────────────────────

const STATUSES = {
  running: "running",
  starting: "starting",
  stopping: "running, to be stopped",
  gone: "believed to run, but gone",
  abandoned: "gone, marked for shutdown",
};
const SYMBOLS = {
  running: "■",
  newer: "▲",
  starting: "□",
  stopping: "↓",
  gone: "×",
  abandoned: "·",
};
const EDGES = {
  call: "calls",
  inferred: "inferred (assumed)",
  optional: "optional",
  needs: "needs",
};
const taskSymbol = ({ status, version }) =>
  SYMBOLS[status === "running" && version?.newer ? "newer" : status];
const seconds = (t) => `${(t / 1000).toFixed(1)} s`;
const taskClass = (task) => `task ${task.status}${task.version?.newer ? " newer" : ""}`;
const runningOf = (count, { replicas }) =>
  `${count}${replicas === null ? "" : ` of ${replicas}`} running`;
const beliefAbout = (node) => (node.status ? `managers think: ${node.status}` : "not in a swarm");
const isMember = (node) => Boolean(node.status || node.role);
const faultsOf = (node) =>
  [
    node.outage === "booting" ? "booting…" : node.outage && `✕ ${node.outage}`,
    node.links,
    node.disk,
    node.remark,
  ].filter(Boolean);

/**
 * Describe a machine's memory (a `MemoryView` of tracks.py) at the time `now`, if it is declared.
 */
function memoryAt(memory, now) {
  if (!memory?.[1]) return null;
  const [initial, total, growth, since] = memory;
  const used = initial + (growth * (now - since)) / 1000;
  const [unit, size, digits] = total >= 2 ** 30 ? ["GiB", 2 ** 30, 1] : ["MiB", 2 ** 20, 0];
  const format = (bytes) => Number((bytes / size).toFixed(digits));
  return {
    text: `memory ${format(used)} of ${format(total)} ${unit}`,
    isTight: used >= TIGHT_MEMORY * total,
  };
}

/** List a node's volumes and directories (from node_data.py), beginning with those in trouble. */
function storedData(data) {
  const warned = data.filter(([, warning]) => warning);
  const others = data.filter(([, warning]) => !warning).map(([name]) => name);
  const more = others.length > MAX_VOLUMES ? ` and ${others.length - MAX_VOLUMES} more` : "";
  return [
    ...warned.map(([name, warning]) =>
      html(
        "p",
        "stored alarm",
        `${name.startsWith("/") ? "directory" : "volume"} ${name}: ${warning}`,
      ),
    ),
    others.length > 0 &&
      html("p", "stored muted", `stores ${others.slice(0, MAX_VOLUMES).join(", ")}${more}`),
  ];
}

/** Give a card or tile its frame, or hide it. Return true if there is a node to draw. */
function markNode(element, node) {
  const classes = `node${node?.outage ? " off" : ""}${node?.role === "leader" ? " leads" : ""}${node && !isMember(node) ? " outside" : ""}`;
  if (element.className !== classes) element.className = classes;
  return !element.toggleAttribute("hidden", !node);
}

const STEP_SYMBOLS = { done: "✓", failed: "✕", unrecorded: "?", waiting: "", unreached: "" };

/** The path of the selected task through the components of the swarm (data from path_data.py). */
class TaskPanel {
  constructor(label, close) {
    this.heading = html("h3");
    this.body = html("div");
    const onkeydown = (event) => event.key === "Escape" && close();
    this.element = html(
      "section",
      {
        class: "path",
        tabindex: -1,
        hidden: "",
        "aria-label": `${label}path of the task`,
        onkeydown,
      },
      html(
        "div",
        "name",
        this.heading,
        html("button", { onclick: close }, "Close", html("kbd", {}, "Esc")),
      ),
      this.body,
    );
  }

  /**
   * Draw a task's steps up to the time `now`, and those that remain then. Without a task, hide the
   * panel.
   */
  show(paths, task, now) {
    if (this.element.toggleAttribute("hidden", !task)) return;
    const entry = paths.tasks.find(([id]) => id === task.id);
    const [, name = task.service, steps = [], progress = []] = entry ?? [];
    updateChildren(this.heading, `Path of ${name} `, html("code", "muted", task.id));
    const remainder = progress[lastUpTo(progress, now)];
    if (!remainder) {
      const note =
        entry?.length === 1
          ? `This page has the paths of only ${paths.limit} tasks. To see this one, run: simswarm explain RUN task ${task.id}`
          : "This task doesn't exist at this time.";
      updateChildren(this.body, html("p", "muted", note));
      return;
    }
    const rows = [
      ...steps.filter(([t]) => t <= now).map(([t, step]) => [t, ...paths.steps[step]]),
      ...paths.remainders[remainder[1]].map((step) => [null, ...paths.steps[step]]),
    ];
    const current = rows.findIndex(([, , status]) => status === "waiting");
    updateChildren(
      this.body,
      html(
        "ol",
        {},
        rows.map((row, n) => this.step(row, rows[n - 1], n === current)),
      ),
    );
  }

  /** Draw one step. Successive steps of a component share its name. */
  step([t, component, status, node, text], previous, isCurrent) {
    const isRecorded = status === "done" || status === "failed";
    const continues = previous?.[1] === component;
    // Backticks enclose a request.
    const parts = text.split("`").map((part, n) => (n % 2 ? html("code", {}, part) : part));
    return html(
      "li",
      {
        class: `is-${status}${continues ? " continues" : ""}`,
        "aria-current": isCurrent && "step",
      },
      html("span", "muted", isRecorded && `${(t / 1000).toFixed(3)} s`),
      html("span", { class: "bullet", "aria-hidden": true }, STEP_SYMBOLS[status]),
      html(
        "span",
        {},
        html(
          "span",
          continues ? "spoken" : "",
          html("b", {}, component),
          " ",
          html("span", "muted", node),
        ),
      ),
      html("span", "decision", parts),
    );
  }
}

/**
 * The sentence, cards and story of one run (data from run_data.py), which may still be growing.
 * `element` lays out the parts `moment`, `stage` and `story`; a host may also place them itself.
 */
class RunView {
  /**
   * `seek(t)` is called when a line of the story is clicked, and `select(name)` when a node gets
   * the focus. `controls(name)` is called once per node, and returns elements for its card.
   * `label` and `parting`, the time of the first difference, are for one of two compared runs.
   */
  constructor({ seek, select, controls, label = "", parting = null }) {
    Object.assign(this, {
      seek,
      select,
      controls,
      label,
      parting,
      cards: new Map(),
      lines: [],
      nodes: [],
    });
    this.moment = html("div", { class: "moment", "aria-live": "polite" });
    this.services = html("ul", "services");
    this.graph = html("div", { hidden: "" });
    this.sides = html("div", "sides");
    this.queue = html("div", "queue");
    this.inspector = html("div", "node", html("div"));
    this.legend = html("ul", { class: "legend", "aria-label": "legend" });
    this.taskPanel = new TaskPanel(label, () => this.follow(null));
    this.drawn = new WeakMap();
    // Further texts by name, which a host may set.
    this.details = { nodes: new Map(), services: new Map() };
    this.story = html(
      "section",
      { class: "story", tabindex: 0, "aria-label": `${label}story` },
      html("h2", {}, "Story"),
      html("ol"),
    );
    this.stage = html(
      "div",
      "stage",
      html("h2", "spoken", "Nodes"),
      this.graph,
      this.services,
      this.sides,
      html("div", "pinned", this.inspector, this.queue),
      this.taskPanel.element,
      this.legend,
    );
    // An update may move a button away from the pointer in the middle of a click.
    this.sides.onpointerdown = ({ target, pointerId }) =>
      target.closest("button")?.setPointerCapture(pointerId);
    this.element = html("div", "run", this.moment, this.stage, this.story);
  }

  /** Replace the data of the run, which may be longer or shorter than before. Call `show` next. */
  update(run) {
    const hasSameContent = run.tasks === this.run?.tasks;
    this.run = run;
    if (hasSameContent) return;
    this.dense = run.nodes.length > MAX_CARDS;
    this.limit = Math.ceil(MAX_CHIPS / run.nodes.length);
    this.hues = new Map(run.services.map(([name], number) => [name, hue(number)]));
    this.zones = new Map(run.zones);
    const versions = imageVersions(run.tasks);
    this.tasks = run.tasks.map(([service, slot, image, track], n) => {
      const [id] = run.paths.tasks[n];
      const version = versions.get(service)?.get(image);
      return track.map(([t, state]) => [
        t,
        state && { id, service, slot, image, version, ...run.states[state] },
      ]);
    });
    this.calls = run.calls && new CallGraph(run.calls, this.hues, this.label);
    setChildren(this.graph, this.calls?.element).hidden = !this.calls;
    this.stage.classList.toggle("dense", this.dense);
    this.stage.classList.toggle("compact", !this.dense && run.nodes.length > ROOMY_CARDS);
    this.cards = new Map(
      run.nodes.map(([name]) => [name, this.cards.get(name) ?? this.createCard(name)]),
    );
    this.updateLines();
    this.legend.hidden = !run.tasks.length;
    updateChildren(
      this.legend,
      Object.entries(STATUSES).map(([status, words]) =>
        html(
          "li",
          {},
          this.dense ? SYMBOLS[status] : html("span", `task ${status}`, "task"),
          ` ${words}`,
        ),
      ),
      this.dense &&
        html("li", {}, `${SYMBOLS.newer} running the next version. Select a node to see its card.`),
    );
  }

  /** Create a node's card. Its first child is redrawn; the timer and the host's controls stay. */
  createCard(name) {
    const onfocus = () => {
      this.inspect(name);
      this.select?.(name);
    };
    return html(
      "li",
      { tabindex: 0, onfocus },
      html("div"),
      html("div", { class: "timer", hidden: "" }),
      this.controls?.(name),
    );
  }

  updateLines() {
    const { story } = this.run;
    this.lines = story.map(
      (_, n) =>
        this.lines[n] ??
        html(
          "li",
          {},
          html("button", { tabindex: -1, onclick: () => this.seek(this.run.story[n][0]) }),
        ),
    );
    arrange(this.story.lastChild, this.lines);
    if (this.parting !== null)
      this.lines[lastUpTo(story, this.parting - 1) + 1]?.classList.add("parts");
    this.predict = undefined; // makes `drawStory` write the lines
  }

  /** Return true if an element doesn't show this content yet, and note that it is being drawn. */
  isOutdated(element, content) {
    const text = JSON.stringify(content);
    if (this.drawn.get(element) === text) return false;
    this.drawn.set(element, text);
    return true;
  }

  /** Draw the state at the time `now`. With `predict`, hide the later lines of the story. */
  show(now, predict = false) {
    const { run } = this;
    const stateOf = (track) => run.states[track[lastUpTo(track, now)]?.[1] ?? 0];
    const tasks = this.tasks.map((track) => track[lastUpTo(track, now)]?.[1]).filter(Boolean);
    const placed = groupBy(tasks, (task) => (task.status === "waiting" ? null : task.node));
    this.nodes = run.nodes.map(([name, track]) => {
      const state = stateOf(track);
      return (
        state && {
          name,
          ...state,
          memory: memoryAt(state.memory, now),
          tasks: placed.get(name) ?? [],
        }
      );
    });
    [...this.cards.values()].forEach((card, n) =>
      this.dense
        ? this.drawTile(card, this.nodes[n])
        : this.drawCard(card, this.nodes[n], this.limit),
    );
    this.drawSides();
    this.inspect(this.inspected);
    this.drawQueue(placed.get(null) ?? []);
    const byService = groupBy(tasks, (task) => task.service);
    updateChildren(
      this.services,
      run.services.map(([name, track]) => this.service(name, stateOf(track), byService.get(name))),
      run.traffic && requestsSoFar(run.traffic, now),
    );
    this.calls?.show(now, (name) => {
      const service = stateOf(run.services.find(([known]) => known === name)?.[1] ?? []);
      const count = byService.get(name)?.filter((task) => task.status === "running").length ?? 0;
      return service ? [count, runningOf(count, service)] : [null, "not deployed"];
    });
    this.drawStory(now, predict, situation(this.nodes.filter(Boolean), tasks));
    this.taskPanel.show(run.paths, this.followed, now);
    this.shown = [now, predict];
  }

  /**
   * Open the panel with the path of a task; with null, close it and return the focus to the task.
   */
  follow(id) {
    const previous = this.followed?.id;
    this.followed = id && this.tasks.flat().find(([, task]) => task?.id === id)[1];
    this.show(...this.shown);
    const chip = [...this.stage.querySelectorAll("button.task")].find(
      ({ dataset }) => dataset.key === previous,
    );
    (id ? this.taskPanel.element : (chip ?? this.sides.querySelector(".node")))?.focus();
  }

  /**
   * Draw the managers' election timers (data from play/election_timers.py), and hide all others.
   */
  showTimers(timers) {
    for (const [name, card] of this.cards) {
      const timer = timers.find(({ node }) => node === name);
      const element = card.children[1];
      if (element.toggleAttribute("hidden", !timer)) continue;
      const { role, remaining, period } = timer;
      element.className = `timer of-${role}`;
      updateChildren(
        element,
        html("span", "", role === "leader" ? "sends heartbeats" : "election timeout"),
        html("span", "", seconds(1000 * remaining)),
        html(
          "div",
          "meter",
          html("div", { style: { width: `${clamp((100 * remaining) / period, 0, 100)}%` } }),
        ),
      );
    }
  }

  /** Group the cards by their side of a network partition. */
  drawSides() {
    const cards = [...this.cards.values()];
    const sides = [...groupBy(cards.keys(), (n) => this.nodes[n]?.side ?? null)].filter(
      ([side]) => side !== null,
    );
    const isSplit = sides.length > 1;
    const focused = document.activeElement;
    const sections = sides.map(([, numbers], position) => {
      const section =
        this.sides.children[position] ??
        html("div", "side", html("p"), html("ul", { class: "nodes" }));
      const [caption, list] = section.children;
      const managers = numbers.filter(
        (n) => this.nodes[n].role || this.nodes[n].kind === "manager",
      ).length;
      const name = `Partition ${position + 1}`;
      caption.hidden = !isSplit;
      updateChildren(
        caption,
        html("b", {}, name),
        ` · ${plural(numbers.length, "node")}, ${plural(managers, "manager")}`,
      );
      section.style.setProperty("--count", numbers.length);
      list.setAttribute("aria-label", `${this.label}nodes${isSplit ? ` of ${name}` : ""}`);
      arrange(
        list,
        numbers.map((n) => cards[n]),
      );
      return section;
    });
    arrange(this.sides, sections);
    this.sides.classList.toggle("split", isSplit);
    // A card that has moved to another side has lost the focus.
    if (focused !== document.activeElement) focused?.focus({ preventScroll: true });
  }

  /** Show the selected node in full, if its card or tile is too small for that. */
  inspect(name) {
    this.inspected = name;
    const node = this.nodes.find((known) => known?.name === name);
    this.drawCard(
      this.inspector,
      this.dense || node?.tasks.length > this.limit ? node : null,
      MAX_CHIPS,
    );
  }

  drawCard(card, node, limit) {
    const details = this.details.nodes.get(node?.name);
    if (!markNode(card, node) || !this.isOutdated(card, [node, limit, this.followed?.id, details]))
      return;
    const { name, outage, role, status, availability } = node;
    const mistaken = status && Boolean(outage) === (status === "ready");
    updateChildren(
      card.firstChild,
      html(
        "div",
        "name",
        html("h3", {}, name),
        this.zones.has(name) && html("span", "muted zone", `zone ${this.zones.get(name)}`),
        role ? roleBadge(node) : html("span", "muted", node.kind),
      ),
      details && html("p", { class: "details muted", title: details }, details),
      faultsOf(node).map((fault) => html("p", fault === node.links ? "links" : "alarm", fault)),
      html("p", mistaken ? "alarm" : "muted", beliefAbout(node)),
      node.memory && html("p", node.memory.isTight ? "alarm" : "muted", node.memory.text),
      availability && availability !== "active" && html("b", "badge undecided", availability),
      this.chips(node.tasks, limit),
      storedData(node.data),
    );
  }

  /**
   * Draw a node small, with a symbol for each task. Only texts change, which keeps seeking fast.
   */
  drawTile(tile, node) {
    if (!markNode(tile, node)) return;
    const groups = [...groupBy(node.tasks.map(taskSymbol).sort().reverse(), String)];
    const symbols = groups.map(([symbol, { length }]) =>
      node.tasks.length > MAX_SYMBOLS ? `${symbol}${length} ` : symbol.repeat(length),
    );
    const unusual = [...faultsOf(node), node.status, node.availability].filter(
      (word) => word && word !== "ready" && word !== "active",
    );
    const texts = [
      node.name + (node.role === "leader" ? " ★" : ""),
      symbols.join(""),
      unusual.join(", "),
    ];
    const body = tile.firstChild;
    if (body.firstChild?.nodeName !== "B")
      setChildren(body, html("b", {}, " "), html("p", "symbols", " "), html("p", "alarm", " "));
    this.drawn.delete(tile);
    texts.forEach((text, n) => {
      const content = body.children[n].firstChild;
      if (content.data !== text) content.data = text;
    });
  }

  chips(tasks, limit) {
    // If not all fit, those that need attention come first.
    const more = tasks.length - limit;
    if (more > 0)
      tasks = [...tasks].sort((a, b) => (a.status === "running") - (b.status === "running"));
    const chips = tasks.slice(0, limit).map((task) => {
      const name = `${task.service}.${task.slot ?? task.node}`;
      const title = `${name} (${task.image}): ${STATUSES[task.status] ?? task.status}; ${task.detail}`;
      const selection = {
        "data-key": task.id,
        "aria-expanded": task.id === this.followed?.id,
        onclick: () => this.follow(task.id),
      };
      return html(
        "button",
        { class: taskClass(task), style: this.hues.get(task.service), title, ...selection },
        name,
        task.version && [" ", html("b", {}, task.version.name)],
      );
    });
    return html("div", "tasks", chips, more > 0 && `and ${more} more`);
  }

  drawQueue(tasks) {
    this.queue.hidden = !tasks.length;
    updateChildren(
      this.queue,
      html("h3", {}, "Waiting"),
      [...groupBy(tasks, (task) => task.detail)].map(([reason, group]) =>
        html("div", {}, this.chips(group, MAX_WAITING), html("p", {}, reason)),
      ),
    );
  }

  service(name, service, tasks = []) {
    if (!service) return null;
    const running = tasks.filter((task) => task.status === "running");
    const versions = [...groupBy(running, (task) => task.version?.name)]
      .filter(([version]) => version)
      .sort()
      .map(([version, group]) => `${group.length} on ${version}`);
    const update = service.update.replace("_", " ").replace(/^(paused|completed)/, "update $1");
    return html(
      "li",
      {},
      html("span", { class: "task", style: this.hues.get(name) }, name),
      ` ${runningOf(running.length, service)} `,
      versions.length > 0 && `(${versions.join(", ")}) `,
      this.details.services.get(name) &&
        html("span", "details muted", `${this.details.services.get(name)} `),
      update && html("b", "badge undecided", update),
    );
  }

  drawStory(now, predict, summary) {
    const { story, end } = this.run;
    const words = ([, text, , withoutOutcome]) => (predict && withoutOutcome) || text;
    if (predict !== this.predict) {
      story.forEach((line, n) => {
        const [t, , alarm] = line;
        if (!this.isOutdated(this.lines[n], [t, words(line), alarm])) return;
        updateChildren(
          this.lines[n].firstChild,
          html("span", "muted", seconds(t)),
          " ",
          html("span", alarm ? "alarm" : "", words(line)),
        );
      });
      this.predict = predict;
    }
    const last = lastUpTo(story, now);
    const since = story[last]?.[0];
    const newest = story.slice(lastUpTo(story, since - 1) + 1, last + 1);
    const told = newest.filter(([, , alarm], n) => alarm || n < MAX_NEWS).slice(0, MAX_NEWS + 1);
    const more = newest.length > told.length && `; and ${newest.length - told.length} more`;
    const age = now - since >= 100 && html("small", "muted", ` (at ${seconds(since)})`);
    updateChildren(
      this.moment,
      html("b", "clock", seconds(now)),
      html(
        "div",
        {},
        html("p", "sentence", told.map(words).join("; "), more, age),
        html("p", {}, now > end && `This run ended at ${seconds(end)}. `, summary),
      ),
    );
    this.lines.forEach((line, n) => line.toggleAttribute("hidden", predict && n > last));
    if (this.current === this.lines[last]) return; // the user may have scrolled elsewhere
    this.current?.removeAttribute("aria-current");
    this.current = this.lines[last];
    this.current?.setAttribute("aria-current", "true");
    if (this.current) reveal(this.story, this.current);
  }

  /**
   * Return the lanes up to the time `until`, on an axis from 0 to `end` with room for `letters`.
   */
  lanes(until, end, letters) {
    const { run } = this;
    until = Math.min(until, run.end);
    const past = (track) => track.slice(0, lastUpTo(track, until) + 1);
    const lane = (name, kind, content, scale) =>
      html(
        "div",
        `lane ${kind}`,
        html("span", "label", this.label + name, scale && html("small", {}, scale)),
        content,
      );
    const x = (t) => ((1000 * t) / end).toFixed(2);
    const chart = (title, top, paths) =>
      svg(
        "svg",
        {
          viewBox: `0 ${-1.05 * top} 1000 ${1.05 * top}`,
          preserveAspectRatio: "none",
          role: "img",
        },
        svg("title", {}, title),
        Object.entries(paths).map(([name, d]) => svg("path", { class: name, d })),
      );
    const area = (track) =>
      `M0 0${past(track)
        .map(([t, n]) => `H${x(t)}V${-n}`)
        .join("")}H${x(until)}V0`;
    const peak = (track) => track.reduce((most, [, count]) => Math.max(most, count), 1);
    const marks = past(run.story)
      .map(([t]) => `M${x(t)} 0v-.6`)
      .join("");
    const lanes = [!this.label && lane("story", "", chart("lines of the story", 1, { marks }))];
    const faults = faultRows(past(run.faults), until, end, letters, this.label ? 1 : FAULT_ROWS);
    lanes.push(faults.map((row, n) => lane(n ? "" : "faults", "faults", row)));
    for (const [name, track] of run.nodes) {
      const states = past(track).map(([t, state]) => [t, run.states[state]]);
      if (states.some(([, state]) => state.role))
        lanes.push(lane(name, "", roleBars(states, until, end, letters)));
    }
    const deviations = (series) =>
      past(series).filter(([, healthy, desired]) => healthy !== desired).length;
    const services = run.healthy.filter(([, series]) => past(series).length);
    const mostAffected = [...services]
      .sort(([, a], [, b]) => deviations(b) - deviations(a))
      .slice(0, SERVICE_LANES);
    for (const [name, series] of services.filter((service) => mostAffected.includes(service))) {
      const combine = (choose) =>
        series.map(([t, healthy, desired]) => [t, choose(healthy, desired)]);
      const [lower, upper] = [combine(Math.min), combine(Math.max)];
      // A path of two areas is filled only between them.
      const paths = {
        missing: area(upper) + area(series),
        surplus: area(series) + area(lower),
        healthy: area(lower),
      };
      const top = peak(past(upper));
      const isTall = services.length <= SERVICE_LANES / 2;
      const content = chart(`healthy containers of ${name}, from 0 to ${top}`, top, paths);
      lanes.push(lane(name, isTall ? "service tall" : "service", content, isTall && `0 to ${top}`));
    }
    if (run.traffic) {
      const counts = [...groupBy(past(run.traffic.failures), ([t]) => t)].map(([t, group]) => [
        t,
        failed(group),
      ]);
      const failures = counts
        .map(([t, n]) => `M${x(t)} 0V${-n}H${x(t - run.traffic.interval)}V0`)
        .join("");
      const scale =
        counts.length > 0 &&
        `0 to ${+((1000 * peak(counts)) / run.traffic.interval).toPrecision(3)}/s`;
      lanes.push(
        lane(
          "failed requests",
          "tall",
          chart("failed requests", peak(counts), { failures }),
          scale,
        ),
      );
    }
    return lanes;
  }
}

/** Return for each service the short names of its images, if it has several. */
function imageVersions(tasks) {
  const byAge = tasks.filter((task) => task[3].length).sort((a, b) => a[3][0][0] - b[3][0][0]);
  const versions = new Map();
  for (const [service, group] of groupBy(byAge, ([name]) => name)) {
    const images = [...groupBy(group, ([, , image]) => image)];
    const tags = images.map(([image]) => image.split("@")[0].match(/:[^:/]+$/)?.[0] ?? ":latest");
    const distinct = new Set(tags).size === tags.length;
    const names = images.map(([image], n) => [
      image,
      { name: distinct ? tags[n] : image.replace(/@sha256:(.{12}).*/, "@$1"), newer: n % 2 === 1 },
    ]);
    if (images.length > 1) versions.set(service, new Map(names));
  }
  return versions;
}

function situation(nodes, tasks) {
  if (!nodes.some(isMember) && !tasks.length)
    return `${plural(nodes.length, "machine")}, not in a swarm.`;
  const leaders = nodes.filter((node) => node.role === "leader").sort((a, b) => b.term - a.term);
  const managers = nodes.filter((node) => node.role || (node.kind === "manager" && isMember(node)));
  const claims = leaders.map(({ name, term, outage, side }, rank) => {
    const reachable = managers.filter((other) => !other.outage && other.side === side);
    const obstacle = outage
      ? `is ${outage}`
      : 2 * reachable.length <= managers.length && "can't reach a quorum";
    return `${name} ${rank ? "still claims to lead" : "leads"} term ${term}${obstacle ? `, but ${obstacle}` : ""}`;
  });
  const counts = groupBy(tasks, (task) => task.status);
  const words = {
    starting: "starting",
    waiting: "waiting",
    stopping: "to be stopped",
    gone: "believed to run but gone",
  };
  const others = Object.keys(words)
    .filter((status) => counts.has(status))
    .map((status) => `, ${counts.get(status).length} ${words[status]}`);
  const running = plural(counts.get("running")?.length ?? 0, "task");
  return `${claims.join("; ") || "No leader"}. ${running} running${others.join("")}.`;
}

const failed = (failures) => failures.reduce((sum, [, , count]) => sum + count, 0);

function requestsSoFar({ flows, failures }, now) {
  const byFlow = groupBy(failures.slice(0, lastUpTo(failures, now) + 1), ([, , , flow]) => flow);
  return flows.map(([name, rate]) => {
    const past = byFlow.get(name) ?? [];
    const errors = [...groupBy(past, ([, error]) => error)].map(
      ([why, group]) => `${failed(group)} × ${why}`,
    );
    return html(
      "li",
      {},
      html("b", {}, name),
      `: ${rate}; `,
      html("span", past.length ? "alarm" : "", `${failed(past)} failed so far`),
      past.length > 0 && ` (${errors.join(", ")})`,
    );
  });
}

/** The call graph of the services, with the edges at which requests fail (data from calls.py). */
class CallGraph {
  constructor({ boxes, edges, breaks }, hues, label) {
    Object.assign(this, { boxes, edges, breaks });
    const places = [...boxes.map((box) => box.place), ...edges.flatMap((edge) => edge.passes)];
    const [columns, rows] = [0, 1].map((n) => Math.max(...places.map((place) => place[n])));
    const letters = clamp(Math.max(...boxes.map(({ name }) => name.length)), 11, BOX_LETTERS);
    this.boxWidth = 22 + 7.4 * letters;
    const below = edges.some((edge) => this.leadsBack(edge)) ? 24 : 0;
    const [width, height] = [
      this.left(columns) + this.boxWidth + 8,
      (2 * rows + 1) * ROW_HEIGHT + below,
    ];
    this.arrows = edges.map((edge) => this.arrow(edge));
    this.shapes = boxes.map((box) => this.shape(box, hues));
    this.causes = html("ul", "causes");
    const used = new Set(edges.flatMap(({ kind, inferred }) => [kind, inferred && "inferred"]));
    const legend = Object.entries(EDGES)
      .filter(([kind]) => used.has(kind))
      .map(([kind, words]) =>
        html(
          "li",
          {},
          svg(
            "svg",
            { class: `edge ${kind}`, width: 26, height: 8 },
            svg("path", { d: "M1 4h24" }),
          ),
          ` ${words}`,
        ),
      );
    const viewBox = `-4 ${-(rows + 0.5) * ROW_HEIGHT} ${width} ${height}`;
    const description = `${label}${edges.map((edge) => this.words(edge)).join("; ")}`;
    this.element = html(
      "div",
      "calls",
      svg(
        "svg",
        { viewBox, style: { "max-width": `${width}px` }, role: "img", "aria-label": description },
        this.arrows,
        this.shapes,
      ),
      html("div", {}, this.causes, legend.length > 1 && html("ul", "legend", legend)),
    );
  }

  left(column) {
    return column * (this.boxWidth + COLUMN_GAP);
  }

  leadsBack({ caller, callee }) {
    return this.boxes[callee].place[0] <= this.boxes[caller].place[0];
  }

  words({ caller, callee, kind, inferred }) {
    const remark = kind === "optional" ? " (optional)" : inferred ? " (inferred)" : "";
    return `${this.boxes[caller].name} ${kind === "needs" ? kind : "calls"} ${this.boxes[callee].name}${remark}`;
  }

  /** Return an edge's path, and the places of its head and of its mark. */
  route(edge) {
    const stops = [
      this.boxes[edge.caller].place,
      ...edge.passes,
      this.boxes[edge.callee].place,
    ].map(([column, row]) => [this.left(column), row * ROW_HEIGHT]);
    const [[x0, y0], [x1, y1]] = [stops[0], stops.at(-1)];
    const [width, bend] = [this.boxWidth, COLUMN_GAP / 2];
    if (this.leadsBack(edge)) {
      const [from, to, low] = [
        x0 + 0.65 * width,
        x1 + 0.35 * width,
        Math.max(y0, y1) + BOX_HEIGHT / 2 + 28,
      ];
      const d = `M${from} ${y0 + BOX_HEIGHT / 2}C${from} ${low} ${to} ${low} ${to} ${y1 + BOX_HEIGHT / 2 + 7}`;
      return {
        d,
        head: `translate(${to} ${y1 + BOX_HEIGHT / 2}) rotate(-90)`,
        mark: `translate(${(from + to) / 2} ${low - 6})`,
      };
    }
    const curves = stops
      .slice(1)
      .map(
        ([x, y], n) =>
          `H${x - COLUMN_GAP}C${x - bend} ${stops[n][1]} ${x - bend} ${y} ${x - 7} ${y}`,
      );
    const mark = `translate(${x1 - bend - 1} ${(stops.at(-2)[1] + y1) / 2})`;
    return { d: `M${x0 + width} ${y0}${curves.join("")}`, head: `translate(${x1} ${y1})`, mark };
  }

  arrow(edge) {
    const { d, head, mark } = this.route(edge);
    return svg(
      "g",
      `edge ${edge.kind}${edge.inferred ? " inferred" : ""}`,
      svg("title", {}, this.words(edge)),
      svg("path", { d }),
      svg("path", { class: "head", transform: head, d: "M-1 0l-8 -4.5v9z" }),
      svg(
        "g",
        { class: "mark", transform: mark },
        svg("circle", { r: 9 }),
        svg("path", { d: "M-3.5 -3.5l7 7m0 -7l-7 7" }),
      ),
    );
  }

  shape({ name, is_flow: isFlow, place: [column, row] }, hues) {
    const transform = `translate(${this.left(column)} ${row * ROW_HEIGHT})`;
    const x = this.boxWidth / 2;
    return svg(
      "g",
      { class: isFlow ? "box flow" : "box", transform, style: (!isFlow && hues.get(name)) || {} },
      svg("title", {}, name),
      svg("rect", {
        y: -BOX_HEIGHT / 2,
        width: this.boxWidth,
        height: BOX_HEIGHT,
        rx: isFlow ? BOX_HEIGHT / 2 : 8,
      }),
      svg(
        "text",
        { x, y: -2 },
        name.length > BOX_LETTERS ? `${name.slice(0, BOX_LETTERS - 1)}…` : name,
      ),
      svg("text", { class: "count", x, y: 12 }),
    );
  }

  /** `running` returns the number of a service's running tasks, and that number in words. */
  show(now, running) {
    const broken = this.breaks.map((track) => track[lastUpTo(track, now)]?.[1]).filter(Boolean);
    this.arrows.forEach((arrow, n) =>
      arrow.classList.toggle(
        "broken",
        broken.some(([edge]) => edge === n),
      ),
    );
    this.boxes.forEach(({ name, is_flow: isFlow }, n) => {
      const fails = broken.some(([, flow]) => flow === name);
      const [count, words] = isFlow
        ? [fails ? 0 : 1, fails ? "requests fail" : "clients"]
        : running(name);
      this.shapes[n].classList.toggle("down", count === 0);
      this.shapes[n].lastChild.textContent = words;
    });
    setChildren(
      this.causes,
      [...groupBy(broken, ([edge, , cause]) => `${edge} ${cause}`).values()].map((group) => {
        const [[edge, , cause]] = group;
        const flows = [...new Set(group.map(([, flow]) => flow))].join(", ");
        const [caller, callee] = [this.edges[edge].caller, this.edges[edge].callee].map(
          (n) => this.boxes[n],
        );
        return html(
          "li",
          {},
          html("b", "alarm", `✕ ${caller.name} → ${callee.name}`),
          !caller.is_flow && html("span", "muted", ` for ${flows}`),
          html("p", {}, cause),
        );
      }),
    );
  }
}

/** Return rows of labelled bars for the faults. Faults with the same period share a bar. */
function faultRows(faults, until, end, letters, maxRows) {
  const rows = [];
  const periods = groupBy(faults, ([start, stop]) => `${start} ${Math.min(stop ?? until, until)}`);
  for (const group of periods.values()) {
    const [[start, stop, first]] = group;
    const isOver = stop !== null && stop <= until;
    const [left, right] = [start / end, (isOver ? stop : until) / end];
    const text = group.length > 1 ? `${first} (and ${group.length - 1} more)` : first;
    const width = Math.min((text.length + 2) / letters, 1 - left);
    if (rows.length < maxRows && !rows.some((row) => row.end <= left))
      rows.push({ end: 0, bars: [] });
    const free = rows.find((row) => row.end <= left);
    const row = free ?? rows.reduce((a, b) => (b.end < a.end ? b : a));
    row.end = Math.max(row.end, right, free ? left + width : 0);
    const period =
      stop === start
        ? `at ${seconds(start)}`
        : `from ${seconds(start)}${isOver ? ` to ${seconds(stop)}` : ""}`;
    const title = `${group.map((fault) => fault[2]).join("; ")} (${period})`;
    const place = (offset, share) => ({ left: `${100 * offset}%`, width: `${100 * share}%` });
    row.bars.push(
      html("span", { class: "span", role: "img", title, style: place(left, right - left) }),
      free && html("span", { class: "caption", title, style: place(left, width) }, text),
    );
  }
  return rows.map((row) => row.bars);
}

function roleBars(states, until, end, letters) {
  const spans = states
    .map(([t, { outage, role, term }]) =>
      outage
        ? [t, "down", ["frozen", "booting"].includes(outage) ? outage : "off"]
        : [t, role, role && `${role}, term ${term}`],
    )
    .filter(([, , text], number, all) => text !== all[number - 1]?.[2]);
  return spans.map(([t, role, text], number) => {
    const share = ((spans[number + 1]?.[0] ?? until) - t) / end;
    const style = { left: `${(100 * t) / end}%`, width: `${100 * share}%` };
    const title = `${text} from ${seconds(t)}`;
    const label = [text, text.split(", ").at(-1)].find(
      ({ length }) => share > (length + 1) / letters,
    );
    return role && html("span", { class: `role ${role}`, style, title }, label);
  });
}

function axisLabels(end) {
  const power = 10 ** Math.floor(Math.log10(end / 10));
  const step = Math.max(1, [1, 2, 5, 10].find((factor) => end / (factor * power) <= 12) * power);
  return Array.from({ length: Math.floor(end / step) + 1 }, (_, n) =>
    html("span", { style: { left: `${(100 * n * step) / end}%` } }, `${(n * step) / 1000} s`),
  );
}

/** The lanes of one or two `RunView`s and a slider, on a shared time axis. */
class Timeline {
  /** `preview(t)` is called while the slider is dragged, and `seek(t)` when a time is chosen. */
  constructor(views, { preview, seek, parting = null }) {
    Object.assign(this, { views, parting, isDragged: false });
    const chosen = () => Math.min(this.slider.value * 1000, this.reach);
    this.slider = html("input", {
      type: "range",
      min: 0,
      step: "any",
      "aria-label": "time in seconds",
      oninput: () => preview(chosen()),
      onchange: () => seek(chosen()),
      onpointerdown: () => (this.isDragged = true),
    });
    for (const type of ["pointerup", "pointercancel"])
      addEventListener(type, () => (this.isDragged = false));
    this.lanes = html("div", {
      onclick: ({ clientX }) => {
        const { left, width } = this.lanes.getBoundingClientRect();
        seek(clamp(((clientX - left) / width) * this.end, 0, this.reach));
      },
    });
    this.cursor = html("div", "cursor");
    this.mark = parting !== null && html("div", "parting");
    this.axis = html("div", "axis");
    this.element = html(
      "div",
      "timeline",
      html("div", "lanes", this.lanes, this.mark, this.cursor),
      html("div", "slider", this.slider, this.axis),
    );
    // The width of the lanes decides which labels fit.
    addEventListener("resize", () => this.end && this.draw(this.end, this.until));
  }

  /** Draw an axis from 0 to `end`, with the lanes up to the time `until`. */
  draw(end, until = end) {
    // The latest time that can be chosen; the axis of a growing run may go further.
    this.reach = Math.min(end, Math.max(...this.views.map((view) => view.run.end)));
    Object.assign(this, { end: Math.max(end, 1), until });
    const zoom = Math.max(parseFloat(getComputedStyle(document.documentElement).fontSize) / 16, 1);
    const letters = Math.max(this.lanes.clientWidth / (LETTER_WIDTH * zoom), 1);
    updateChildren(
      this.lanes,
      this.views.map((view) => view.lanes(until, this.end, letters)),
    );
    updateChildren(this.axis, axisLabels(this.end));
    this.slider.max = this.end / 1000;
    if (this.mark) this.mark.style.left = `${(100 * this.parting) / this.end}%`;
  }

  show(now) {
    if (!this.isDragged) this.slider.value = now / 1000;
    this.cursor.style.left = `${(100 * now) / this.end}%`;
  }
}

/** The command that repeats a run, but crashes a chosen node at the selected time. */
class WhatIf {
  constructor(command, run) {
    this.command = command;
    // Other names would need quoting for the shell.
    this.names = run.nodes.map(([name]) => name).filter((name) => /^[\w.-]+$/.test(name));
    this.node = html(
      "select",
      { "aria-label": "node to crash", onchange: () => this.show(this.now) },
      this.names.map((name) => html("option", {}, name)),
    );
    this.text = html("code");
    this.button = html("button", { onclick: () => this.copy() });
    this.element = html(
      "div",
      "what-if",
      html("span", {}, "Crash ", this.node, " now:"),
      this.text,
      this.button,
    );
  }

  select(name) {
    if (this.names.includes(name)) this.node.value = name;
    this.show(this.now);
  }

  show(now) {
    this.now = now;
    updateChildren(
      this.text,
      `${this.command} --fork-at ${now / 1000}s --with 'crash: ${this.node.value}'`,
    );
    updateChildren(this.button, "Copy");
  }

  async copy() {
    getSelection().selectAllChildren(this.text);
    try {
      await navigator.clipboard.writeText(this.text.textContent);
      updateChildren(this.button, "Copied");
    } catch {
      // A page in a notebook's frame has no clipboard, but the user can copy the selection.
      updateChildren(this.button, "Selected");
    }
  }
}

class SwarmPage {
  constructor({ runs, parting, opening, predict, command }) {
    const pair = runs.length > 1;
    const end = (this.end = Math.max(1, ...runs.map((run) => run.end)));
    const seek = (t) => this.seek(t);
    const events = runs.flatMap((run) => run.story).sort((a, b) => a[0] - b[0]);
    this.whatIf = command && new WhatIf(command, runs[0]);
    this.views = runs.map((run, n) => {
      const view = new RunView({
        seek,
        select: (name) => this.whatIf?.select(name),
        label: pair ? `${"AB"[n]} ` : "",
        parting,
      });
      view.update(run);
      return view;
    });
    if (this.whatIf) this.views[0].stage.append(this.whatIf.element);
    this.buttons = commands([
      [" ", "Play", () => this.play(!this.timer)],
      ["ArrowLeft", "Previous event", () => seek(events[lastUpTo(events, this.now - 1)]?.[0] ?? 0)],
      ["ArrowRight", "Next event", () => seek(events[lastUpTo(events, this.now) + 1]?.[0] ?? end)],
      [",", "−1 s", () => seek(this.now - 1000)],
      [".", "+1 s", () => seek(this.now + 1000)],
      ["Home", "Start", () => seek(0)],
      ["End", "End", () => seek(end)],
      ["h", "Hide later events", () => this.seek(this.now, !this.predict)],
      parting !== null && ["d", `First difference, ${seconds(parting)}`, () => seek(parting)],
    ]);
    this.timeline = new Timeline(this.views, { preview: (t) => this.show(t), seek, parting });
    const legend =
      runs.some((run) => run.healthy.length) &&
      html(
        "p",
        "lane-legend muted",
        "Containers:",
        ["healthy", "missing", "surplus"].map((kind) => html("span", kind, kind)),
      );
    document.body.append(
      html(
        "main",
        pair ? "pair" : "",
        this.views.map((view) => view.element),
      ),
      html(
        "footer",
        "playback",
        this.timeline.element,
        html(
          "div",
          "controls",
          [...this.buttons.values()],
          pair && parting === null && "The two traces are equal.",
          legend,
        ),
      ),
    );
    this.play(false);
    followLinks((link) => {
      const t = Math.ceil(parseFloat(link.get("t")) * 1000 - 1e-7);
      if (Number.isFinite(t)) this.show(t, link.has("predict"));
      else if (link.has("predict")) this.show(0, true);
      else this.show(opening, predict);
    });
  }

  show(t, predict = this.predict) {
    const now = (this.now = clamp(Math.round(t), 0, this.end));
    if (predict || predict !== this.predict) this.timeline.draw(this.end, predict ? now : this.end);
    this.predict = predict;
    document.body.classList.toggle("predict", predict);
    this.buttons.get("h").setAttribute("aria-pressed", predict);
    this.timeline.show(now);
    this.whatIf?.show(now);
    for (const view of this.views) view.show(now, predict);
  }

  /** Show the state at a point in time, and store that time in the URL. */
  seek(t, predict = this.predict) {
    this.show(t, predict);
    setAddress(`#t=${this.now / 1000}${predict ? "&predict" : ""}`);
  }

  play(playing) {
    if (this.timer) this.seek(this.now);
    if (playing && this.now >= this.end) this.show(0);
    clearInterval(this.timer);
    this.timer =
      playing &&
      setInterval(() => {
        this.show(this.now + Math.max(TICK_MS, this.end / PLAY_TICKS));
        if (this.now >= this.end) this.play(false);
      }, TICK_MS);
    this.buttons.get(" ").setAttribute("aria-pressed", playing);
    for (const { moment } of this.views)
      moment.setAttribute("aria-live", playing ? "off" : "polite");
  }
}

// ── the protocol page; times are seconds ────────────────────────────────────────────────────

class ProtocolPage {
  constructor({ nodes, steps, initial, first, opening, omitted }) {
    Object.assign(this, { nodes, steps, first, unfolded: false, rows: new Map() });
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
    if (!this.rows.has(step.number)) this.drawRows(step, NEAR_ROWS);
    this.buttons.get("a").setAttribute("aria-pressed", this.unfolded);
    this.drawState(step);
    this.markSelection(takesFocus && !isFirst);
    reveal(this.panel, this.rows.get(step.number));
    this.extendRowsSoon();
  }

  /** Draw the visible steps, or `reach` on each side of one if there are many; a gap is one row. */
  drawRows(centre, reach) {
    const visible = this.steps.filter((step) => this.isVisible(step));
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
    setChildren(this.body, rows, this.foldRow(this.steps.slice(next)));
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
          (!dropped && step.t === this.steps.at(-1).t)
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
            "alarm",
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

if (document.getElementById("data")) {
  const data = JSON.parse(document.getElementById("data").textContent);
  new (data.page === "swarm" ? SwarmPage : ProtocolPage)(data);
}
