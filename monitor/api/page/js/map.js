// The map of the cluster: cards for proxies, backends and stores, with lines where traffic flows.

const cards = new Map(); // "kind/name" -> element

const MAX_CARDS = 12; // healthy cards of each kind; three times as many unhealthy cards are shown
const FEW_CARDS = 4; // healthy cards that are shown if a kind has more than MAX_CARDS components
const expandedKinds = new Set(); // kinds whose healthy cards the user has expanded
const cardCounts = { proxy: {}, server: {}, store: {} };

// showCard creates or updates the card of a component, or returns null if too many cards are shown already. The
// function text returns the card's last line.
function showCard(kind, name, cls, status, text) {
  const key = kind + "/" + name,
    k = cardCounts[kind],
    fine = cls === "good" || cls === "info" || cls === "off";
  const group = fine ? "fine" : "odd";
  const healthyLimit = expandedKinds.has(kind) ? 300 : k.all > MAX_CARDS ? FEW_CARDS : MAX_CARDS;
  k[group]++;
  if (k[group] > (fine ? healthyLimit : 3 * MAX_CARDS)) return null;
  let c = cards.get(key);
  if (!c) {
    c = button("", "", () => openCard(kind, name, c.children[1].textContent, c.children[2].textContent), "node");
    c.append(el("b", "", name), el("span", "st"), el("span", "p"));
    cards.set(key, c);
    $("col-" + kind).append(c);
  }
  c.className = "node " + cls;
  c.fresh = true;
  const line = text();
  setText(c.children[1], status);
  setText(c.children[2], line);
  c.title = name + ": " + status + ", " + line;
  return c;
}

// checkText describes the result of a health check in words, like DescribeCheck in package cluster.
const CHECKS = {
  L4CON: "refuses connections",
  L4TOUT: "connect timeout",
  L6TOUT: "TLS timeout",
  L6RSP: "invalid TLS response",
  L7TOUT: "response timeout",
  L7RSP: "invalid response",
};
const checkText = (c) => {
  const [code, ...rest] = (c || "").split(/[ /]/);
  return /^L7(OK|STS)$/.test(code)
    ? "responds " + rest.join(" ")
    : code === "L4CON" && rest[0] && rest[0] !== "connection"
      ? rest.join(" ")
      : CHECKS[code] || c || "";
};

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

// backendCards merges backends and counters into one entry for each name.
function backendCards(cl) {
  const all = new Map();
  const get = (n) => {
    let s = all.get(n);
    if (!s) all.set(n, (s = { name: n, known: false, live: [] }));
    return s;
  };
  backendNames().forEach(get); // fixes the order of the entries
  const at = new Map(); // address -> name
  for (const p of cl.proxies || []) {
    for (const b of p.backends || []) {
      const s = get(b.name);
      s.known = true;
      if (p.alive) s.live.push(b);
      if (b.addr) at.set(b.addr, b.name);
    }
  }
  for (const c of cl.counters || []) {
    const same = all.get(c.name) || all.get(at.get(c.addr));
    (same || get(c.name)).counter = c;
  }
  for (const s of all.values()) {
    const live = s.live,
      up = live.find((b) => b.state === "UP");
    s.state = up ? "UP" : live.length ? live[0].state : s.counter && s.counter.alive ? "UP" : "DOWN";
    if (s.counter && !s.counter.alive) s.state = "DOWN";
    s.check = (live.find((b) => b.state !== "UP") || {}).check || "";
    s.since = Math.max(0, ...live.map((b) => unix(b.last_change)));
  }
  const out = [...all.values()];
  return out.length > backendNames().length ? out.sort((a, b) => byName(a.name, b.name)) : out;
}

const stoppedNodes = (cl) => new Set((cl.nodes || []).filter((n) => !n.alive && n.left).map((n) => n.name));

