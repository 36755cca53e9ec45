// Tables with details.

const dim = (t) => ({ t, c: "dim" });
const st = (c, t) => ({ t, c: c ? "s " + c : "" });
const bar = (pct, t) => ({ t, bar: isNum(pct) ? Math.min(Math.max(pct, 0), 100) : 0, c: pct > 90 ? "bad" : pct > 75 ? "warn" : "" });
const acts = (...list) => ({ t: "", acts: list.filter(Boolean) });
const isAllowed = (what) => !view.node && !!state.details?.actions?.[what];

const sheets = [
  { id: "backends", title: "Servers", note: "as the proxies see them", when: () => backendNames().length,
    head: ["server", "proxy", "address", "state", "check", "", "weight", "req/s", "p50", "p99", "conns", "queue", "errors", "retries", "since", "2xx", "4xx / 5xx", "down for", "in / out"],
    left: [0, 1, 2, 3, 4, 5], rows: backendRows,
    tools: backendTools, tips: { conns: "now / max / limit", errors: "while connecting / in the response", retries: "sent again / to another server", since: "time since the last change of state", "down for": "all the time that it was down" } },
  { id: "stores", title: "Stores", when: () => storeNames().length,
    head: ["store", "address", "state", "term", "commit", "applied", "lag", "contact", "sync p99", "cmd/s", "keys", "clients", "data", "on disk"], left: [0, 1, 2],
    rows: () => (state.cluster.stores || []).map((s) => [s.name, dim(s.addr || ""), st(s.alive ? s.name === state.cluster.leader ? "good" : s.voter ? "info" : "warn" : "bad", s.alive ? s.name === state.cluster.leader ? "★ leader" : s.state : "✕ dead"),
      s.term, whole(s.commit), whole(s.applied), st(s.lag > 1000 ? "warn" : "", whole(s.lag)), fmt(s.last_contact_ms, "ms"), fmt(now(`store.${s.name}.p99`), "ms"), fmt(now(`store.${s.name}.commands`), "count"),
      whole(s.keys), s.clients, fmt(s.bytes, "bytes"), fmt(s.disk_bytes, "bytes")]) },
  { id: "hosts", title: "Hosts", note: "select one to show its charts",
    head: ["host", "", "cpu", "iowait", "steal", "load", "memory", "swap", "psi c/m/i", "disk", "await", "space", "in", "out", "retrans"], left: [0], rows: hostRows },
  { id: "containers", title: "Containers", when: anyContainer,
    head: ["container", "role", "image", "cpu", "throttled", "memory", "limit", "oom", "read", "write", "in", "out", "procs", "psi c/m/i"], left: [0, 1, 2],
    rows: () => (state.details?.containers || []).map((c) => { const v = (k) => now(`container.${c.id}.${k}`); return [
      { t: c.name, title: c.id }, dim((c.roles || []).join(" ") || c.service || ""), { t: c.image || "", c: "dim cut l", title: c.image },
      bar(v("cpu") / (c.cpu_limit || state.details.inventory.cores || 1), fmt(v("cpu"), "pct")), fmt(v("throttled"), "pct"),
      c.memory_limit ? bar(100 * v("memory") / c.memory_limit, fmt(v("memory"), "bytes")) : fmt(v("memory"), "bytes"), c.memory_limit ? fmt(c.memory_limit, "bytes") : "none",
      st(c.oom_kills ? "bad" : "", c.oom_kills), fmt(v("read"), "flow"), fmt(v("write"), "flow"), fmt(v("rx"), "flow"), fmt(v("tx"), "flow"), whole(v("processes")),
      ["cpu", "memory", "io"].map((k) => isNum(v("psi_" + k)) ? Math.round(v("psi_" + k)) : "–").join(" / ")]; }) },
  { id: "nodes", title: "Nodes", half: true, when: () => hasCluster() && (state.cluster.nodes || []).length,
    head: ["node", "state", "roles", "admin", "up", "clock", "version"], left: [0, 1, 2, 3, 6],
    rows: () => state.cluster.nodes.map((n) => [n.name, n.alive ? st("good", "● alive") : n.left ? st("", "◌ stopped " + ago(n.left)) : st("bad", "✕ dead, seen " + ago(n.last_seen)), dim((n.roles || []).join(" ")), dim(n.admin || ""),
      unix(n.started) && n.alive ? span(state.newest - unix(n.started)) : "–", n.alive ? fmt(n.skew_ms, "ms") : "–", { t: n.version || n.error || "", c: "dim cut l", title: n.error }]) },
  { id: "spaces", title: "File systems", half: true, empty: "no access to the host's file systems", head: ["mount", "device", "type", "size", "free", "used", "inodes", "full in"], left: [0, 1, 2],
    rows: () => (state.details?.spaces || []).map((s) => { const u = now(`space.${s.mount}.used`), h = now(`space.${s.mount}.hours`); return [s.mount, dim(s.device), dim(s.fs + (s.read_only ? " ro" : "")), fmt(s.size, "bytes"), fmt(s.avail, "bytes"),
      bar(u, fmt(u, "pct")), fmt(now(`space.${s.mount}.inodes`), "pct"), isNum(h) ? st(h < 48 ? "warn" : "", span(h * 3600)) : "–"]; }) },
  { id: "processes", title: "Processes", half: true, head: ["process", "pid", "cpu", "memory", "read", "write", "threads", "state", "command"], left: [0, 8],
    rows: () => (state.details?.processes || []).slice(0, 16).map((p) => [p.own ? { t: p.name, c: "own" } : p.name, dim(p.pid), bar(p.cpu * 100 / (state.details.inventory.cores || 1), fmt(p.cpu * 100, "pct")), fmt(p.rss, "bytes"),
      ...(p.partial ? ["–", "–", "–"] : [fmt(p.read, "flow"), fmt(p.write, "flow"), p.threads]), dim(p.state), { t: p.command || "", c: "dim cut l", title: p.command }]) },
];

