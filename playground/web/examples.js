// Examples of the documentation, which run against three brokers in the worker. They stand in the page as the build has written them.
"use strict";

const TIMEOUT_MS = 20000;

function setUpExamples(say) {
  const status = (text) => ($("status").textContent = text);
  const engine = new Engine(null, {
    // Each example has brokers of its own; those of the page have nothing to do.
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
      // One at a time: who waits behind one that never ends would be blamed for it.
      allow(false);
      output.textContent = "…";
      same.textContent = "";
      await engine.ready;
      // One that never ends holds the worker: it is started anew.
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