function drawMap() {
  $("cluster").hidden = !hasCluster();
  if (!hasCluster()) return;
  const cl = state.cluster,
    wires = [],
    shown = [],
    left = stoppedNodes(cl);
  const gone = (name, seen) =>
    left.has(name)
      ? ["off", "◌ STOPPED", () => formatAgo(seen)]
      : ["bad", "✕ DEAD", () => (unix(seen) ? "last seen " + formatAgo(seen) : "never seen")];
  for (const c of cards.values()) c.fresh = false;
  const list = backendCards(cl);
  for (const k in cardCounts)
    cardCounts[k] = { fine: 0, odd: 0, all: { proxy: cl.proxies || [], server: list, store: cl.stores || [] }[k].length };
  const total = list.reduce((s, x) => s + (latest(`backend.${x.name}.requests`) || 0), 0);
  const has = (p) =>
    (cl.addresses || [])
      .filter((a) => (a.holder || a.moving_to) === p.name)
      .map((a) => ` · ${a.holder ? "has" : a.move_error ? "cannot take" : "taking"} ${a.name}`)
      .join("");
  for (const p of [...(cl.proxies || [])].sort((a, b) => byName(a.name, b.name))) {
    const from = showCard(
      "proxy",
      p.name,
      ...(p.alive
        ? ["good", "● UP", () => `${fmt(latest(`proxy.${p.name}.requests`), "rate")} · ${p.connections} open${has(p)}`]
        : gone(p.name, p.last_seen)),
    );
    if (from) shown.push([from, p]);
  }
  for (const s of list) {
    const req = latest(`backend.${s.name}.requests`);
    const fails = s.state === "UP" && req > 0 ? latest(`backend.${s.name}.error_share`) : 0;
    const [cls, label] =
      s.state === "DOWN" && left.has(s.name)
        ? ["off", "◌ STOPPED"]
        : fails >= 50
          ? ["bad", `✕ ${Math.round(fails)} % ERRORS`]
          : stateOf(s.state);
    const from = showCard("server", s.name, cls, label, () =>
      s.state === "DOWN"
        ? [checkText(s.check), s.since ? formatDuration(state.newest - s.since) : ""].filter(Boolean).join(" · ") || "unreachable"
        : s.known
          ? `${fmt(req, "rate")} · ${total > 0 ? Math.round((100 * req) / total) : 0}\u202f% · p50 ${fmt(latest(`backend.${s.name}.p50`), "ms")}`
          : `${fmt(latest(`counter.${s.name}.visits`), "rate")} visits`,
    );
    if (from && s.counter && s.state !== "DOWN" && cl.leader)
      wires.push([from, "store/" + cl.leader, "write", req / (total || 1)]);
  }
  for (const [from, p] of shown)
    for (const b of p.backends || []) {
      if (cards.has("server/" + b.name))
        wires.push([
          from,
          "server/" + b.name,
          p.alive && b.state === "UP" ? "flow" : "dead",
          latest(`backend.${b.name}.requests`) / (total || 1),
        ]);
    }
  for (const s of cl.stores || []) {
    const lead = s.name === cl.leader;
    const from = showCard(
      "store",
      s.name,
      ...(!s.alive
        ? gone(s.name, s.last_seen)
        : lead
          ? ["good lead", "★ LEADER", () => `term ${s.term} · commit ${formatInteger(s.commit)}`]
          : [
              s.voter ? "info" : "warn",
              (s.voter ? "● " : "○ ") + (s.state || "follower").toUpperCase(),
              () => `applied ${formatInteger(s.applied)} · lag ${formatInteger(s.lag)}`,
            ]),
    );
    if (!lead && cl.leader) wires.push([from, "store/" + cl.leader, s.alive ? "repl" : "dead", 0]);
  }
  for (const [key, c] of cards)
    if (!c.fresh) {
      c.remove();
      cards.delete(key);
    }
  for (const k in cardCounts) {
    const col = $("col-" + k),
      shown = col.querySelectorAll(".node:not(.bad):not(.warn)").length,
      fine = cardCounts[k].fine - shown,
      odd = cardCounts[k].odd - 3 * MAX_CARDS;
    col.hidden = !cardCounts[k].fine && !cardCounts[k].odd;
    drawOverflow(
      k,
      col,
      fine > 0 ? `${fine} more are healthy` : expandedKinds.has(k) ? "show fewer" : "",
      odd > 0 ? `${odd} more with problems` : "",
    );
  }
  const nodes = (cl.nodes || []).filter((n) => !n.left),
    others = new Set(nodes.map((n) => n.name));
  nodes.push(...(cl.stores || []).filter((s) => !s.alive && !others.has(s.name) && !left.has(s.name))); // lost before this monitor started
  setText(
    $("map-note"),
    cl.error
      ? "stale data: " + cl.error
      : nodes.length
        ? `${nodes.filter((n) => n.alive).length} of ${nodes.length} nodes alive`
        : "",
  );
  drawWires(wires);
}

// drawOverflow shows below a column how many cards are hidden, with a button that reveals the healthy cards.
function drawOverflow(kind, col, fine, odd) {
  let p = col.querySelector(".empty");
  if (!p)
    col.append(
      (p = el(
        "p",
        "empty",
        button(
          "",
          "",
          () => {
            if (!expandedKinds.delete(kind)) expandedKinds.add(kind);
            drawMap();
          },
          "act",
        ),
        el("span"),
      )),
    );
  setText(p.children[0], fine || "more");
  p.children[0].hidden = !fine;
  setText(p.children[1], odd);
}

// drawWires draws the lines between cards. Each wire is [source card, key of the target card, class, share of
// the traffic].
function drawWires(wires) {
  const svg = $("wires"),
    box = svg.getBoundingClientRect();
  if (!box.width) return;
  const want = [];
  for (const [a, key, cls, weight] of wires) {
    const b = cards.get(key);
    if (!a || !b) continue;
    const p = a.getBoundingClientRect(),
      q = b.getBoundingClientRect();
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
    want.push([d, cls, width]);
    if ((cls === "flow" || cls === "write") && weight > 0) want.push([d, cls + " move", Math.min(width + 0.8, 3)]);
  }
  while (svg.children.length > want.length) svg.lastChild.remove();
  want.forEach(([d, cls, width], i) => {
    let path = svg.children[i];
    if (!path) svg.append((path = document.createElementNS("http://www.w3.org/2000/svg", "path")));
    for (const [k, v] of [
      ["d", d],
      ["class", cls],
    ])
      if (path.getAttribute(k) !== v) path.setAttribute(k, v);
    path.style.strokeWidth = width.toFixed(1);
  });
}
