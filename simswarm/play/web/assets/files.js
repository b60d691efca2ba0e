// The Files tab. Edits are saved as they are typed, so that the next command always sees them.
// Each save names the content on which it is based, so that it never overwrites another change.

const HOME = "/root/";
const SAVE_DELAY_MS = 300;
const REFRESH_MS = 1000;
const CHANGED_MEANWHILE = 412;
// In base64, this just fits into the server's limit for a request.
const MAX_UPLOAD_BYTES = 6_000_000;

const shortPath = (path) => (path.startsWith(HOME) ? path.slice(HOME.length) : path);

function encodeBase64(bytes) {
  let binary = "";
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return btoa(binary);
}

class FilesPanel {
  constructor(connection) {
    Object.assign(this, {
      connection,
      paths: [],
      path: null,
      savedText: "",
      hash: "",
      lastSave: Promise.resolve(),
    });
    this.list = html("ul", { "aria-label": "files" });
    this.newName = html("input", {
      "aria-label": "name of the new file",
      placeholder: "stack.yml",
      hidden: "",
      spellcheck: false,
      onkeydown: (event) => this.onNameKey(event),
      onblur: () => (this.newName.hidden = true),
    });
    this.picker = html("input", {
      type: "file",
      multiple: "",
      hidden: "",
      onchange: () => this.upload([...this.picker.files]),
    });
    this.title = html("b");
    this.status = html("span", { role: "status" });
    this.editor = html("textarea", {
      "aria-label": "content of the file",
      wrap: "off",
      spellcheck: false,
      autocapitalize: "off",
      autocomplete: "off", // or Back restores a text, without the file to which it belongs
      hidden: "",
      oninput: () => this.onEdit(),
      onkeydown: (event) => this.onEditorKey(event),
      onblur: () => this.save(),
    });
    this.conflict = html(
      "div",
      { class: "file-actions conflict", hidden: "" },
      html("button", { onclick: () => this.save({ overwrite: true }) }, "Overwrite with my text"),
      html("button", { onclick: () => this.load(this.path) }, "Discard my text"),
    );
    this.placeholder = html(
      "p",
      "empty",
      "Create or upload a file, such as a stack file. All nodes share these files, which exist only in memory.",
    );
    this.newButton = html("button", { onclick: () => this.askForName() }, "New file");
    this.element = html(
      "div",
      "files",
      html(
        "div",
        "file-list",
        html(
          "div",
          "file-actions",
          this.newButton,
          html("button", { onclick: () => this.picker.click() }, "Upload"),
        ),
        this.newName,
        this.picker,
        this.list,
      ),
      html(
        "div",
        "editor",
        html("div", "editor-bar", this.title, this.status),
        this.conflict,
        this.editor,
        this.placeholder,
      ),
    );
    addEventListener("beforeunload", (event) => this.isModified && event.preventDefault());
    setInterval(() => {
      if (this.hasLostServer) this.save();
      if (!this.element.hidden) this.refresh();
    }, REFRESH_MS);
  }

  get isModified() {
    return this.path !== null && this.editor.value !== this.savedText;
  }

  focus() {
    (this.path ? this.editor : this.newButton).focus();
  }

  report(text, isError = false) {
    setText(this.status, text);
    this.status.className = isError ? "error" : "";
    this.hasLostServer = false;
  }

  /** Report a failed request. If the server didn't respond, the request is repeated. */
  reportFailure(error, prefix = "") {
    this.report(prefix + error.message, true);
    this.hasLostServer = error.status === null;
  }

  /** Read the list and an unmodified file again, because commands or other tabs may change them. */
  async refresh() {
    await this.refreshList();
    const { hash } = this;
    const path = this.path ?? this.paths[0];
    const mayReplace = () =>
      !this.isModified && !this.isOpening && this.hash === hash && (this.path ?? path) === path;
    if (!path || !mayReplace()) return;
    try {
      const file = await this.connection.request("files/read", { path });
      if (mayReplace() && (file.hash !== hash || !this.path || this.hasLostServer)) this.show(file);
    } catch (error) {
      if (mayReplace()) this.reportFailure(error);
    }
  }

  async refreshList() {
    try {
      this.paths = await this.connection.request("files/list");
      this.drawList();
    } catch {
      // The old list stays, and the page's banner reports the lost connection.
    }
  }

  drawList() {
    updateChildren(
      this.list,
      this.paths.map((path) =>
        html(
          "li",
          { "data-key": path },
          html(
            "button",
            { "aria-current": path === this.path, onclick: () => this.open(path) },
            shortPath(path),
          ),
        ),
      ),
    );
  }

