// The map of the cluster: cards for proxies, backends and stores, with lines where traffic flows.

const cards = new Map(); // "kind/name" -> element

const MAX_CARDS = 12; // healthy cards of each kind; three times as many unhealthy cards are shown
const FEW_CARDS = 4; // healthy cards that are shown if a kind has more than MAX_CARDS components
const expandedKinds = new Set(); // kinds whose healthy cards the user has expanded
const cardCounts = { proxy: {}, server: {}, store: {} }; // {healthy, unhealthy, all} of each kind; "server" is a backend

// showCard creates or updates the card of a component, or returns null if too many cards are shown already. The
// function detail returns the card's last line.
function showCard(kind, name, cls, status, detail) {
  const key = kind + "/" + name;
  const counts = cardCounts[kind];
  const healthy = cls === "good" || cls === "info" || cls === "off";
  const group = healthy ? "healthy" : "unhealthy";
  const collapsedLimit = counts.all > MAX_CARDS ? FEW_CARDS : MAX_CARDS;
  const healthyLimit = expandedKinds.has(kind) ? 300 : collapsedLimit;
  counts[group]++;
  if (counts[group] > (healthy ? healthyLimit : 3 * MAX_CARDS)) return null;
  let card = cards.get(key);
  if (!card) {
    card = button("", "", () => openCard(kind, name, card.children[1].textContent, card.children[2].textContent), "node");
    card.append(el("b", "", name), el("span", "st"), el("span", "p"));
    cards.set(key, card);
    $("col-" + kind).append(card);
  }
  card.className = "node " + cls;
  card.inUse = true;
  const line = detail();
  setText(card.children[1], status);
  setText(card.children[2], line);
  card.title = name + ": " + status + ", " + line;
  return card;
}

const CHECKS = {
  L4CON: "refuses connections",
  L4TOUT: "connect timeout",
  L6TOUT: "TLS timeout",
  L6RSP: "invalid TLS response",
  L7TOUT: "response timeout",
  L7RSP: "invalid response",
};

// checkText describes the result of a health check in words, like DescribeCheck in package cluster.
function checkText(check) {
  const [code, ...rest] = (check || "").split(/[ /]/);
  if (code === "L7OK" || code === "L7STS") return "responds " + rest.join(" ");
  if (code === "L4CON" && rest[0] && rest[0] !== "connection") return rest.join(" ");
  return CHECKS[code] || check || "";
}

// STATES holds the CSS class and the label of each state of a backend.
const STATES = {
  UP: ["good", "● UP"],
  DOWN: ["bad", "✕ DOWN"],
  DRAIN: ["warn", "◐ DRAIN"],
  MAINT: ["warn", "◌ MAINT"],
  NEW: ["info", "◌ CHECK"],
  CHECKING: ["info", "◌ CHECK"],
  REFUSING: ["warn", "! REFUSES"],
  LEAVING: ["info", "◐ LEAVING"],
};
const stateOf = (s) => STATES[s] || ["info", s];

// backendCards merges backends and counters into one entry for each name. In an entry, "known" says whether any
// proxy has the backend, and "live" holds the backend as each live proxy sees it.
function backendCards(cluster) {
  const all = new Map();
  const entryOf = (name) => {
    if (!all.has(name)) all.set(name, { name, known: false, live: [] });
    return all.get(name);
  };
  backendNames().forEach(entryOf); // fixes the order of the entries
  const nameByAddress = new Map();
  for (const p of cluster.proxies || []) {
    for (const b of p.backends || []) {
      const entry = entryOf(b.name);
      entry.known = true;
      if (p.alive) entry.live.push(b);
      if (b.addr) nameByAddress.set(b.addr, b.name);
    }
  }
  for (const c of cluster.counters || []) {
    const entry = all.get(c.name) || all.get(nameByAddress.get(c.addr)) || entryOf(c.name);
    entry.counter = c;
  }
  for (const entry of all.values()) {
    entry.state = combinedState(entry);
    entry.check = entry.live.find((b) => b.state !== "UP")?.check || "";
    entry.since = Math.max(0, ...entry.live.map((b) => unix(b.last_change)));
  }
  const out = [...all.values()];
  return out.length > backendNames().length ? out.sort((a, b) => byName(a.name, b.name)) : out;
}

// combinedState returns the state of an entry of backendCards.
function combinedState({ live, counter }) {
  if (counter && !counter.alive) return "DOWN";
  if (live.some((b) => b.state === "UP")) return "UP";
  if (live.length) return live[0].state;
  return counter ? "UP" : "DOWN";
}

