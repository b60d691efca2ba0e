// Lays out and draws the graph of the calls between services.

const BOX_LETTERS = 22; // a longer name is cut in the graph of calls
const [BOX_HEIGHT, ROW_HEIGHT, COLUMN_GAP] = [38, 48, 64]; // of that graph, in pixels
const EDGES = {
  call: "calls",
  inferred: "inferred (assumed)",
  optional: "optional",
  needs: "needs",
};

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
    this.drawing = html(
      "div",
      { class: "graph", tabindex: 0, role: "img", "aria-label": description },
      svg("svg", { viewBox, width, height }, this.arrows, this.shapes),
    );
    this.element = html(
      "div",
      "calls",
      this.drawing,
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
    // The mark is in the middle of the last curve, or on a long one about a row from its end.
    const rise = stops.at(-2)[1] - y1;
    const rest = Math.min(0.5, Math.sqrt(ROW_HEIGHT / (3 * Math.abs(rise))));
    const [near, far] = [(1 - rest) ** 3, rest ** 3];
    const x = x1 - bend + near * (bend - 7) - far * bend;
    const mark = `translate(${x} ${y1 + rise * rest ** 2 * (3 - 2 * rest)})`;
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

  /** Scroll the graph, and the panel around it, to the box and the call in `focus`; return the box. */
  revealFocus(panel) {
    const [box, edge] = this.focus;
    // The box comes last, because it matters more if both don't fit.
    for (const element of [this.arrows[edge]?.lastChild, this.shapes[box]].filter(Boolean)) {
      reveal(this.drawing, element);
      reveal(panel, element);
    }
    return this.shapes[box];
  }

  /**
   * `running` returns the number of a service's running tasks, and that number in words. The calls
   * of the selected `subject`, if there is one, are marked, and only its causes are listed.
   */
  show(now, running, subject) {
    const findBox = (name, isFlow) =>
      this.boxes.findIndex((box) => box.name === name && box.is_flow === isFlow);
    // Requests that never enter the swarm fail at their site's own box.
    const named = subject?.service
      ? findBox(subject.service, false)
      : findBox(subject?.headline && subject.flow, true);
    const rank = ([edge, flow]) => {
      const { caller, callee } = this.edges[edge];
      const isNamed = (this.boxes[named]?.is_flow ? caller : callee) === named;
      return flow === subject?.flow ? 1 + isNamed : 0;
    };
    const broken = this.breaks
      .map((track) => track[lastUpTo(track, now)]?.[1])
      .filter(Boolean)
      .sort((a, b) => rank(b) - rank(a));
    const [edge, flow, cause] = broken[0] ?? [];
    this.causeOfFlow = flow === subject?.flow && cause;
    if (named >= 0) this.focus = [named, this.causeOfFlow ? edge : null];
    else this.focus = broken.length > 0 && [this.edges[edge].callee, edge];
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
      this.shapes[n].classList.toggle("subject", n === named);
      this.shapes[n].lastChild.textContent = words;
    });
    // A long list couldn't stay in view beside the subject.
    const listed = subject?.flow ? broken.filter(([, flow]) => flow === subject.flow) : broken;
    setChildren(
      this.causes,
      [...groupBy(listed, ([edge, , cause]) => `${edge} ${cause}`).values()].map((group) => {
        const [[edge, , cause]] = group;
        const alike = broken.filter((other) => other[0] === edge && other[2] === cause);
        const flows = [...new Set(alike.map(([, flow]) => flow))].join(", ");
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
