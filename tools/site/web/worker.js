// Runs simswarm in Pyodide, and answers the calls of launcher.js.

import { loadPyodide } from "./lib/pyodide/pyodide.mjs";
import { initBashkit } from "./lib/@everruns/bashkit-wasm/index.js";
import { createLibraries } from "./libraries.js";

const locate = (path) => new URL(path, import.meta.url).href;
const report = (text, share = null) => postMessage({ type: "progress", text, share });
const reportBusy = (command, snapshot) => postMessage({ type: "busy", command, snapshot });
const showViewer = (page) => postMessage({ type: "viewer", page });
let playground; // Python's `StaticPlayground`

/** Download a file, and pass the size of each chunk to `onChunk`. */
async function download(path, onChunk = () => {}) {
  const response = await fetch(locate(path));
  if (!response.ok) throw new Error(`${path} is not available (status ${response.status})`);
  const counter = new TransformStream({
    transform(chunk, output) {
      onChunk(chunk.length);
      output.enqueue(chunk);
    },
  });
  return new Response(response.body.pipeThrough(counter)).arrayBuffer();
}

/** Download the files of `sizes`, and return their contents by base name. */
async function downloadWithProgress(sizes) {
  const total = Object.values(sizes).reduce((sum, size) => sum + size);
  let received = 0;
  const onChunk = (size) => {
    received += size;
    report("Downloading the simulator", received / total);
  };
  const entries = Object.keys(sizes).map(async (path) => [
    path.split("/").at(-1),
    await download(path, onChunk),
  ]);
  return Object.fromEntries(await Promise.all(entries));
}

const FUNCTIONS = {
  /** Start the playground, and return a notice for the student, or "". */
  async start(sizes, nodes, snapshot) {
    const files = await downloadWithProgress(sizes);
    report("Starting Python");
    // Pyodide requests its own two files again, and gets them from the browser's cache.
    const [pyodide, course] = await Promise.all([
      loadPyodide({
        indexURL: locate("lib/pyodide/"),
        env: { PYDANTIC_DISABLE_PLUGINS: "__all__" },
      }),
      download("course.json"),
      initBashkit(files["bashkit_wasm_bg.wasm"]),
    ]);
    report("Loading simswarm");
    pyodide.unpackArchive(files["python.zip"], "zip", {
      extractDir: pyodide.pyimport("site").getsitepackages().get(0),
    });
    pyodide.registerJsModule("libraries", createLibraries(pyodide));
    pyodide.runPython("import gc; gc.disable()"); // Importing makes many objects, and no garbage.
    playground = pyodide
      .pyimport("static_playground")
      .StaticPlayground(new TextDecoder().decode(course), reportBusy, showViewer);
    pyodide.runPython("gc.freeze(); gc.enable()");
    report(snapshot ? "Replaying your session" : "Starting the machines");
    return playground.start(nodes, snapshot);
  },
  answer: (path, body) => playground.answer(path, body),
  takeSnapshot: () => playground.take_snapshot(),
};

onmessage = async ({ data: { id, name, values } }) => {
  try {
    postMessage({ type: "result", id, value: await FUNCTIONS[name](...values) });
  } catch (error) {
    console.error(error);
    // A Python error has a `type`, and a whole traceback as its message.
    postMessage({
      type: "result",
      id,
      error: error.type ? `a bug in simswarm (${error.type})` : error.message,
    });
  }
};
postMessage({ type: "listening" });