// stoppedNodes returns the names of the nodes that were stopped cleanly.
const stoppedNodes = (cluster) => new Set((cluster.nodes || []).filter((n) => !n.alive && n.left).map((n) => n.name));

// showAbsentCard shows the card of a proxy or store that does not respond.
function showAbsentCard(kind, { name, last_seen }, stopped) {
  if (stopped.has(name)) return showCard(kind, name, "off", "◌ STOPPED", () => formatAgo(last_seen));
  return showCard(kind, name, "bad", "✕ DEAD", () => (unix(last_seen) ? "last seen " + formatAgo(last_seen) : "never seen"));
}

function showProxyCard(p, stopped) {
  if (!p.alive) return showAbsentCard("proxy", p, stopped);
  const addresses = (state.cluster.addresses || [])
    .filter((a) => (a.holder || a.moving_to) === p.name)
    .map((a) => ` · ${a.holder ? "has" : a.move_error ? "cannot take" : "taking"} ${a.name}`)
    .join("");
  const detail = () => `${fmt(latest(`proxy.${p.name}.requests`), "rate")} · ${p.connections} open${addresses}`;
  return showCard("proxy", p.name, "good", "● UP", detail);
}

// showBackendCard shows an entry of backendCards. totalRate is the request rate of all backends.
function showBackendCard(b, stopped, totalRate) {
  const rate = latest(`backend.${b.name}.requests`);
  const errorPercent = b.state === "UP" && rate > 0 ? latest(`backend.${b.name}.error_share`) : 0;
  let [cls, label] = stateOf(b.state);
  if (b.state === "DOWN" && stopped.has(b.name)) [cls, label] = ["off", "◌ STOPPED"];
  else if (errorPercent >= 50) [cls, label] = ["bad", `✕ ${Math.round(errorPercent)} % ERRORS`];
  return showCard("server", b.name, cls, label, () => {
    if (b.state === "DOWN") {
      const downFor = b.since ? formatDuration(state.newest - b.since) : "";
      return [checkText(b.check), downFor].filter(Boolean).join(" · ") || "unreachable";
    }
    if (!b.known) return `${fmt(latest(`counter.${b.name}.visits`), "rate")} visits`;
    const percent = totalRate > 0 ? Math.round((100 * rate) / totalRate) : 0;
    return `${fmt(rate, "rate")} · ${percent}\u202f% · p50 ${fmt(latest(`backend.${b.name}.p50`), "ms")}`;
  });
}

function showStoreCard(s, stopped) {
  if (!s.alive) return showAbsentCard("store", s, stopped);
  if (s.name === state.cluster.leader)
    return showCard("store", s.name, "good lead", "★ LEADER", () => `term ${s.term} · commit ${formatInteger(s.commit)}`);
  const status = (s.voter ? "● " : "○ ") + (s.state || "follower").toUpperCase();
  const detail = () => `applied ${formatInteger(s.applied)} · lag ${formatInteger(s.lag)}`;
  return showCard("store", s.name, s.voter ? "info" : "warn", status, detail);
}

// drawMap updates all cards and the lines between them.
function drawMap() {
  $("cluster").hidden = !hasCluster();
  if (!hasCluster()) return;
  const cluster = state.cluster;
  const proxies = [...(cluster.proxies || [])].sort((a, b) => byName(a.name, b.name));
  const backends = backendCards(cluster);
  const stores = cluster.stores || [];
  const stopped = stoppedNodes(cluster);
  for (const card of cards.values()) card.inUse = false;
  for (const [kind, list] of Object.entries({ proxy: proxies, server: backends, store: stores }))
    cardCounts[kind] = { healthy: 0, unhealthy: 0, all: list.length };
  const totalRate = backends.reduce((sum, b) => sum + (latest(`backend.${b.name}.requests`) || 0), 0);
  const shareOf = (b) => latest(`backend.${b.name}.requests`) / (totalRate || 1);

  const wires = [];
  const leaderKey = "store/" + cluster.leader;
  for (const b of backends) {
    const card = showBackendCard(b, stopped, totalRate);
    if (card && b.counter && b.state !== "DOWN" && cluster.leader) wires.push([card, leaderKey, "write", shareOf(b)]);
  }
  for (const p of proxies) {
    const card = showProxyCard(p, stopped);
    if (!card) continue;
    for (const b of p.backends || []) {
      const key = "server/" + b.name;
      if (cards.has(key)) wires.push([card, key, p.alive && b.state === "UP" ? "flow" : "dead", shareOf(b)]);
    }
  }
  for (const s of stores) {
    const card = showStoreCard(s, stopped);
    if (cluster.leader && s.name !== cluster.leader) wires.push([card, leaderKey, s.alive ? "repl" : "dead", 0]);
  }

  for (const [key, card] of cards) {
    if (card.inUse) continue;
    card.remove();
    cards.delete(key);
  }
  for (const kind in cardCounts) drawOverflow(kind);
  setText($("map-note"), mapNote(cluster, stopped));
  drawWires(wires);
}

