// A build step of the playground, which runs pack.py in Pyodide: node pack.mjs PYODIDE SOURCES.zip PACK.py DIRECTORY
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";

const [pyodide, sources, script, directory] = process.argv.slice(2).map((path) => resolve(path));
const { loadPyodide } = await import(pathToFileURL(join(pyodide, "pyodide.mjs")).href);
// A fixed hash seed orders the sets in the bytecode, so that the same sources give the same bytes.
const python = await loadPyodide({ indexURL: pyodide, env: { PYTHONHASHSEED: "0" } });
python.FS.writeFile("/sources.zip", readFileSync(sources));
python.runPython("import sys; sys.path.insert(0, '/sources.zip')");
try {
  const packed = python.runPython(`${readFileSync(script, "utf8")}\nmain()`);
  for (const [name, data] of Object.entries(packed.toJs({ dict_converter: Object.fromEntries }))) writeFileSync(join(directory, name), data);
} catch (error) {
  // Print only the message, because Node would add Pyodide's whole minified source.
  console.error(error.message);
  process.exit(1);
}
