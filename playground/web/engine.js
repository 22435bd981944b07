// The playground's Web Worker: runs the simulated Kafka brokers in Pyodide, and advances their clock. Its first message has
// either the URL of Pyodide's and the cluster's files (on a site) or the files themselves (in the single-file page).
"use strict";

const MEMORY = "https://memory.invalid/";
const STEP_MS = 100; // between two steps; more frequent wake-ups would cost more than the steps themselves
const POLL_MS = 300; // between two updates of the page when only records have changed
const BUDGET_MS = 100; // real time for one step, so that a slow machine falls behind instead of freezing
const BEHIND_MS = 250; // the most time to catch up, so that a hidden tab continues where it was

const post = (message) => self.postMessage(message);

// Decodes gzip data that is encoded in Base64.
async function unpack(packed) {
  const letters = atob(packed), bytes = new Uint8Array(letters.length);
  for (let place = 0; place < letters.length; place++) bytes[place] = letters.charCodeAt(place);
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(stream).arrayBuffer();
}

// Pyodide fetches its files by URL. In the single-file page, a replacement for fetch serves them from memory.
async function fromMemory(packed) {
  const parts = Object.fromEntries(await Promise.all(Object.entries(packed).map(async ([name, part]) => [name, await unpack(part)])));
  self.fetch = async (url) => {
    const name = String(url.url ?? url).replace(MEMORY, "");
    if (!(name in parts)) throw new Error(`${name} is not part of this page`);
    return new Response(parts[name], { headers: { "content-type": name.endsWith("wasm") ? "application/wasm" : "application/zip" } });
  };
  const script = (name) => URL.createObjectURL(new Blob([parts[name]], { type: "text/javascript" }));
  return { home: MEMORY, script };
}

// CRC-32C of record batches, for `stand_ins/crc32c.py`. It is a hundred times faster here than in Python.
const TABLE = Uint32Array.from({ length: 256 }, (_, value) => {
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ 0x82f63b78 : value >>> 1;
  return value;
});

function crc32c(data, value) {
  let found = ~value;
  for (let place = 0; place < data.length; place++) found = TABLE[(found ^ data[place]) & 255] ^ (found >>> 8);
  return ~found >>> 0;
}

async function startPython(files) {
  const { home, script } = typeof files === "string" ? { home: files, script: (name) => files + name } : await fromMemory(files);
  const cluster = fetch(`${home}cluster.zip`).then((response) => response.arrayBuffer());
  const info = fetch(`${home}info.json`).then((response) => response.json());
  // A page opened from a file cannot have a module worker. Hide importScripts, by which Pyodide detects a classic worker.
  self.importScripts = undefined;
  const { loadPyodide } = await import(script("pyodide.mjs"));
  const python = await loadPyodide({
    indexURL: home,
    stdLibURL: `${home}library.zip`,
    createPyodideModule: (await import(script("pyodide.asm.mjs"))).default,
    lockFileContents: { info: await info, packages: {} },
  });
  python.registerJsModule("checksums", { crc32c });
  python.FS.writeFile("/cluster.zip", new Uint8Array(await cluster));
  python.runPython("import sys; sys.path.insert(0, '/cluster.zip')");
  return python;
}

// Runs a whole seed of the fault simulation, and sends the result to the page.
function replay(python, { kind, seed, bug }) {
  const run = python.pyimport("playground.replay").replay_json;
  post({ replay: JSON.parse(run(kind, seed, bug, (passed) => post({ passed }))) });
}

class Clock {
  constructor(tab) {
    this.tab = tab;
    this.speed = 1;
    this.due = 0;
    this.last = performance.now();
    this.reportedAt = 0;
    this.since = this.last;
    this.busy = 0;
  }

  tick() {
    const now = performance.now();
    this.due += Math.min(BEHIND_MS, now - this.last) * this.speed;
    this.last = now;
    // The simulation advances in whole milliseconds; the fraction is kept for the next tick.
    const whole = Math.floor(this.due);
    this.due -= whole;
    const hasChanged = whole > 0 && this.tab.advance(whole, BUDGET_MS);
    if (hasChanged || now - this.reportedAt >= POLL_MS) this.report(now);
    const took = performance.now() - now;
    this.busy += took;
    setTimeout(() => this.tick(), Math.max(0, STEP_MS - took));
  }

  report(now) {
    this.reportedAt = now;
    post({ update: JSON.parse(this.tab.update()), load: this.busy / Math.max(1, now - this.since) });
    if (now - this.since > 1000) [this.since, this.busy] = [now, 0];
  }

  // Applies a user's action, and updates the page at once.
  answer(action) {
    action(this.tab);
    this.report(performance.now());
  }
}

function serve(python) {
  const module = python.pyimport("playground.tab");
  const clock = new Clock(module.Tab());
  const handlers = {
    do: ({ what, about }) => clock.answer((tab) => tab.do(what, JSON.stringify(about))),
    tell: ({ story }) => clock.answer((tab) => tab.tell(story)),
    speed: ({ speed }) => (clock.speed = speed),
    step: ({ milliseconds }) => clock.answer((tab) => tab.advance(milliseconds, BUDGET_MS)),
    example: ({ id, code, seed }) => post({ example: id, output: module.run_example(code, seed) }),
  };
  self.onmessage = ({ data }) => handlers[data.deed](data);
  post({ ready: true });
  clock.tick();
}

self.onmessage = async ({ data: { files, run } }) => {
  try {
    const python = await startPython(files);
    post({ loaded: true });
    run ? replay(python, run) : serve(python);
  } catch (error) {
    post({ failed: error.message });
  }
};
