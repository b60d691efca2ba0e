// The prompt tabs. The server (console.py) echoes, queues and runs the lines.

const MAX_LINES = 3000;
const MAX_LINE_LENGTH = 20_000;
const MAX_CANDIDATES = 60;
const STORAGE_KEY = "workbench";
const TABLE_ROW = /\S {3,}\S/; // Docker separates columns by at least three spaces
const JOIN_COMMAND = /^\s*(docker swarm join --token SWMTKN-\S+ \S+:\d+)\s*$/;

/** The lines that a prompt has printed. Prose wraps, and tables scroll sideways. */
class Screen {
  constructor(name) {
    this.element = html("div", { role: "log", "aria-label": `output of ${name}` });
    this.openLine = null; // the last line, if it has no newline yet
    // The newest `docker swarm join` command in the output, and its entry's number.
    this.join = null;
  }

  add(entries) {
    for (const { number, kind, text, label } of entries) {
      if (kind === "output") this.write(text, number);
      else if (kind === "clear") this.clear();
      else this.addLine(kind, label && html("span", "prompt-label", label), text);
    }
    for (let excess = this.element.childElementCount - MAX_LINES; excess > 0; excess--)
      this.element.firstChild.remove();
  }

  addLine(kind, ...content) {
    this.openLine = null;
    return this.element.appendChild(html("div", `line ${kind}`, content));
  }

  write(text, number) {
    for (const part of text.split(/(?<=\n)/).slice(-MAX_LINES)) {
      const isContinued = this.openLine?.textContent.length < MAX_LINE_LENGTH;
      const line = isContinued ? this.openLine : this.addLine("output");
      line.textContent += part.replace("\n", "");
      line.classList.toggle("row", TABLE_ROW.test(line.textContent));
      this.openLine = part.endsWith("\n") ? null : line;
      const command = line.textContent.match(JOIN_COMMAND)?.[1];
      if (!command) continue;
      line.classList.add("copyable");
      this.join = { command, number };
    }
  }

  clear() {
    this.element.replaceChildren();
    this.openLine = null;
  }
}

/** The earlier inputs of a prompt, and the user's position among them. */
class InputHistory {
  constructor(inputs) {
    Object.assign(this, { inputs, position: inputs.length, draft: "" });
  }

  add(text) {
    if (text.trim() && text !== this.inputs.at(-1)) this.inputs.push(text);
    this.position = this.inputs.length;
  }

  /** Move by one input, and return it. The unsent `current` text comes after the newest input. */
  move(step, current) {
    if (this.position === this.inputs.length) this.draft = current;
    this.position = clamp(this.position + step, 0, this.inputs.length);
    return this.inputs[this.position] ?? this.draft;
  }
}

class ConsolePanel {
  constructor({ name, history }, connection, onCommand) {
    Object.assign(this, {
      name,
      connection,
      onCommand,
      history: new InputHistory(history ?? []),
      isFollowing: true,
    });
    this.screen = new Screen(name);
    this.queued = html("div", "queued");
    this.label = html("span", "prompt-label");
    this.candidates = html("div", { class: "candidates", role: "status" });
    this.input = html("textarea", {
      rows: 1,
      "aria-label": `command on ${name}`,
      "aria-describedby": "keys",
      spellcheck: false,
      autocapitalize: "off",
      autocomplete: "off",
      autocorrect: "off",
      onkeydown: (event) => this.onKey(event),
      oninput: () => this.onEdit(),
    });
    this.element = html(
      "div",
      {
        class: "console",
        tabindex: 0,
        onclick: () => getSelection().isCollapsed && this.focus(),
        onkeydown: (event) => this.onShortcut(event),
        onscroll: () => this.onScroll(),
      },
      this.screen.element,
      this.queued,
      html("div", "input-line", this.label, this.input),
      this.candidates,
    );
    new ResizeObserver(() => this.fitInput()).observe(this.element);
  }

  /** Show a `ConsoleState`. Return true if it has new output. */
  update(state) {
    this.state = state;
    this.screen.add(state.entries);
    setText(this.label, state.is_busy ? "" : state.label);
    setText(this.queued, state.queued.join("\n"));
    this.input.placeholder =
      this.screen.element.firstChild || state.is_busy ? "" : "Type a command, or help";
    this.element.setAttribute("data-busy", state.is_busy);
    this.follow();
    return state.entries.some(({ kind }) => kind !== "clear");
  }

  /** Keep the input in view, unless the user has scrolled up. */
  follow() {
    if (this.isFollowing) this.element.scrollTop = this.element.scrollHeight;
    this.followedTo = this.element.scrollTop;
  }

  onScroll() {
    const { scrollTop, scrollHeight, clientHeight } = this.element;
    this.isFollowing =
      (scrollTop === this.followedTo && this.isFollowing) ||
      scrollHeight - scrollTop - clientHeight < 8;
  }

  focus() {
    this.input.focus({ preventScroll: true });
  }