// mapNote says how many nodes are alive, or why that is unknown.
function mapNote(cluster, stopped) {
  if (cluster.error) return "stale data: " + cluster.error;
  const nodes = (cluster.nodes || []).filter((n) => !n.left);
  // A store that was lost before this monitor started has no node.
  const names = new Set(nodes.map((n) => n.name));
  nodes.push(...(cluster.stores || []).filter((s) => !s.alive && !names.has(s.name) && !stopped.has(s.name)));
  return nodes.length ? `${nodes.filter((n) => n.alive).length} of ${nodes.length} nodes alive` : "";
}

// drawOverflow shows below a column how many cards are hidden, with a button that reveals the healthy cards. It
// hides a column without cards.
function drawOverflow(kind) {
  const column = $("col-" + kind);
  const { healthy, unhealthy } = cardCounts[kind];
  const hiddenHealthy = healthy - column.querySelectorAll(".node:not(.bad):not(.warn)").length;
  const hiddenUnhealthy = unhealthy - 3 * MAX_CARDS;
  column.hidden = !healthy && !unhealthy;
  let footer = column.querySelector(".empty");
  if (!footer) {
    const toggle = () => {
      if (!expandedKinds.delete(kind)) expandedKinds.add(kind);
      drawMap();
    };
    footer = el("p", "empty", button("", "", toggle, "act"), el("span"));
    column.append(footer);
  }
  const [toggleButton, problems] = footer.children;
  const label = hiddenHealthy > 0 ? `${hiddenHealthy} more are healthy` : expandedKinds.has(kind) ? "show fewer" : "";
  setText(toggleButton, label || "more");
  toggleButton.hidden = !label;
  setText(problems, hiddenUnhealthy > 0 ? `${hiddenUnhealthy} more with problems` : "");
}

// drawWires draws the lines between cards. Each wire is [source card, key of the target card, class, share of
// the traffic].
function drawWires(wires) {
  const svg = $("wires"),
    box = svg.getBoundingClientRect();
  if (!box.width) return;
  const paths = []; // [SVG path data, class, width]
  for (const [source, key, cls, weight] of wires) {
    const target = cards.get(key);
    if (!source || !target) continue;
    const p = source.getBoundingClientRect(),
      q = target.getBoundingClientRect();
    let d;
    if (p.left === q.left) {
      // follower to leader: a curve at the right edge
      const x = p.right - box.left,
        y1 = p.top + p.height / 2 - box.top,
        y2 = q.top + q.height / 2 - box.top;
      const k = 12 + Math.abs(y1 - y2) / 14;
      d = `M${x} ${y1}C${x + k} ${y1} ${x + k} ${y2} ${x} ${y2}`;
    } else {
      const x1 = p.right - box.left,
        y1 = p.top + p.height / 2 - box.top,
        x2 = q.left - box.left,
        y2 = q.top + q.height / 2 - box.top,
        m = (x1 + x2) / 2;
      d = `M${x1} ${y1}C${m} ${y1} ${m} ${y2} ${x2} ${y2}`;
    }
    const width = 1.2 + Math.min(isNum(weight) ? weight : 0, 1) * 3.4;
    paths.push([d, cls, width]);
    if ((cls === "flow" || cls === "write") && weight > 0) paths.push([d, cls + " move", Math.min(width + 0.8, 3)]);
  }
  while (svg.children.length > paths.length) svg.lastChild.remove();
  paths.forEach(([d, cls, width], i) => {
    const path = svg.children[i] || svg.appendChild(document.createElementNS("http://www.w3.org/2000/svg", "path"));
    if (path.getAttribute("d") !== d) path.setAttribute("d", d);
    if (path.getAttribute("class") !== cls) path.setAttribute("class", cls);
    path.style.strokeWidth = width.toFixed(1);
  });
}
