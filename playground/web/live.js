// The playground's main view: the map of the simulated cluster, its events, the fault buttons, the record form, and the lessons.
// `say(name, values)` returns a translated text.
"use strict";

const EVENTS_SHOWN = 12;
const LINES_SHOWN = 60;
const STEP_MILLISECONDS = 5;
// A double click kills only one broker, and writes that stall only briefly are not reported.
const PRESS_AGAIN_MS = 1000;
const STANDSTILL_MS = 500;
const PAIRS = [[1, 2], [2, 3], [1, 3]];
// No answer is marked as correct, because the experiment's measurement decides.
const LESSONS = [
  { name: "leader_dies", answers: ["long", "moment", "lost"], code: "controller/elections.py:changes_without" },
  { name: "follower_behind", answers: ["stops", "moment", "unnoticed"], code: "replication/isr_updates.py:IsrUpdates.propose" },
  { name: "no_majority", answers: ["alone", "waits", "lost"], code: "replication/leader_state.py:PartitionLeader.is_under_minimum" },
  { name: "coordinator_dies", answers: ["start", "goes_on", "stops"], code: "group/shard.py:Shard.replay" },
  { name: "acks", answers: ["all", "leader", "none"], code: "replication/manager.py:ReplicaManager.when_committed" },
];

class LivePage {
  constructor(say) {
    this.say = say;
    this.before = null;
    this.speed = 1;
    this.isStopped = false;
    this.verdictCallbacks = new Map();
    this.engine = new Engine(null, {
      loaded: () => this.status(say("electing")),
      ready: () => this.ready(),
      failed: (why) => this.status(say("failed", { why: lastLine(why) })),
      update: (update, { load }) => this.show(update, load),
    });
    $("kill-leader").onclick = () => this.killLeader();
    $("restore").onclick = () => this.engine.do("restore");
    $("stop-time").onclick = () => this.stopTime(!this.isStopped);
    $("step").onclick = () => { this.stopTime(true); this.engine.send({ deed: "step", milliseconds: STEP_MILLISECONDS }); };
    $("speed").onchange = (event) => { this.speed = Number(event.target.value); this.stopTime(false); };
    $("record").onsubmit = (event) => this.write(event);
    this.drawActions();
    this.lessons = LESSONS.map((lesson) => this.lesson(lesson));
    $("lessons").replaceChildren(...this.lessons.map((lesson, number) =>
      make("details", { name: "lessons", open: number === 0 }, make("summary", {}, say(`${lesson.name}-title`)), lesson.element)));
  }

  status(text) {
    $("status").textContent = text;
  }

  ready() {
    this.status("");
    for (const control of document.querySelectorAll("[data-live]")) control.disabled = false;
    if (this.isStopped || this.speed !== 1) this.stopTime(this.isStopped);
  }

  stopTime(isStopped) {
    this.isStopped = isStopped;
    $("stop-time").textContent = this.say(isStopped ? "go-on" : "stop-time");
    this.engine.send({ deed: "speed", speed: isStopped ? 0 : this.speed });
  }

  killLeader() {
    this.killedAt = performance.now();
    this.engine.do("kill", this.now.partitions[0].leader);
  }

  // The buttons that break and repair brokers and connections.

  drawActions() {
    const button = (text, press) => make("button", { type: "button", "data-live": true, disabled: true, onclick: press }, text);
    this.brokerButtons = [1, 2, 3].map((id) => {
      const buttons = Object.fromEntries([["power", "kill"], ["pause", "pause"], ["disk", "fill"]].map(([what, text]) =>
        [what, button(this.say(text), () => this.toggle(id, what))]));
      $("deeds").append(make("div", { class: `deeds b${id}`, role: "group", "aria-label": `${this.say("broker")} ${id}` },
        make("b", {}, `${this.say("broker")} ${id}`), ...Object.values(buttons)));
      return buttons;
    });
    this.wires = PAIRS.map(([first, second]) => button(this.say("cut-wire", { first, second }), () => this.engine.do(this.isCut(first, second) ? "mend" : "part", first, second)));
    $("deeds").append(make("div", { class: "deeds", role: "group", "aria-label": this.say("wires") }, make("b", {}, this.say("wires")), ...this.wires));
  }

