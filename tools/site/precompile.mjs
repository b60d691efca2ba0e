// Runs precompile.py in Pyodide, because bytecode must come from the Python that will load it.
// Usage: node precompile.mjs BUILD_DIRECTORY precompile.py

import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const [directory, script] = process.argv.slice(2);
const { loadPyodide } = await import(pathToFileURL(`${directory}/site/lib/pyodide/pyodide.mjs`));
const pyodide = await loadPyodide();
pyodide.mountNodeFS("/build", directory);
pyodide.runPython(readFileSync(script, "utf-8"));
