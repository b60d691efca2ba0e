// The symbols and texts on the cards of nodes, and the panel of the selected task.
// Times are in milliseconds.

const TIGHT_MEMORY = 0.9; // from this share on, a node's memory usage is highlighted
const MAX_VOLUMES = 3; // volumes without a warning that are named on a card
const LONG_RUN = 600_000; // the times of a longer run are shown with minutes

const STATUSES = {
  running: "running",
  starting: "starting",
  stopping: "running, to be stopped",
  frozen: "frozen",
  gone: "believed to run, but gone",
  abandoned: "gone, marked for shutdown",
};
const SYMBOLS = {
  running: "■",
  newer: "▲",
  starting: "□",
  stopping: "↓",
  frozen: "‖",
  gone: "×",
  abandoned: "·",
};
const taskSymbol = ({ status, version }) =>
  SYMBOLS[status === "running" && version?.newer ? "newer" : status];
const isLong = (end) => end > LONG_RUN;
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

/** Format a time as `125.0 s`, or as `2m05.0s` if the run, which lasts until `end`, is long. */
function formatTime(t, end = 0, digits = 1) {
  if (t < 0 && digits === 3) return `-${formatTime(-t, 0, digits)}`; // before the scenario began
  // Milliseconds have been rounded up, which must not round up the tenths again.
  const seconds = ((digits < 3 ? Math.max(t - 0.5, 0) : t) / 1000).toFixed(digits);
  if (!isLong(Math.max(t, end))) return `${seconds} s`;
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60];
  const text = `${hours}h${minutes}m${(seconds % 60).toFixed(digits)}s`;
  // Omit the leading units that are zero, and pad the later ones to two digits.
  return text.replace(/^0h(0m)?/, "").replace(/(?<=[hm])\d(?!\d)/g, "0$&");
}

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
    const onkeydown = (event) => {
      if (event.key !== "Escape") return;
      event.preventDefault(); // This key press closes only the panel, not the whole viewer.
      close();
    };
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
  show({ paths, end }, task, now) {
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
        rows.map((row, n) => this.step(row, rows[n - 1], n === current, end)),
      ),
    );
  }

  /** Draw one step. Successive steps of a component share its name. */
  step([t, component, status, node, text], previous, isCurrent, end) {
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
      html("span", "muted", isRecorded && formatTime(t, end, 3)),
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