  setInput(text, caret = text.length) {
    this.input.value = text;
    this.input.setSelectionRange(caret, caret);
    this.onEdit();
  }

  onEdit() {
    this.candidates.replaceChildren();
    this.isFollowing = true;
    this.element.scrollLeft = 0;
    this.fitInput();
  }

  fitInput() {
    this.input.style.height = "auto";
    if (this.input.value) this.input.style.height = `${this.input.scrollHeight}px`;
    this.follow();
  }

  onKey(event) {
    const { key, shiftKey } = event;
    const { value, selectionStart } = this.input;
    const isLeaving = this.previousKey === "Escape";
    this.previousKey = key;
    if (event.isComposing || event.ctrlKey || event.metaKey || event.altKey || shiftKey) return;
    if (key === "Enter") this.submit();
    else if (key === "Tab" && value.trim() && !isLeaving) this.complete();
    else if (key === "ArrowUp" && !value.slice(0, selectionStart).includes("\n"))
      this.setInput(this.history.move(-1, value));
    else if (key === "ArrowDown" && !value.slice(selectionStart).includes("\n"))
      this.setInput(this.history.move(1, value));
    else return;
    event.preventDefault();
  }

  /** Handle the keys that also work after the user has selected some output. */
  onShortcut(event) {
    const { key, ctrlKey, metaKey } = event;
    const hasSelection =
      Boolean(String(getSelection())) || this.input.selectionStart !== this.input.selectionEnd;
    if (ctrlKey && key === "c" && !hasSelection) this.interrupt();
    else if (ctrlKey && key === "l") this.send("clear");
    else {
      if (key.length === 1 && (key === "v" || !(ctrlKey || metaKey))) this.focus();
      return;
    }
    event.preventDefault();
  }

  /** Send a `ConsoleRequest`. Resolve to its result, or to undefined after showing its failure. */
  async send(action, text = "") {
    try {
      return await this.connection.act(`console/${action}`, {
        console: this.name,
        text,
        page: this.connection.page,
      });
    } catch (error) {
      this.screen.addLine("error", `Not sent: ${error.message}`);
      this.follow();
    }
  }

  submit() {
    const text = this.input.value;
    this.history.add(text);
    this.setInput("");
    this.send("type", text);
    this.onCommand();
  }

  /** Run a button's command. It leaves the input alone, and doesn't wait for a running command. */
  click(command) {
    this.isFollowing = true;
    this.send("click", command);
    this.onCommand();
  }

  interrupt() {
    this.send("interrupt", this.input.value);
    this.history.add("");
    this.setInput("");
  }

  async complete() {
    const { value, selectionStart } = this.input;
    const result = await this.send("complete", value.slice(0, selectionStart));
    if (!result || this.input.value !== value) return;
    this.setInput(result.text + value.slice(selectionStart), result.text.length);
    const { candidates } = result;
    if (candidates.length < 2) return;
    setChildren(
      this.candidates,
      candidates.slice(0, MAX_CANDIDATES).map((word) => [html("span", {}, word), " "]),
      candidates.length > MAX_CANDIDATES && `and ${candidates.length - MAX_CANDIDATES} more`,
    );
    this.follow();
  }
}

/** The tab bar, with a console for each node and the file editor. */
class Workbench {
  /** `onCommand()` is called when a typed or clicked command has been sent. */
  constructor(connection, onCommand) {
    Object.assign(this, {
      connection,
      onCommand,
      consoles: new Map(),
      tabs: new Map(),
      tabCount: 0,
    });
    this.files = new FilesPanel(connection);
    this.addTab(this.files, "Files").classList.add("files-tab");
    byId("tabs").onkeydown = (event) => this.onTabKey(event);
    byId("stop").onclick = () => {
      this.console.interrupt();
      this.console.focus();
    };
    addEventListener("keydown", (event) => this.onPageKey(event));
    addEventListener("pagehide", () => this.selected && this.store());
  }

  /**
   * Send text to the prompt, and Ctrl-C to Stop unless it copies, wherever the focus is. A console
   * handles its own keys.
   */
  onPageKey({ key, ctrlKey, metaKey, altKey, target }) {
    if (target.closest(".console")) return;
    if (ctrlKey && key === "c" && !byId("stop").hidden && !String(getSelection()))
      byId("stop").click();
    // A space presses the focused button.
    const isText = /^\S$/u.test(key) && !(ctrlKey || metaKey || altKey);
    const isEditing = target.closest("textarea, input:not([type=range]), dialog");
    if (isText && !isEditing && this.selected === this.console) this.console.focus();
  }

