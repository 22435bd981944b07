// The playground's replay view: runs one seed of the fault simulation, and lets the user step through its trace and snapshots.
"use strict";

const AROUND = 9; // trace lines shown before and after the current one
const PLAY_EVERY_MS = 120;

class ReplayPage {
  // `run`: { kind, seed, bug }.
  constructor(run, say) {
    this.run = run;
    this.say = say;
    const textKey = BUGS.some((bug) => bug.name === run.bug) ? run.bug : "run";
    $("run-title").textContent = say(`${textKey}-title`, run);
    $("run-text").textContent = say(`${textKey}-text`);
    this.engine = new Engine(run, {
      loaded: () => this.status(say("running", { seconds: 0 })),
      passed: (passed) => this.status(say("running", { seconds: Math.round(passed / 1000) })),
      failed: (why) => this.status(say("failed", { why: lastLine(why) })),
      replay: (found) => this.show(found),
    });
    $("moment").oninput = (event) => this.go(Number(event.target.value));
    $("back").onclick = () => this.go(this.place - 1);
    $("forth").onclick = () => this.go(this.place + 1);
    $("play").onclick = () => this.play();
  }

  status(text) {
    $("status").textContent = text;
  }

  show(found) {
    this.found = found;
    this.times = found.lines.map((line) => Math.round(parseFloat(line) * 1000));
    this.status("");
    $("run-verdict").textContent = found.broken ? this.say("run-broken", { why: found.broken }) : this.say("run-holds", { seconds: Math.round(this.times.at(-1) / 1000) });
    $("run-command").textContent = this.run.bug ? "" : `./board simulate --kind ${found.kind} --seed ${found.seed}`;
    $("run-digest").textContent = this.run.bug ? "" : `digest ${found.digest}`;
    $("run-verdict").classList.toggle("bad", found.broken !== null);
    $("moment").max = found.lines.length - 1;
    for (const control of document.querySelectorAll("[data-run]")) control.disabled = false;
    this.go(found.lines.length - 1);
  }

  go(place) {
    this.place = Math.max(0, Math.min(place, this.found.lines.length - 1));
    $("moment").value = this.place;
    const now = this.times[this.place];
    // The latest snapshot that is not later than this line.
    const frame = this.found.frames.findLast((snapshot) => snapshot.at_ms <= now) ?? this.found.frames[0];
    drawMap($("map"), frame, this.say);
    drawLine($("line"), frame);
    $("moment").setAttribute("aria-valuetext", seconds(now));
    $("moment-time").textContent = seconds(now);
    const first = Math.max(0, this.place - AROUND);
    $("lines").replaceChildren(...this.found.lines.slice(first, this.place + AROUND + 1).map((line, index) =>
      make("li", { "aria-current": first + index === this.place ? "true" : null }, line.trim())));
  }

  play() {
    if (this.timer) this.timer = clearInterval(this.timer);
    else {
      if (this.place === this.found.lines.length - 1) this.go(0);
      this.timer = setInterval(() => (this.place < this.found.lines.length - 1 ? this.go(this.place + 1) : this.play()), PLAY_EVERY_MS);
    }
    $("play").textContent = this.say(this.timer ? "stop-playing" : "play");
  }
}
