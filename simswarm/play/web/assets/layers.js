// The layers that show how the swarm works, one at a time: on the cards, and as arrows between them.

/**
 * The layers by name. A layer's script registers an object with any of these methods. Their `frame`
 * has the displayed time `t`, `isLive`, the `nodes` at that time, the `run`, and the newest `update`.
 *
 * - `card(node, frame)` returns the elements for a node's card.
 * - `arrows(frame)` returns the messages between the cards; see `LayerView.arrow`.
 * - `caption(frame)` returns the elements for the line below the cards, such as a legend.
 */
const LAYERS = { tasks: {}, raft: {}, gossip: {}, requests: {} };
const LOST_AT = 0.6; // the share of its way after which a lost message ends

class LayerView {
  /** `view` is the `RunView` whose cards are drawn on, and `onChoose()` is called when `name` has changed. */
  constructor(view, onChoose) {
    Object.assign(this, { view, onChoose, slots: new Map() });
    this.buttons = Object.keys(LAYERS).map((name) =>
      html("button", { class: "button", value: name, onclick: () => this.choose(name) }, name[0].toUpperCase() + name.slice(1)));
    setChildren(byId("layers"), this.buttons);
    this.arrows = svg("svg", { class: "messages", role: "list", "aria-label": "messages" });
    this.caption = html("div", "layer-caption");
    view.sides.after(this.arrows, this.caption);
    new ResizeObserver(() => this.frame && this.draw(this.frame)).observe(view.sides);
    this.select("tasks");
  }

  select(name) {
    this.name = byId("cluster").dataset.layer = name;
    for (const button of this.buttons) button.setAttribute("aria-pressed", button.value === name);
  }

  choose(name) {
    this.select(name);
    this.onChoose();
  }

  /** Switch to the layer of a lesson's step when that step begins. The student may then choose another. */
  followLesson(lesson) {
    const step = lesson && `${lesson.position} ${lesson.done}`;
    const name = lesson?.steps[lesson.done]?.layer;
    if (name && step !== this.step) this.select(name);
    this.step = step;
  }

  /** Create the part of a node's card that belongs to the layer. */
  createSlot(name) {
    return this.slots.set(name, html("div", "layer")).get(name);
  }

  draw(frame) {
    this.frame = frame;
    const layer = LAYERS[this.name];
    for (const node of frame.nodes) updateChildren(this.slots.get(node.name), layer.card?.(node, frame));
    updateChildren(this.caption, layer.caption?.(frame));
    const isShown = (name) => frame.nodes.some((node) => node.name === name);
    const arrows = (layer.arrows?.(frame) ?? []).filter(({ from, to }) => from !== to && isShown(from) && isShown(to));
    updateChildren(this.arrows, arrows.map((arrow) => this.arrow(arrow)));
  }

  /**
   * Draw a message between the cards of the nodes `from` and `to`, with a short `label`. `kind` is a
   * CSS class. If it `isLost`, it ends in a cross. An arrow with a new `key` travels along its way.
   */
  arrow({ key, from, to, label, kind = "", isLost = false }) {
    const origin = this.arrows.getBoundingClientRect();
    const [[x0, y0], [x1, y1]] = [from, to].map((name) => {
      const { left, width, top } = this.view.cards.get(name).getBoundingClientRect();
      return [left + width / 2 - origin.left, top - origin.top];
    });
    const share = isLost ? LOST_AT : 1;
    const [x, y] = [x0 + share * (x1 - x0), y0 + share * (y1 - y0)];
    return svg("g", { class: `message ${kind}${isLost ? " lost" : ""}`, "data-key": key, role: "listitem" },
      svg("title", {}, `${from} to ${to}: ${label}${isLost ? " (lost)" : ""}`),
      svg("path", { d: `M${x0} ${y0}L${x} ${y}` }),
      svg("text", { x, y }, `${isLost ? "✕ " : ""}${label}`));
  }
}