  /** Keep the selected tab and the unsent inputs for a reload. The server has everything else. */
  store() {
    const inputs = [...this.consoles].map(([name, { input }]) => [name, input.value]);
    const state = {
      inputs,
      consoleName: this.console.name,
      showsFiles: this.selected === this.files,
    };
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify(state));
  }

  /** Restore what `store` has kept, and focus the selected panel. */
  restore() {
    const {
      inputs = [],
      consoleName,
      showsFiles,
    } = JSON.parse(sessionStorage.getItem(STORAGE_KEY)) ?? {};
    for (const [name, text] of inputs) this.consoles.get(name)?.setInput(text);
    this.select(this.consoles.get(consoleName) ?? this.console);
    this.select(showsFiles ? this.files : this.console).focus();
  }

  addTab(panel, title) {
    const id = `tab-${this.tabCount++}`;
    const tab = html(
      "button",
      {
        id,
        role: "tab",
        tabindex: -1,
        "aria-selected": false,
        "aria-controls": `${id}-panel`,
        onclick: () => this.select(panel).focus(),
      },
      html("span", {}, title),
      html("span", { class: "marker", "aria-hidden": true }),
    );
    for (const [name, value] of [
      ["id", `${id}-panel`],
      ["role", "tabpanel"],
      ["aria-labelledby", id],
      ["hidden", ""],
    ]) {
      panel.element.setAttribute(name, value);
    }
    byId("workbench").append(panel.element);
    this.tabs.set(panel, tab);
    return tab;
  }

  get panels() {
    return [...this.consoles.values(), this.files];
  }

  /** Show the `ConsoleState`s. Tabs are added and removed as the nodes change. */
  update(states) {
    const previous = this.consoles;
    this.consoles = new Map(
      states.map((state) => [
        state.name,
        previous.get(state.name) ?? new ConsolePanel(state, this.connection, this.onCommand),
      ]),
    );
    for (const [name, panel] of previous) {
      if (this.consoles.has(name)) continue;
      panel.element.remove();
      this.tabs.delete(panel);
    }
    for (const state of states) {
      const panel = this.consoles.get(state.name);
      const tab = this.tabs.get(panel) ?? this.addTab(panel, state.name);
      if (panel.update(state) && panel !== this.selected && !state.history)
        tab.classList.add("unread");
      if (!panel.screen.element.firstChild) tab.classList.remove("unread");
      tab.classList.toggle("busy", state.is_busy);
      tab.title = tab.classList.contains("unread")
        ? "has new output"
        : state.is_busy
          ? "is running a command"
          : "";
      setText(
        tab.firstChild,
        state.node === state.name ? state.name : `${state.name} → ${state.node}`,
      );
    }
    const isUnsaved = this.files.isModified && this.files.status.className === "error";
    setText(this.tabs.get(this.files).firstChild, isUnsaved ? "Files (not saved)" : "Files");
    arrange(
      byId("tabs"),
      this.panels.map((panel) => this.tabs.get(panel)),
    );
    if (!this.tabs.has(this.console)) this.select(this.panels[0]);
    this.drawStatus();
  }

  drawStatus() {
    const isConsole = this.selected === this.console;
    byId("stop").hidden = !(isConsole && this.console.state.is_busy);
    byId("keys").hidden = !isConsole || this.console.state.is_busy;
  }

  /** Show a panel, and return it. `console` remains the most recently selected console. */
  select(panel) {
    if (this.selected === this.files) this.files.save();
    this.selected = panel;
    for (const [other, tab] of this.tabs) {
      other.element.hidden = other !== panel;
      tab.setAttribute("aria-selected", other === panel);
      tab.tabIndex = other === panel ? 0 : -1;
    }
    this.tabs.get(panel).classList.remove("unread");
    this.tabs.get(panel).scrollIntoView({ block: "nearest", inline: "nearest" });
    if (panel === this.files) this.files.refresh();
    else (this.console = panel).follow();
    this.drawStatus();
    return panel;
  }

  onTabKey(event) {
    const { panels } = this;
    const position = panels.indexOf(this.selected);
    const target = {
      ArrowLeft: position - 1,
      ArrowRight: (position + 1) % panels.length,
      Home: 0,
      End: -1,
    }[event.key];
    if (target === undefined) return;
    event.preventDefault();
    this.tabs.get(this.select(panels.at(target))).focus();
  }

  /** Type a button's command into the current console, and run it. */
  run(command) {
    this.select(this.console).click(command);
  }

  /** Put a command into a prompt that is on `node`, for the user to send. */
  insert(node, command) {
    const own = this.consoles.get(node) ?? this.console;
    const there = [own, ...this.consoles.values()].find((panel) => panel.state.node === node);
    const panel = this.select(there ?? own);
    panel.setInput(there ? command : `ssh ${node}\n${command}`);
    panel.focus();
  }

  edit(path) {
    this.select(this.files).open(path);
  }

  /** Return the newest `docker swarm join` command that any prompt has printed. */
  findJoinCommand() {
    const joins = [...this.consoles.values()].map((panel) => panel.screen.join).filter(Boolean);
    return joins.sort((a, b) => b.number - a.number)[0]?.command;
  }

  forgetJoinCommands() {
    for (const panel of this.consoles.values()) panel.screen.join = null;
  }
}