// Servers are a row each, or one for each proxy. Those that are ticked are drained together.
const picked = new Set();
let byProxy = false;
let places = new Map(); // of the rows. They stay in place while somebody points at them

function backendRows() {
  const q = $("t-backends").find.value.toLowerCase(), groups = new Map();
  for (const p of state.cluster.proxies || []) for (const b of p.backends || []) {
    const key = byProxy ? b.name + "\n" + p.name : b.name;
    if (!groups.has(key)) groups.set(key, Object.assign([], { key }));
    groups.get(key).push([b, p]);
  }
  const sick = new Set([...groups.values()].filter((g) => g.some(([b, p]) => p.alive && b.state !== "UP"))); // those first
  backendNames();
  const place = (g) => known.rank.get(g[0][0].name);
  const all = [...groups.values()].sort((a, b) => sick.has(b) - sick.has(a) || place(a) - place(b) || byName(a[0][1].name, b[0][1].name))
    .filter((g) => !q || g.some(([b, p]) => `${b.name} ${p.name} ${b.addr} ${b.state} ${b.check}`.toLowerCase().includes(q)));
  if ($("t-backends").querySelector("tbody:is(:hover,:focus-within)")) all.sort((a, b) => (places.get(a.key) ?? all.length) - (places.get(b.key) ?? all.length));
  places = new Map(all.map((g, i) => [g.key, i]));
  const out = all.slice(0, MAX_ROWS).map(backendRow);
  out.all = all.length;
  out.names = uniq(all.map(([[b]]) => b.name));
  const there = new Set(picked.size ? backendNames() : []);
  for (const n of picked) if (!there.has(n)) picked.delete(n);
  drawPicked(out.names);
  return out;
}

// backendRow sums what the proxies say of a server, and has the state of one that does not see it up.
function backendRow(group) {
  const live = group.filter(([, p]) => p.alive), seen = live.length ? live : group, odd = seen.filter(([b]) => b.state !== "UP");
  const [b] = odd[0] || seen[0], sum = (f) => seen.reduce((n, [x]) => n + f(x), 0);
  const [cls, label] = stateOf(b.state), drained = b.state === "DRAIN" || b.state === "MAINT";
  const errors = [sum((x) => x.conn_errors), sum((x) => x.resp_errors)], since = Math.max(...seen.map(([x]) => unix(x.last_change))), down = Math.max(...seen.map(([x]) => x.downtime_sec));
  const proxies = seen.length === 1 ? seen[0][1].name : odd.length && odd.length < seen.length ? `${odd.length} of ${seen.length}: ${odd.map(([, p]) => p.name).join(" ")}` : `all ${seen.length}`;
  return [{ t: b.name, pick: isAllowed("drain") && b.name }, { t: proxies, c: "dim cut l" }, dim(b.addr), st(live.length ? cls : "bad", live.length ? label : "proxy dead"), { t: checkText(b.check), c: "dim", title: b.check ? `${b.check}, took ${fmt(b.check_ms, "ms")}` : "" },
    acts(isAllowed("drain") && [drained ? "ready" : "drain", () => postAction("POST", "backends/drain", { backend: b.name, drain: !drained })],
      isAllowed("weight") && ["weight", () => { const w = prompt(`Weight of ${b.name}, 0 to 256; empty for its own`, b.weight); if (w !== null && /^\d*$/.test(w.trim())) postAction("POST", "backends/weight", { backend: b.name, weight: w.trim() ? +w : -1 }); }]),
    b.weight, fmt(now(`backend.${b.name}.requests`) / (byProxy ? Math.max(1, state.cluster.proxies.filter((p) => p.alive).length) : 1), "count"),
    fmt(now(`backend.${b.name}.p50`), "ms"), fmt(now(`backend.${b.name}.p99`), "ms"), `${sum((x) => x.current)} / ${sum((x) => x.max)} / ${sum((x) => x.limit) || "–"}`, sum((x) => x.queue),
    st(errors[0] + errors[1] ? "warn" : "", errors.map(whole).join(" / ")), `${whole(sum((x) => x.retries))} / ${whole(sum((x) => x.redispatches))}`, since ? span(state.newest - since) : "–",
    whole(sum((x) => x.codes[1])), st(sum((x) => x.codes[4]) ? "warn" : "", `${whole(sum((x) => x.codes[3]))} / ${whole(sum((x) => x.codes[4]))}`),
    down ? span(down) : "–", `${fmt(sum((x) => x.bytes_in), "bytes")} / ${fmt(sum((x) => x.bytes_out), "bytes")}`];
}

