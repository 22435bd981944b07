// The page's client for the Web Worker (`engine.js`) that runs the simulated brokers: sends commands, and dispatches the replies.
// `site.js` or `file.js` says where the worker's files are.
"use strict";

// Reduces a Python traceback to its message, without the exception's qualified name.
const lastLine = (text) => text.trim().split("\n").at(-1).replace(/^\w+(\.\w+)+: /, "");

class Engine {
  // `run` is a seed to replay, or null for a live cluster. `handlers` has a function for each kind of message.
  constructor(run, handlers) {
    this.run = run;
    this.handlers = handlers;
    this.start();
  }

  start() {
    this.examples = new Map();
    // The first message starts the worker; all others wait until it is ready.
    this.ready = new Promise((resolve) => (this.begin = resolve));
    this.worker = new Worker(engineAddress());
    this.worker.onmessage = ({ data }) => this.dispatch(data);
    this.worker.onerror = (event) => this.handlers.failed(event.message ?? "the worker does not start");
    this.worker.postMessage({ files: partsOfPage(), run: this.run });
  }

  dispatch(data) {
    if (data.ready) this.begin();
    if (data.example) this.examples.get(data.example)?.(data.output);
    for (const [name, value] of Object.entries(data)) this.handlers[name]?.(value, data);
  }

  send(message) {
    const { worker } = this;
    this.ready.then(() => worker.postMessage(message));
  }

  do(what, ...about) {
    this.send({ deed: "do", what, about });
  }

  example(id, code, seed) {
    return new Promise((resolve) => {
      this.examples.set(id, resolve);
      this.send({ deed: "example", id, code, seed });
    });
  }

  // Replaces a worker that is stuck in an example. Pending examples resolve to null.
  restart() {
    this.worker.terminate();
    for (const resolve of this.examples.values()) resolve(null);
    this.start();
  }
}
