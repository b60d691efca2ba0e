// Talks to the server (app.py; the messages are in messages.py), and has the page's dialogs.
// These scripts run after the viewer's scripts, and use their helpers such as `html`.
// Text from the server only ever becomes a text node or an attribute's value.

const POLL_MS = 250;
const HURRIED_POLL_MS = 40; // just after an action, whose result is expected soon
const HURRY_MS = 500;
const RETRY_MS = 1000;
const OK = 200;

const byId = (id) => document.getElementById(id);

/** Set an element's text, without disturbing a selection or a screen reader if it is unchanged. */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

class RequestError extends Error {
  /** `status` is null if the server could not be reached. */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

class Connection {
  /**
   * `send(path, json)` is the transport, which resolves to the `status` and `result` of a request.
   * `onUpdate(update)` receives each poll's result, and `onFailure(error)` each failure to poll.
   */
  constructor(send, { onUpdate, onFailure }) {
    Object.assign(this, {
      send,
      onUpdate,
      onFailure,
      page: String(Math.random()),
      known: {},
      past: null,
      hurryUntil: 0,
      lastAction: Promise.resolve(),
    });
  }

  async request(path, body = {}) {
    const { status, result } = await this.send(`/api/${path}`, JSON.stringify(body));
    if (status !== OK) throw new RequestError(result.message, status);
    return result;
  }

  /** Send a request after all earlier actions, so that lines and files arrive in order. */
  act(path, body) {
    const action = this.lastAction.then(() => this.request(path, body));
    this.lastAction = action.catch(() => {}).then(() => this.hurry());
    return action;
  }

  /** Ask for the data of the time `past` from now on, or for that of the present if it is null. */
  lookAt(past) {
    if (past === this.past) return;
    this.past = past;
    this.hurry();
  }

  hurry() {
    this.hurryUntil = performance.now() + HURRY_MS;
    this.wake?.();
  }

  async pollForever() {
    for (;;) {
      const delay = await this.poll();
      await new Promise((resolve) => {
        this.wake = resolve;
        setTimeout(resolve, delay);
      });
    }
  }

  /** Poll once, and return the time until the next poll. */
  async poll() {
    try {
      const update = await this.request("poll", {
        ...this.known,
        past: this.past,
        page: this.page,
      });
      this.known = { cursor: update.cursor, run_version: update.run_version };
      this.onUpdate(update);
      return performance.now() < this.hurryUntil ? HURRIED_POLL_MS : POLL_MS;
    } catch (error) {
      if (error instanceof RequestError) this.onFailure(error);
      else reportError(error); // a failure to draw must not stop the prompts
      return RETRY_MS;
    }
  }
}

/** Ask before an action that discards something. Resolve to true if the user agrees. */
function askToConfirm(title, text, action) {
  const dialog = byId("confirmation");
  const [cancel, accept] = dialog.querySelectorAll("button");
  setText(dialog.querySelector("h2"), title);
  setText(dialog.querySelector("p"), text);
  setText(accept, action);
  cancel.onclick = () => dialog.close();
  accept.onclick = () => dialog.close("accepted");
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise(
    (resolve) => (dialog.onclose = () => resolve(dialog.returnValue === "accepted")),
  );
}

/** Show a banner that the user can close, in place of the previous one. */
function showNotice(text, onClose) {
  byId("notice")?.remove();
  const onclick = () => {
    banner.remove();
    onClose?.();
  };
  const close = html("button", { class: "button", onclick }, "Close");
  const banner = html("p", { class: "banner", id: "notice" }, `${text} `, close);
  byId("connection").before(banner);
}

function download(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  html("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Show a `Notice` of the server, unless the user has closed it in this tab before a reload. */
function showServerNotice({ number, text }) {
  const key = `${number} ${text}`;
  if (sessionStorage.getItem("closed notice") !== key)
    showNotice(text, () => sessionStorage.setItem("closed notice", key));
}