function backendTools(s) {
  const find = s.node.find = searchBox("Filter servers", drawTables), each = button("by proxy", "A row for each proxy", () => { byProxy = !byProxy; each.setAttribute("aria-pressed", String(byProxy)); drawTables(); }, "act");
  each.setAttribute("aria-pressed", "false");
  const p = s.node.picks = el("span", "", el("span"), button("drain", "No new requests for them", () => drainPicked(true), "act"), button("ready", "Requests again", () => drainPicked(false), "act"), button("", "", () => {
    const some = picked.size > 0;
    picked.clear();
    if (!some) for (const n of p.names) picked.add(n);
    drawTables();
  }, "act"));
  return [p, each, find];
}

function drawPicked(names) {
  const p = $("t-backends").picks, n = picked.size;
  p.names = names;
  p.hidden = !isAllowed("drain");
  setText(p.children[0], n ? n + " selected " : "");
  if (!n && [p.children[1], p.children[2]].includes(document.activeElement)) p.children[3].focus({ preventScroll: true });
  p.children[1].hidden = p.children[2].hidden = !n;
  setText(p.children[3], n ? "none" : `select ${names.length === backendNames().length ? "all" : names.length}`);
}

// drainPicked drains the ticked servers, or ends that, a few at a time.
async function drainPicked(drain) {
  const names = [...picked], failed = [];
  if (drain && !servers(state.cluster).some((s) => s.state === "UP" && !picked.has(s.name)) && !confirm("No server would be left, and visitors get errors. Drain them all the same?")) return;
  const next = async () => {
    for (let n = names.shift(); n !== undefined; n = names.shift()) {
      const why = await act("POST", "backends/drain", { backend: n, drain });
      if (why) failed.push(`${n}: ${why}`); else picked.delete(n);
    }
  };
  await Promise.all([next(), next(), next(), next()]);
  drawTables();
  showError(failed.length ? (failed.length > 1 ? `${failed.length} servers were not changed. ` : "") + failed[0] : "");
}

function hostRows() {
  const me = state.details?.name || "this host";
  const own = { name: me, alive: true, cpu: now("cpu.busy") / 100, iowait: now("cpu.iowait") / 100, steal: now("cpu.steal") / 100, load1: now("load.1"),
    memory: now("mem.used"), memory_max: now("mem.total"), swap: now("swap.used"), psi_cpu: now("psi.cpu") / 100, psi_memory: now("psi.memory") / 100, psi_io: now("psi.io") / 100,
    disk_util: now("disk.util") / 100, disk_await: now("disk.await"), space: Math.max(0, ...(state.details?.spaces || []).map((s) => now(`space.${s.mount}.used`) / 100).filter(isNum)), rx: now("net.rx"), tx: now("net.tx"), retrans: now("tcp.retrans") / 100 };
  const others = (state.cluster?.hosts || []).filter((h) => h.name !== own.name)
    .map((h) => ({ ...h, ...Object.fromEntries((h.missing || []).map((field) => [field, NaN])) }));
  const p = (v) => fmt(v * 100, "pct");
  return [own, ...others].sort((a, b) => byName(a.name, b.name)).map((h) => {
    const name = hasCluster() ? { t: "", acts: [[h.name, () => showNode(h.name), h.name === me ? "on" : ""]] } : h.name;
    return h.alive ? [name, { t: "", spark: h.name === me ? "cpu.busy" : `host.${h.name}.cpu` }, bar(h.cpu * 100, p(h.cpu)), p(h.iowait), p(h.steal), fmt(h.load1, "count"), bar(100 * h.memory / h.memory_max, fmt(h.memory, "bytes")), fmt(h.swap, "bytes"),
      [h.psi_cpu, h.psi_memory, h.psi_io].map((v) => isNum(v) ? Math.round(v * 100) : "–").join(" / "), p(h.disk_util), fmt(h.disk_await, "ms"), bar(h.space * 100, p(h.space)), fmt(h.rx, "flow"), fmt(h.tx, "flow"), p(h.retrans)]
      : [h.name, "", st("bad", "✕ dead"), ...Array(12).fill("–")];
  });
}

