// Makes the documentation's code examples, which build.py has rendered into the page, run on simulated brokers in the worker.
"use strict";

const TIMEOUT_MS = 20000;

function setUpExamples(say) {
  const status = (text) => ($("status").textContent = text);
  const engine = new Engine(null, {
    // Each example has brokers of its own, so stop the clock of the live cluster.
    ready: () => { engine.send({ deed: "speed", speed: 0 }); status(""); },
    failed: (why) => status(say("failed", { why: lastLine(why) })),
  });
  const allow = (isAllowed) => document.querySelectorAll(".example .primary").forEach((run) => (run.disabled = !isAllowed));
  document.querySelectorAll(".example").forEach((example, number) => {
    const [code, output] = [example.querySelector("textarea"), example.querySelector("output")];
    const [run, reset] = example.querySelectorAll("button");
    const [original, expected] = [code.value, output.textContent];
    const same = reset.parentElement.appendChild(make("span", { class: "quiet", role: "status" }));
    run.onclick = async () => {
      // Run one example at a time, or one that is queued behind an endless loop would time out instead.
      allow(false);
      output.textContent = "…";
      same.textContent = "";
      await engine.ready;
      // An endless loop blocks the worker, so restart it after a timeout.
      const watch = setTimeout(() => engine.restart(), TIMEOUT_MS);
      const printed = await engine.example(number + 1, code.value, example.dataset.seed);
      clearTimeout(watch);
      output.textContent = printed ?? say("does-not-end");
      same.textContent = printed === expected ? say("same-output") : "";
      allow(true);
    };
    reset.onclick = () => (code.value = original);
    run.textContent = say("run");
    reset.textContent = say("reset");
  });
}