  /**
   * Open a file, which may not exist yet. Resolve to true unless that has failed or been declined.
   */
  async open(path) {
    this.isOpening = true;
    const mayLeave =
      (await this.save()) ||
      (await askToConfirm(
        "Discard your changes?",
        `${shortPath(this.path)} could not be saved.`,
        "Discard",
      ));
    const isOpen = mayLeave && (await this.load(path));
    this.isOpening = false;
    if (isOpen) this.editor.focus();
    return isOpen;
  }

  async load(path) {
    const before = this.editor.value;
    try {
      const file = await this.connection.act("files/read", { path });
      if (this.editor.value !== before) return false; // the user has typed meanwhile
      this.show(file);
      return true;
    } catch (error) {
      this.report(error.message, true);
      return false;
    }
  }

  /** Put a `FileContent` into the editor. */
  show({ path, text, hash }) {
    const { editor } = this;
    const caret = path === this.path ? editor.selectionStart : text.length;
    editor.value = text;
    editor.setSelectionRange(caret, caret);
    // The editor normalizes line endings.
    Object.assign(this, { path, hash, savedText: editor.value });
    editor.hidden = false;
    this.placeholder.hidden = this.conflict.hidden = true;
    setText(this.title, shortPath(path));
    this.report(hash ? "Changes are saved as you type" : "New file");
    this.drawList();
  }

  onEdit() {
    if (this.conflict.hidden) this.report("Saving…");
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.save(), SAVE_DELAY_MS);
  }

  onEditorKey(event) {
    const { value, selectionStart } = this.editor;
    if (event.key === "s" && (event.ctrlKey || event.metaKey)) this.save();
    else if (event.key === "Enter" && !event.isComposing) {
      const [indentation] = value.slice(0, selectionStart).split("\n").at(-1).match(/^ */);
      document.execCommand("insertText", false, `\n${indentation}`); // This can be undone.
    } else return;
    event.preventDefault();
  }

  /** Write the open file if it is modified. Resolve to false if that has failed. */
  save({ overwrite = false } = {}) {
    // A save needs the hash that the previous one returns.
    return (this.lastSave = this.lastSave.then(() => this.writeEdits(overwrite)));
  }

  async writeEdits(overwrite) {
    const {
      path,
      editor: { value: text },
    } = this;
    if (!this.isModified) return true;
    try {
      const hash = await this.write(
        path,
        new TextEncoder().encode(text),
        overwrite ? null : this.hash,
      );
      if (path === this.path) Object.assign(this, { hash, savedText: text });
    } catch (error) {
      this.conflict.hidden = error.status !== CHANGED_MEANWHILE;
      this.reportFailure(error, "Not saved: ");
      return false;
    }
    this.conflict.hidden = true;
    if (this.isModified) return this.writeEdits(false);
    this.report("Saved");
    return true;
  }

  /**
   * Write a file that still has `baseHash`, or any file if that is null. Resolve to the new hash.
   */
  async write(path, bytes, baseHash) {
    const hash = await this.connection.act("files/write", {
      path,
      content: encodeBase64(bytes),
      base_hash: baseHash,
    });
    if (!this.paths.includes(path)) await this.refreshList();
    return hash;
  }

  askForName() {
    Object.assign(this.newName, { hidden: false, value: "" }).focus();
  }

  onNameKey(event) {
    if (event.key === "Escape") this.newButton.focus();
    if (event.key !== "Enter") return;
    event.preventDefault();
    this.open(this.newName.value.trim() || this.newName.placeholder);
  }

  async upload(files) {
    this.picker.value = ""; // so that choosing the same file again is a change
    const failures = [];
    for (const file of files) {
      const path = HOME + file.name;
      const exists = this.paths.includes(path);
      if (
        exists &&
        !(await askToConfirm(`Replace ${file.name}?`, "A file of this name exists.", "Replace"))
      )
        continue;
      try {
        if (file.size > MAX_UPLOAD_BYTES)
          throw new Error(`it exceeds ${MAX_UPLOAD_BYTES / 1e6} MB`);
        await this.write(path, new Uint8Array(await file.arrayBuffer()), exists ? null : "");
      } catch (error) {
        failures.push(`Can't upload ${file.name}: ${error.message}`);
        continue;
      }
      await (path === this.path ? this.load(path) : this.open(path));
    }
    if (failures.length) this.report(failures.join(". "), true);
  }
}
