// The page that plays one run, or two side by side (data from swarm.py). Times are in milliseconds.

const PLAY_TICKS = 600; // a whole run plays in this many ticks
const TICK_MS = 50;

/** The command that repeats a run, but crashes a chosen node at the selected time. */
class WhatIf {
  constructor(command, run) {
    this.command = command;
    this.end = run.end;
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

  /** Show the command for a time. `nodes` are the machines then, of which some may be off. */
  show(now, nodes = this.nodes) {
    Object.assign(this, { now, nodes });
    const isUp = (name) => nodes.some((node) => node?.name === name && !node.outage);
    for (const option of this.node.options) option.disabled = !isUp(option.value);
    if (!isUp(this.node.value)) this.node.value = this.names.find(isUp) ?? this.node.value;
    const command = `${this.command} --fork-at ${now / 1000}s --with 'crash: ${this.node.value}'`;
    this.button.hidden = now >= this.end;
    updateChildren(this.text, this.button.hidden ? "the run is over; go back first" : command);
    updateChildren(this.button, "Copy");
  }

  copy() {
    getSelection().selectAllChildren(this.text);
    // Unlike the Clipboard API, this also works in a sandboxed frame.
    updateChildren(this.button, document.execCommand("copy") ? "Copied" : "Selected");
  }
}

class SwarmPage {
  constructor({ runs, parting, difference, opening, subject, predict, command }) {
    const pair = runs.length > 1;
    const end = (this.end = Math.max(1, ...runs.map((run) => run.end)));
    const seek = (t) => this.seek(t);
    const events = runs.flatMap((run) => run.story).sort((a, b) => a[0] - b[0]);
    this.whatIf = command && new WhatIf(command, runs[0]);
    this.tables = [];
    this.views = runs.map((run, n) => {
      const view = new RunView({
        seek: (t) => {
          seek(t);
          if (view.moment.getBoundingClientRect().top < 0) revealInWindow(view.moment);
        },
        select: (name) => this.whatIf?.select(name),
        label: pair ? `${"AB"[n]} ` : "",
        parting,
      });
      view.update(run);
      const table =
        run.sites && siteTable(run.sites, view.label, (t, site) => this.select(t, site));
      if (table) this.tables.push(table);
      view.element.append(html("div", "aside", table, view.story));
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
      parting !== null && [
        "d",
        `First difference, ${formatTime(parting, end)}`,
        () => this.predict || seek(parting),
      ],
    ]);
    this.buttons.get(" ").className = "primary";
    this.buttons.get("d")?.classList.add("answer");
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
          pair &&
            html("span", "answer difference", difference ?? "The two runs show no difference."),
          legend,
        ),
      ),
    );
    this.play(false);
    followLinks((link) => {
      const t = Math.ceil(parseFloat(link.get("t")) * 1000 - 1e-7);
      const hidesAnswers = link.has("predict") || (this.predict ?? predict);
      if (Number.isFinite(t)) this.show(t, hidesAnswers, link.get("subject"));
      else this.show(link.has("predict") ? 0 : opening, hidesAnswers, subject);
      this.revealSubject(link.has("subject"));
    });
  }

  /** Draw the selection: a time, and the name of a subject that the runs have at that time. */
  show(t, predict = this.predict, subject = null) {
    const now = (this.now = clamp(Math.round(t), 0, this.end));
    if (predict || predict !== this.predict) this.timeline.draw(this.end, predict ? now : this.end);
    this.predict = predict;
    document.body.classList.toggle("predict", predict);
    this.buttons.get("h").setAttribute("aria-pressed", predict);
    this.timeline.show(now);
    for (const view of this.views) view.show(now, predict, subject);
    for (const table of this.tables) markCell(table, now, subject);
    this.whatIf?.show(now, this.views[0].nodes);
  }

  /** Show a selection, and store it in the URL. */
  seek(t, predict = this.predict, subject = null) {
    this.show(t, predict, subject);
    const about = subject === null ? "" : `&subject=${encodeURIComponent(subject)}`;
    setAddress(`#t=${this.now / 1000}${about}${predict ? "&predict" : ""}`);
  }

  select(t, subject) {
    this.seek(t, this.predict, subject);
    this.revealSubject(true);
  }

  /** Scroll the runs to their subjects, and with `movesPage` also a page that exceeds its window. */
  revealSubject(movesPage) {
    const targets = this.views.map((view) => view.revealSubject());
    this.timeline.putFirst(this.views.flatMap((view) => view.listSubjectLanes()));
    const n = this.views.findIndex((view) => view.subject);
    if (movesPage && n >= 0) revealInWindow(targets[n] || this.views[n].moment);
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