// TIPS explain headings that are not plain words.
const TIPS = {
  term: "number of the leader's election", commit: "entries that a majority has on its disks", applied: "entries that its data contains", lag: "committed entries that it has not applied", contact: "time since the leader's last message",
  "sync p99": "99 of 100 syncs of its log take at most this", iowait: "time in which processors waited for disks", steal: "time that the hypervisor took", load: "tasks that run or wait for a disk, 1 min average",
  "psi c/m/i": "time in which some task waited for CPU, memory, disk: percent", disk: "time in which the busiest disk had work", await: "time that a disk takes for a request", space: "the fullest file system", retrans: "TCP segments sent again",
  throttled: "time in which its CPU limit stopped it", oom: "processes killed for lack of memory", inodes: "files in use, of those possible", "full in": "at the speed of the last hours", clock: "how far its clock is ahead of this monitor's",
};

function searchBox(label, changed) {
  const find = el("input");
  find.type = "search";
  find.placeholder = "filter";
  find.setAttribute("aria-label", label);
  find.addEventListener("input", changed);
  return find;
}

function buildTables() {
  for (const s of sheets) {
    const head = el("tr", "", ...s.head.map((h, i) => { const th = el("th", s.left.includes(i) ? "l" : "", h); th.scope = "col"; th.title = s.tips?.[h] || TIPS[h] || ""; return th; }));
    s.body = el("tbody");
    s.none = el("p", "empty", s.empty || "");
    s.more = el("p", "empty");
    s.table = el("table", "", el("thead", "", head), s.body);
    const wrap = el("div", "wrap", s.table);
    wrap.tabIndex = 0;
    wrap.setAttribute("role", "region");
    wrap.setAttribute("aria-label", s.title);
    s.node = el("section", "panel" + (s.half ? " half" : ""), el("div", "head", el("h2", "", s.title), el("small", "", s.note || "")), wrap, s.none, s.more);
    s.node.id = "t-" + s.id;
    watcher.observe(s.node);
    if (s.tools) s.node.firstChild.append(el("span", "tools", ...s.tools(s)));
    $("tables").append(s.node);
  }
  const find = searchBox("Filter events", () => drawLog(true));
  const log = el("ul"), links = el("span", "links");
  log.id = "log";
  log.tabIndex = 0;
  for (const f of ["json", "csv"]) {
    const a = el("a", "", f.toUpperCase());
    a.href = "api/v1/events" + (f === "csv" ? "?format=csv" : "");
    links.append(a);
  }
  logs.button = button("with logs", "Warnings and errors in the logs of all nodes", () => { logs.on = !logs.on; logs.asked = true; loadLogs(); }, "act");
  const node = el("section", "panel half", el("div", "head", el("h2", "", "Events"), el("span", "tools", links, logs.button, find)), log);
  node.id = "log-panel";
  node.find = find;
  $("tables").append(node);
  watcher.observe(node);
}

const MAX_ROWS = 100; // rows of a table, to keep the page fast

// drawTables fills all tables, or only those on the screen.
function drawTables(every = true) {
  for (const s of sheets) {
    const shown = !s.when || !!s.when();
    s.node.hidden = !shown;
    if (!shown || !state.details || !every && s.body.children.length && !seen.has(s.node)) continue;
    const all = s.rows(), rows = all.slice(0, MAX_ROWS);
    const more = (all.all || all.length) - rows.length;
    setText(s.more, more ? `and ${more} more: ${s.tools ? "the filter finds them" : "api/v1/cluster has all of them"}` : "");
    s.table.hidden = !rows.length;
    s.none.hidden = rows.length > 0 || !s.empty;
    cells(s, rows);
  }
}

