// The worker: Python, the brokers in it, and the pace of their time. It gets the files of Pyodide and of the cluster in the first
// message: where they are, or themselves, so that the same code serves a site and a single file.
"use strict";

const MEMORY = "https://memory.invalid/";
const STEP_MS = 100; // waking up costs more than the few milliseconds of work that a step is
const POLL_MS = 300; // how often the page is told when there is nothing new but records
const BUDGET_MS = 100; // of this machine, for one step: a slow one falls behind instead of freezing
const BEHIND_MS = 250; // a tab that was hidden goes on where it was

const tell = (message) => self.postMessage(message);

// `packed`: Base64 of gzip.
async function unpack(packed) {
  const letters = atob(packed), bytes = new Uint8Array(letters.length);
  for (let place = 0; place < letters.length; place++) bytes[place] = letters.charCodeAt(place);
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(stream).arrayBuffer();
}

// Pyodide asks for its parts by address; in a single file they are answered from memory.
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

// The checksum of batches, for `stand_ins/crc32c.py`: a hundred times faster than in Python.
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
  const cluster = fetch(`${home}cluster.zip`).then((answer) => answer.arrayBuffer());
  const info = fetch(`${home}info.json`).then((answer) => answer.json());
  // Opened from a file, browsers give no module workers; Pyodide looks for this name to know in what it runs.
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

// A run from a seed: all of it at once, then the page has it.
function replay(python, { kind, seed, bug }) {
  const run = python.pyimport("playground.replay").replay_json;
  tell({ replay: JSON.parse(run(kind, seed, bug, (passed) => tell({ passed }))) });
}

class Clock {
  constructor(tab) {
    this.tab = tab;
    this.speed = 1;
    this.due = 0;
    this.last = performance.now();
    this.told = 0;
    this.since = this.last;
    this.busy = 0;
  }

  tick() {
    const now = performance.now();
    this.due += Math.min(BEHIND_MS, now - this.last) * this.speed;
    this.last = now;
    // Whole milliseconds pass; the rest of one is kept for the next time.
    const whole = Math.floor(this.due);
    this.due -= whole;
    const hasChanged = whole > 0 && this.tab.advance(whole, BUDGET_MS);
    if (hasChanged || now - this.told >= POLL_MS) this.report(now);
    const took = performance.now() - now;
    this.busy += took;
    setTimeout(() => this.tick(), Math.max(0, STEP_MS - took));
  }

  report(now) {
    this.told = now;
    tell({ update: JSON.parse(this.tab.update()), load: this.busy / Math.max(1, now - this.since) });
    if (now - this.since > 1000) [this.since, this.busy] = [now, 0];
  }

  // What the reader has asked for is seen at once.
  answer(deed) {
    deed(this.tab);
    this.report(performance.now());
  }
}

function serve(python) {
  const module = python.pyimport("playground.tab");
  const clock = new Clock(module.Tab());
  const deeds = {
    do: ({ what, about }) => clock.answer((tab) => tab.do(what, JSON.stringify(about))),
    tell: ({ story }) => clock.answer((tab) => tab.tell(story)),
    speed: ({ speed }) => (clock.speed = speed),
    step: ({ milliseconds }) => clock.answer((tab) => tab.advance(milliseconds, BUDGET_MS)),
    example: ({ id, code, seed }) => tell({ example: id, output: module.run_example(code, seed) }),
  };
  self.onmessage = ({ data }) => deeds[data.deed](data);
  tell({ ready: true });
  clock.tick();
}

self.onmessage = async ({ data: { files, run } }) => {
  try {
    const python = await startPython(files);
    tell({ loaded: true });
    run ? replay(python, run) : serve(python);
  } catch (error) {
    tell({ failed: error.message });
  }
};
