// The JavaScript libraries that the adapters in python/ import as the module `libraries`.

import { Bash } from "./lib/@everruns/bashkit-wasm/index.js";
import { parse } from "./lib/@marcbachmann/cel-js/lib/index.js";
import { chacha20poly1305 } from "./lib/@noble/ciphers/chacha.js";
import { p256 } from "./lib/@noble/curves/nist.js";

const ERROR_MESSAGES = {
  EEXIST: "File exists",
  EISDIR: "Is a directory",
  ENOENT: "No such file or directory",
  ENOTDIR: "Not a directory",
  ENOTEMPTY: "Directory not empty",
};

export function createLibraries(pyodide) {
  return {
    p256,
    chacha20poly1305,
    parseCel: parse,
    createBash: (...values) => createBash(pyodide, ...values),
  };
}

/**
 * Create an interpreter whose files are those below `root` in Pyodide's memory.
 * `callBuiltin(name, json)` runs the custom commands `names`, and resolves to `[output, error]`.
 */
function createBash(pyodide, root, options, names = [], callBuiltin = null) {
  async function builtin({ name, argv, stdin, env, cwd }) {
    const [output, error] = await callBuiltin(
      name,
      JSON.stringify({ argv, stdin: stdin ?? "", env, cwd }),
    );
    if (error) throw error; // bashkit prints it, and sets the status 1
    return output;
  }
  const customBuiltins = Object.fromEntries(names.map((name) => [name, builtin]));
  return new Bash({ ...options, customBuiltins, fs: createHostFiles(pyodide, root) });
}

/**
 * Implement bashkit's `HostFileSystem`. It has no symbolic links, which could lead out of `root`.
 */
function createHostFiles({ FS, PATH, ERRNO_CODES }, root) {
  const list = (path) => FS.readdir(path).filter((name) => name !== "." && name !== "..");
  function stat(path) {
    const { mode, size, mtime } = FS.stat(path);
    return {
      type: FS.isDir(mode) ? "dir" : "file",
      size,
      mode: mode & 0o777,
      mtimeMs: Number(mtime),
    };
  }
  function remove(path, isRecursive) {
    if (stat(path).type === "file") return FS.unlink(path);
    if (isRecursive) list(path).forEach((name) => remove(`${path}/${name}`, true));
    FS.rmdir(path);
  }
  const operations = {
    stat,
    remove,
    read: (path) => FS.readFile(path),
    write: (path, content) => FS.writeFile(path, content),
    mkdir: (path, isRecursive) => void (isRecursive ? FS.mkdirTree(path) : FS.mkdir(path)),
    readDir: (path) => list(path).map((name) => ({ name, ...stat(`${path}/${name}`) })),
    exists: (path) => FS.analyzePath(path).exists,
    chmod: (path, mode) => FS.chmod(path, mode),
  };
  const confine =
    (operation) =>
    (path, ...values) => {
      try {
        return operation(root + PATH.normalize(`/${path}`), ...values);
      } catch ({ errno }) {
        const code = Object.keys(ERRNO_CODES).find((name) => ERRNO_CODES[name] === errno) ?? "EIO";
        throw Object.assign(new Error(ERROR_MESSAGES[code] ?? code), { code });
      }
    };
  return Object.fromEntries(
    Object.entries(operations).map(([name, operation]) => [name, confine(operation)]),
  );
}