  toggle(id, what) {
    const broker = this.now.brokers[id - 1];
    const actions = { power: broker.state === "off" ? "start" : "kill", pause: broker.state === "paused" ? "resume" : "pause", disk: broker.disk_is_full ? "free" : "fill" };
    this.engine.do(actions[what], id);
  }

  isCut(first, second) {
    return this.now.brokers[first - 1].apart_from.includes(second);
  }

  // Updates the buttons. They are disabled during a lesson, because other faults would distort its measurements.
  updateActions(isLessonRunning) {
    const name = (button, text) => { if (button.textContent !== text) button.textContent = text; };
    this.now.brokers.forEach((broker, place) => {
      const { power, pause, disk } = this.brokerButtons[place];
      name(power, this.say(broker.state === "off" ? "start" : "kill"));
      name(pause, this.say(broker.state === "paused" ? "resume" : "pause"));
      name(disk, this.say(broker.disk_is_full ? "free" : "fill"));
      power.disabled = disk.disabled = isLessonRunning;
      pause.disabled = isLessonRunning || !["ready", "paused"].includes(broker.state);
    });
    PAIRS.forEach(([first, second], place) => {
      this.wires[place].disabled = isLessonRunning;
      name(this.wires[place], this.say(this.isCut(first, second) ? "mend-wire" : "cut-wire", { first, second }));
    });
    $("restore").disabled = isLessonRunning;
    const leader = this.now.brokers.find((broker) => broker.id === this.now.partitions[0]?.leader && broker.state !== "off");
    $("kill-leader").disabled = isLessonRunning || !leader || performance.now() - (this.killedAt ?? -Infinity) < PRESS_AGAIN_MS;
    name($("kill-leader"), leader ? this.say("kill-leader", leader) : this.say("no-leader"));
  }

  // Drawing.

  show({ now, changes, log, journey, broken, telling, told }, load) {
    this.now = now;
    for (const after of [...changes, now]) {
      if (this.before) this.note(changesBetween(this.before, after));
      this.before = after;
    }
    drawMap($("map"), now, this.say);
    drawLine($("line"), now);
    this.updateActions(telling !== null);
    $("promise").textContent = broken === null ? this.say("promise", now) : this.say("broken", { why: broken });
    $("promise").classList.toggle("bad", broken !== null || now.lost > 0);
    this.showStandstill(now);
    $("clock").textContent = this.say("clock", { seconds: (now.at_ms / 1000).toFixed(3), percent: Math.round(load * 100) });
    if (journey) this.drawJourney(journey);
    if (log.length) this.drawLog(log);
    for (const lesson of this.lessons) lesson.block(telling !== null && telling !== lesson.name);
    if (told) this.verdictCallbacks.get(told.story)?.(told);
  }

  showStandstill(now) {
    const text = standstills(now, this.say);
    if (!text) this.movedMs = now.at_ms;
    $("standstill").textContent = now.at_ms - this.movedMs > STANDSTILL_MS ? text : "";
  }

  note(changes) {
    for (const { at_ms, text, about } of changes) $("events").prepend(make("li", {}, make("time", {}, seconds(at_ms)), this.say(text, about)));
    while ($("events").childElementCount > EVENTS_SHOWN) $("events").lastChild.remove();
  }

  drawLog(lines) {
    for (const [at_ms, text] of lines) $("log").prepend(make("li", {}, make("time", {}, seconds(at_ms)), text));
    while ($("log").childElementCount > LINES_SHOWN) $("log").lastChild.remove();
  }

  // The user's own record.

  write(event) {
    event.preventDefault();
    this.engine.do("send", $("key").value, $("text").value);
  }

  drawJourney({ partition, offset, steps }) {
    $("journey").replaceChildren(...steps.map(({ what, who, after_ms }) =>
      make("li", {}, make("time", {}, `+${after_ms} ms`), this.say(`journey-${what}`, { who, partition, offset }))));
  }

  // Lessons.

  lesson({ name, answers, code }) {
    const play = () => new Promise((resolve) => {
      this.stopTime(false);
      this.verdictCallbacks.set(name, resolve);
      this.engine.send({ deed: "tell", story: name });
      $("map").scrollIntoView({ block: "nearest" });
    });
    return new Lesson({ name, answers, code, play, say: this.say });
  }
}
