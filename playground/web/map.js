// Draws a snapshot of a Kafka cluster as a table of partitions and brokers (the "map"), and lists the changes between two
// snapshots. `values` is a snapshot (see playground/values.py), and `say(name, values)` returns a translated text.
"use strict";

// Groups commit only periodically, so a lag of up to this many records is not highlighted.
const LEFT_USUAL = 50;

// Creates an element: make("p", { class: "quiet", onclick }, "text", child). Attributes that are null or false are left out.
function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== undefined && value !== null && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.filter((child) => child !== null));
  return element;
}

function stateOfReplica(partition, broker) {
  if (broker.state === "off" || broker.state === "starting") return broker.state;
  if (broker.state === "paused") return "paused";
  if (partition.leader === broker.id) return "leader";
  return partition.isr.includes(broker.id) ? "in-sync" : "behind";
}

function tile(partition, broker, say) {
  const state = stateOfReplica(partition, broker);
  const end = partition.ends[broker.id];
  return make("span", { class: `tile b${broker.id} ${state}` }, make("b", {}, say(`replica-${state}`)), make("span", {}, end ?? "–"));
}

function committed(partition, group, say) {
  const offset = group.offsets[`${partition.topic}-${partition.index}`];
  if (offset === undefined) return make("td", { class: "number" }, "–");
  const left = (partition.committed_end ?? Math.max(0, ...Object.values(partition.ends))) - offset;
  // An offset beyond the log's end means that records which the group has read were lost.
  const words = left === 0 ? "✓" : left > 0 ? say("left", { left }) : say("gone");
  return make("td", { class: `number ${left > LEFT_USUAL || left < 0 ? "lag" : "no-lag"}` }, `${offset} `, make("span", { class: "wide" }, words));
}

const isAlive = (broker) => broker !== undefined && broker.state === "ready";

const takesFrom = (leader, broker) => isAlive(broker) && !broker.disk_is_full && !leader.apart_from.includes(broker.id);

// Returns why a write to this partition would have to wait now, or null.
function standstill(partition, brokers) {
  const leader = brokers.find((broker) => broker.id === partition.leader);
  if (!isAlive(leader)) return { text: "stands-leader", id: partition.leader ?? "–" };
  if (leader.disk_is_full) return { text: "stands-disk", id: leader.id };
  const missing = brokers.find((broker) => partition.isr.includes(broker.id) && !takesFrom(leader, broker));
  return missing ? { text: "stands-follower", id: missing.id } : null;
}

// Describes all partitions whose writes are stalled, grouped by the reason.
function standstills({ partitions, brokers, controller }, say) {
  const found = new Map();
  for (const partition of partitions) {
    const why = standstill(partition, brokers);
    if (why) put(found, say(why.text, why), partition.index);
  }
  const texts = [...found].map(([why, indexes]) => say("stands", { partitions: indexes.join(", "), why }));
  return [...texts, texts.length && controller === null ? say("stands-no-majority") : ""].join(" ").trim();
}

function brokerHeading(broker, controller, say) {
  const signs = [broker.id === controller ? "★" : "", broker.disk_is_full ? "⛁" : "", broker.apart_from.length ? "⚡" : ""].join("");
  const titles = [
    broker.id === controller ? say("controller") : "",
    broker.disk_is_full ? say("disk-full") : "",
    ...broker.apart_from.map((other) => say("wire-cut-to", { other })),
  ].filter(Boolean);
  return make("th", { scope: "col", title: titles.join(", ") },
    make("span", { class: "wide" }, `${say(broker.controller_only ? "controller" : "broker")} `), String(broker.id), ` ${signs}`, make("span", { class: "hidden" }, titles.join(", ")));
}

function drawMap(table, values, say) {
  const head = make("tr", {}, make("th", { scope: "col" }, make("span", { class: "wide" }, say("partition"))),
    ...values.brokers.map((broker) => brokerHeading(broker, values.controller, say)),
    ...values.groups.map((group) => make("th", { scope: "col", class: "number", title: say("group-title", { group: group.name }) }, group.name)));
  const rows = values.partitions.map((partition) => [
    make("th", { scope: "row" }, partition.topic.replace("-topic", ""), make("span", { class: "wide" }, "-topic".repeat(partition.topic.endsWith("-topic"))), `·${partition.index}`),
    ...values.brokers.map((broker) => make("td", {}, partition.replicas.includes(broker.id) ? tile(partition, broker, say) : "")),
    ...values.groups.map((group) => committed(partition, group, say)),
  ]);
  redraw(table.tHead, [head]);
  const [body] = table.tBodies;
  while (body.rows.length < rows.length) body.insertRow();
  while (body.rows.length > rows.length) body.deleteRow(-1);
  rows.forEach((cells, place) => redraw(body.rows[place], cells));
}

// Replaces only the children that have changed, because rendering is most of the browser's work here.
function redraw(parent, children) {
  children.forEach((child, place) => {
    const shown = parent.children[place];
    if (!shown) parent.append(child);
    else if (!shown.isEqualNode(child)) shown.replaceWith(child);
  });
  while (parent.childElementCount > children.length) parent.lastElementChild.remove();
}

// Draws the status line: one colour for each broker that is ready, as on the board's pages.
function drawLine(line, values) {
  redraw(line, values.brokers.map((broker) => make("i", { class: broker.state === "ready" ? `b${broker.id}` : "off" })));
}

// Lists the changes between two snapshots, as names of texts with their values.
function changesBetween(before, after) {
  const found = [];
  const add = (text, about) => found.push({ at_ms: after.at_ms, text, about });
  changesOfBrokers(before, after, add);
  if (after.controller !== before.controller) add(after.controller ? "controller-is" : "controller-none", { id: after.controller });
  changesOfPartitions(before, after, add);
  return found;
}

function changesOfBrokers(before, after, add) {
  after.brokers.forEach((broker, place) => {
    const was = before.brokers[place];
    if (broker.state !== was.state) add(`broker-${broker.state}`, { id: broker.id });
    if (broker.disk_is_full !== was.disk_is_full) add(broker.disk_is_full ? "disk-filled" : "disk-freed", { id: broker.id });
    for (const other of broker.apart_from) if (other > broker.id && !was.apart_from.includes(other)) add("wire-cut", { first: broker.id, second: other });
    for (const other of was.apart_from) if (other > broker.id && !broker.apart_from.includes(other)) add("wire-mended", { first: broker.id, second: other });
  });
}

function changesOfPartitions(before, after, add) {
  // Group ISR changes by broker, because several partitions usually lose or regain it at the same time.
  const inSync = { "isr-left": new Map(), "isr-joined": new Map() };
  for (const partition of after.partitions) {
    const was = before.partitions.find((old) => old.topic === partition.topic && old.index === partition.index);
    if (!was) continue;
    const name = `${partition.topic}-${partition.index}`;
    if (partition.leader !== was.leader) {
      add(partition.leader ? "leader-changed" : "leader-none", { partition: name, before: was.leader ?? "–", after: partition.leader, epoch: partition.epoch });
    }
    for (const id of was.isr) if (!partition.isr.includes(id)) put(inSync["isr-left"], id, name);
    for (const id of partition.isr) if (!was.isr.includes(id)) put(inSync["isr-joined"], id, name);
  }
  for (const [text, partitions] of Object.entries(inSync)) {
    for (const [id, names] of partitions) add(text, { id, partitions: names.join(", ") });
  }
}

function put(lists, key, value) {
  lists.set(key, [...(lists.get(key) ?? []), value]);
}