// cells changes only cells that differ, which keeps the user's selection.
function cells(s, rows) {
  while (s.body.children.length > rows.length) s.body.lastChild.remove();
  rows.forEach((row, r) => {
    const tr = s.body.children[r] || s.body.appendChild(el("tr"));
    row.forEach((cell, i) => {
      const td = tr.children[i] || tr.appendChild(el(i ? "td" : "th"));
      if (!i) td.scope = "row";
      const o = typeof cell === "object" && cell ? cell : { t: cell };
      const cls = (s.left.includes(i) ? "l " : "") + (o.c || "");
      if (td.className !== cls) td.className = cls;
      if (!td.text) td.append(td.text = document.createTextNode(""));
      const text = plain(o.t);
      if (td.text.data !== text) td.text.data = text;
      if (o.title) td.title = o.title;
      if (o.pick) pickBox(td, o.pick);
      if (o.bar !== undefined) {
        if (!td.bar) td.append(el("span", "bar", td.bar = el("i")));
        td.bar.style.width = o.bar + "%";
      }
      if (o.spark) {
        if (!td.spark) td.append(td.spark = el("canvas", "mini"));
        spark(td.spark, o.spark, css.c0, 100);
      }
      if (o.acts) {
        const key = o.acts.map((a) => a[0] + (a[2] || "")).join("|");
        td.fns = o.acts;
        if (td.key !== key) {
          td.key = key;
          while (td.children.length > o.acts.length) td.lastChild.remove();
          o.acts.forEach((a, k) => {
            const b = td.children[k] || td.appendChild(button("", "", () => td.fns[k][1]()));
            setText(b, a[0]);
            b.className = "act " + (a[2] || "");
          });
        }
      }
    });
  });
}

function pickBox(td, name) {
  if (!td.box) {
    td.prepend(td.box = el("input"));
    td.box.type = "checkbox";
    td.box.addEventListener("change", () => { if (td.box.checked) picked.add(td.box.value); else picked.delete(td.box.value); drawTables(); });
  }
  if (td.box.value !== name) { td.box.value = name; td.box.setAttribute("aria-label", "select " + name); }
  td.box.checked = picked.has(name);
}

// logs are the warnings and errors of all nodes, as events. They are for operators.
const logs = { on: true, list: [], asked: false, at: -Infinity };
async function loadLogs() {
  logs.at = performance.now();
  if (logs.on) {
    const r = await fetch("api/v1/troubles").catch(() => null);
    if (r && r.ok) logs.list = await r.json();
    else if (r && r.status < 500) {
      logs.on = false;
      if (logs.asked) showError((await r.text()).split("\n")[0]);
    }
  }
  logs.button.setAttribute("aria-pressed", String(logs.on));
  drawLog(true);
}
setInterval(() => { if (logs.on && !document.hidden && state.newest && seen.has($("log-panel")) && performance.now() - logs.at > 10000) loadLogs(); }, 1000);

const MARKS = { good: "✓", info: "·", warn: "!", bad: "✕" };
let logKey = "";
function drawLog(force) {
  const last = state.events.length + "|" + state.events.at(-1)?.id;
  if (last === drawLog.last && !force) return;
  drawLog.last = last;
  const q = $("log-panel").find.value.toLowerCase();
  const all = logs.on && logs.list.length ? [...state.events, ...logs.list].sort((a, b) => unix(a.time) - unix(b.time)) : state.events;
  const list = all.filter((e) => !q || (e.text + " " + e.kind + " " + e.subject).toLowerCase().includes(q)).slice(-200).reverse();
  const key = (list[0]?.id || 0) + "|" + list.length;
  if (key === logKey && !force) return;
  logKey = key;
  drawEvents($("log"), list, q ? "no matches" : "no events yet");
}

// drawEvents fills a list of events; none is what it says without any.
const drawEvents = (ul, list, none) => keyed(ul, list.length ? list : [null], (e) => e ? e.id + e.time + e.text : none, (e) => e ? eventItem(e) : el("li", "empty", none),
  (li, e) => { if (e) setText(li.querySelector("time"), when(unix(e.time))); });

// eventItem shows an event as a line. A click on its time shows the charts of that time.
function eventItem(e) {
  const t = unix(e.time), time = el("time", "", when(t));
  time.dateTime = e.time;
  const go = button("", "Show the charts of this time", () => { view.cursor = 0; setView(300, Math.min(Math.round(t) + 150, state.newest)); $("charts").scrollIntoView({ behavior: matchMedia("(prefers-reduced-motion: reduce)").matches ? "auto" : "smooth" }); }, "time");
  go.append(time);
  const mark = el("i", "", MARKS[e.severity] || "·");
  mark.title = e.kind;
  return el("li", e.severity, go, mark, el("span", "", e.text));
}
