// The tables at the bottom of the page, and the event log.

// A table cell is a plain value or an object with the text t, the CSS class c, and optionally a title, a bar, a
// sparkline (spark), buttons (acts) or a checkbox (pick). Each button is [label, click handler, CSS class].
const dimCell = (t) => ({ t, c: "dim" });
const statusCell = (c, t) => ({ t, c: c ? "s " + c : "" });
const barCell = (pct, t) => ({
  t,
  bar: isNum(pct) ? Math.min(Math.max(pct, 0), 100) : 0,
  c: pct > 90 ? "bad" : pct > 75 ? "warn" : "",
});
const actionsCell = (...list) => ({ t: "", acts: list.filter(Boolean) });
const isAllowed = (what) => !view.node && !!state.details?.actions?.[what];

// tableDefs lists the tables. The field left holds the indexes of the left-aligned columns, and the function "when"
// says whether to show the table.
const tableDefs = [
  {
    id: "backends",
    title: "Backends",
    note: "as the proxies see them",
    when: () => backendNames().length,
    head: [
      "backend",
      "proxy",
      "address",
      "state",
      "check",
      "",
      "weight",
      "req/s",
      "p50",
      "p99",
      "conns",
      "queue",
      "errors",
      "retries",
      "since",
      "2xx",
      "4xx / 5xx",
      "down for",
      "in / out",
    ],
    left: [0, 1, 2, 3, 4, 5],
    rows: backendRows,
    tools: backendTools,
    tips: {
      conns: "now / max / limit",
      errors: "while connecting / in the response",
      retries: "retried / redispatched to another backend",
      since: "time since the last change of state",
      "down for": "total downtime",
    },
  },
  {
    id: "stores",
    title: "Stores",
    when: () => storeNames().length,
    head: [
      "store",
      "address",
      "state",
      "term",
      "commit",
      "applied",
      "lag",
      "contact",
      "sync p99",
      "cmd/s",
      "keys",
      "clients",
      "data",
      "on disk",
    ],
    left: [0, 1, 2],
    rows: () =>
      (state.cluster.stores || []).map((s) => [
        s.name,
        dimCell(s.addr || ""),
        statusCell(
          s.alive ? (s.name === state.cluster.leader ? "good" : s.voter ? "info" : "warn") : "bad",
          s.alive ? (s.name === state.cluster.leader ? "★ leader" : s.state) : "✕ dead",
        ),
        s.term,
        formatInteger(s.commit),
        formatInteger(s.applied),
        statusCell(s.lag > 1000 ? "warn" : "", formatInteger(s.lag)),
        fmt(s.last_contact_ms, "ms"),
        fmt(latest(`store.${s.name}.p99`), "ms"),
        fmt(latest(`store.${s.name}.commands`), "count"),
        formatInteger(s.keys),
        s.clients,
        fmt(s.bytes, "bytes"),
        fmt(s.disk_bytes, "bytes"),
      ]),
  },
  {
    id: "etcd",
    title: "etcd API",
    when: () => etcdStores().length,
    head: ["store", "address", "revision", "keys", "leases", "watches", "clients", "quota", "history"],
    left: [0, 1],
    rows: () => etcdStores().map(etcdRow),
    tips: {
      keys: "replicated: every store has all keys and leases",
      watches: "open on this store",
      quota: "size of the current keys, values and leases, and its limit (--etcd-quota)",
      history: "memory of old revisions (--etcd-history)",
    },
  },
  {
    id: "hosts",
    title: "Hosts",
    note: "select one to show its charts",
    head: [
      "host",
      "",
      "cpu",
      "iowait",
      "steal",
      "load",
      "memory",
      "swap",
      "psi c/m/i",
      "disk",
      "await",
      "space",
      "in",
      "out",
      "retrans",
    ],
    left: [0],
    rows: hostRows,
  },
  {
    id: "containers",
    title: "Containers",
    when: anyContainer,
    head: [
      "container",
      "role",
      "image",
      "cpu",
      "throttled",
      "memory",
      "limit",
      "oom",
      "read",
      "write",
      "in",
      "out",
      "procs",
      "psi c/m/i",
    ],
    left: [0, 1, 2],
    rows: () =>
      (state.details?.containers || []).map((c) => {
        const v = (k) => latest(`container.${c.id}.${k}`);
        return [
          { t: c.name, title: c.id },
          dimCell((c.roles || []).join(" ") || c.service || ""),
          { t: c.image || "", c: "dim cut l", title: c.image },
          barCell(v("cpu") / (c.cpu_limit || state.details.inventory.cores || 1), fmt(v("cpu"), "pct")),
          fmt(v("throttled"), "pct"),
          c.memory_limit ? barCell((100 * v("memory")) / c.memory_limit, fmt(v("memory"), "bytes")) : fmt(v("memory"), "bytes"),
          c.memory_limit ? fmt(c.memory_limit, "bytes") : "none",
          statusCell(c.oom_kills ? "bad" : "", c.oom_kills),
          fmt(v("read"), "flow"),
          fmt(v("write"), "flow"),
          fmt(v("rx"), "flow"),
          fmt(v("tx"), "flow"),
          formatInteger(v("processes")),
          ["cpu", "memory", "io"].map((k) => (isNum(v("psi_" + k)) ? Math.round(v("psi_" + k)) : "–")).join(" / "),
        ];
      }),
  },
  {
    id: "nodes",
    title: "Nodes",
    half: true,
    when: () => hasCluster() && (state.cluster.nodes || []).length,
    head: ["node", "state", "roles", "admin", "up", "clock", "version"],
    left: [0, 1, 2, 3, 6],
    rows: () =>
      state.cluster.nodes.map((n) => [
        n.name,
        n.alive
          ? statusCell("good", "● alive")
          : n.left
            ? statusCell("", "◌ stopped " + formatAgo(n.left))
            : statusCell("bad", "✕ dead, seen " + formatAgo(n.last_seen)),
        dimCell((n.roles || []).join(" ")),
        dimCell(n.admin || ""),
        unix(n.started) && n.alive ? formatDuration(state.newest - unix(n.started)) : "–",
        n.alive ? fmt(n.skew_ms, "ms") : "–",
        { t: n.version || n.error || "", c: "dim cut l", title: n.error },
      ]),
  },
  {
    id: "spaces",
    title: "File systems",
    half: true,
    empty: "no access to the host's file systems",
    head: ["mount", "device", "type", "size", "free", "used", "inodes", "full in"],
    left: [0, 1, 2],
    rows: () =>
      (state.details?.spaces || []).map((s) => {
        const u = latest(`space.${s.mount}.used`),
          h = latest(`space.${s.mount}.hours`);
        return [
          s.mount,
          dimCell(s.device),
          dimCell(s.fs + (s.read_only ? " ro" : "")),
          fmt(s.size, "bytes"),
          fmt(s.avail, "bytes"),
          barCell(u, fmt(u, "pct")),
          fmt(latest(`space.${s.mount}.inodes`), "pct"),
          isNum(h) ? statusCell(h < 48 ? "warn" : "", formatDuration(h * 3600)) : "–",
        ];
      }),
  },
  {
    id: "processes",
    title: "Processes",
    half: true,
    head: ["process", "pid", "cpu", "memory", "read", "write", "threads", "state", "command"],
    left: [0, 8],
    rows: () =>
      (state.details?.processes || [])
        .slice(0, 16)
        .map((p) => [
          p.own ? { t: p.name, c: "own" } : p.name,
          dimCell(p.pid),
          barCell((p.cpu * 100) / (state.details.inventory.cores || 1), fmt(p.cpu * 100, "pct")),
          fmt(p.rss, "bytes"),
          ...(p.partial ? ["–", "–", "–"] : [fmt(p.read, "flow"), fmt(p.write, "flow"), p.threads]),
          dimCell(p.state),
          { t: p.command || "", c: "dim cut l", title: p.command },
        ]),
  },
];

// The table has one row for each backend or, if byProxy is set, one row for each backend and proxy. Selected
// backends can be drained together.
const selectedBackends = new Set();
let byProxy = false;
let rowPositions = new Map(); // rows keep their position while the table has the pointer or the focus

// backendRows returns the first rows that match the filter, unhealthy backends first. The result's property "all"
// is the number of matching rows. Each row is made from a group of [backend, proxy] pairs.
function backendRows() {
  const filter = $("t-backends").find.value.toLowerCase();
  const groups = new Map();
  for (const p of state.cluster.proxies || [])
    for (const b of p.backends || []) {
      const key = byProxy ? b.name + "\n" + p.name : b.name;
      if (!groups.has(key)) groups.set(key, Object.assign([], { key }));
      groups.get(key).push([b, p]);
    }
  const unhealthy = new Set([...groups.values()].filter((g) => g.some(([b, p]) => p.alive && b.state !== "UP")));
  backendNames(); // updates backendCache.rank
  const rankOf = ([[backend]]) => backendCache.rank.get(backend.name);
  const proxyOf = ([[, proxy]]) => proxy.name;
  const matches = ([b, p]) => `${b.name} ${p.name} ${b.addr} ${b.state} ${b.check}`.toLowerCase().includes(filter);
  const all = [...groups.values()]
    .sort((a, b) => unhealthy.has(b) - unhealthy.has(a) || rankOf(a) - rankOf(b) || byName(proxyOf(a), proxyOf(b)))
    .filter((g) => !filter || g.some(matches));
  if ($("t-backends").querySelector("tbody:is(:hover,:focus-within)"))
    all.sort((a, b) => (rowPositions.get(a.key) ?? all.length) - (rowPositions.get(b.key) ?? all.length));
  rowPositions = new Map(all.map((g, i) => [g.key, i]));
  const rows = all.slice(0, MAX_ROWS).map(backendRow);
  rows.all = all.length;
  const existing = new Set(selectedBackends.size ? backendNames() : []);
  for (const name of selectedBackends) if (!existing.has(name)) selectedBackends.delete(name);
  drawSelection(sortedUnique(all.map(([[b]]) => b.name)));
  return rows;
}

// askForWeight lets the user change the weight of a backend.
function askForWeight(b) {
  const answer = prompt(`Weight of ${b.name}, 0 to 256; leave empty to restore the configured weight`, b.weight);
  if (answer !== null && /^\d*$/.test(answer.trim()))
    postAction("POST", "backends/weight", { backend: b.name, weight: answer.trim() ? +answer : -1 });
}

// backendRow sums the proxies' counters for one backend. If any proxy does not see the backend as up, the row
// shows that proxy's state.
function backendRow(group) {
  const live = group.filter(([, p]) => p.alive);
  const views = live.length ? live : group;
  const notUp = views.filter(([b]) => b.state !== "UP");
  const [b] = notUp[0] || views[0];
  const sum = (field) => views.reduce((n, [x]) => n + x[field], 0);
  const responses = (firstDigit) => views.reduce((n, [x]) => n + x.codes[firstDigit - 1], 0);
  const [cls, label] = stateOf(b.state);
  const drained = b.state === "DRAIN" || b.state === "MAINT";
  const toggleDrain = () => postAction("POST", "backends/drain", { backend: b.name, drain: !drained });
  const errors = [sum("conn_errors"), sum("resp_errors")];
  const lastChange = Math.max(...views.map(([x]) => unix(x.last_change)));
  const downtime = Math.max(...views.map(([x]) => x.downtime_sec));
  // The request rate is known only for all proxies together.
  const rowsPerBackend = byProxy ? Math.max(1, state.cluster.proxies.filter((p) => p.alive).length) : 1;
  let proxies = `all ${views.length}`;
  if (views.length === 1) proxies = views[0][1].name;
  else if (notUp.length && notUp.length < views.length)
    proxies = `${notUp.length} of ${views.length}: ${notUp.map(([, p]) => p.name).join(" ")}`;
  return [
    { t: b.name, pick: isAllowed("drain") && b.name },
    { t: proxies, c: "dim cut l" },
    dimCell(b.addr),
    statusCell(live.length ? cls : "bad", live.length ? label : "proxy dead"),
    { t: checkText(b.check), c: "dim", title: b.check ? `${b.check}, took ${fmt(b.check_ms, "ms")}` : "" },
    actionsCell(
      isAllowed("drain") && [drained ? "ready" : "drain", toggleDrain],
      isAllowed("weight") && ["weight", () => askForWeight(b)],
    ),
    b.weight,
    fmt(latest(`backend.${b.name}.requests`) / rowsPerBackend, "count"),
    fmt(latest(`backend.${b.name}.p50`), "ms"),
    fmt(latest(`backend.${b.name}.p99`), "ms"),
    `${sum("current")} / ${sum("max")} / ${sum("limit") || "–"}`,
    sum("queue"),
    statusCell(errors[0] + errors[1] ? "warn" : "", errors.map(formatInteger).join(" / ")),
    `${formatInteger(sum("retries"))} / ${formatInteger(sum("redispatches"))}`,
    lastChange ? formatDuration(state.newest - lastChange) : "–",
    formatInteger(responses(2)),
    statusCell(responses(5) ? "warn" : "", `${formatInteger(responses(4))} / ${formatInteger(responses(5))}`),
    downtime ? formatDuration(downtime) : "–",
    `${fmt(sum("bytes_in"), "bytes")} / ${fmt(sum("bytes_out"), "bytes")}`,
  ];
}

// backendTools creates the controls above the table of backends.
function backendTools(table) {
  const toggleByProxy = () => {
    byProxy = !byProxy;
    byProxyButton.setAttribute("aria-pressed", String(byProxy));
    drawTables();
  };
  const byProxyButton = button("by proxy", "A row for each proxy", toggleByProxy, "act");
  byProxyButton.setAttribute("aria-pressed", "false");
  const selectAllOrNone = () => {
    const hadSelection = selectedBackends.size > 0;
    selectedBackends.clear();
    if (!hadSelection) for (const name of selection.names) selectedBackends.add(name);
    drawTables();
  };
  const selection = el(
    "span",
    "",
    el("span"),
    button("drain", "Stop sending new requests to the selected backends", () => drainSelected(true), "act"),
    button("ready", "Resume sending requests", () => drainSelected(false), "act"),
    button("", "", selectAllOrNone, "act"),
  );
  table.node.selection = selection;
  table.node.find = searchBox("Filter backends", drawTables);
  return [selection, byProxyButton, table.node.find];
}

// drawSelection updates the controls for the selected backends. names holds the backends that match the filter.
function drawSelection(names) {
  const selection = $("t-backends").selection;
  const [label, drain, ready, allOrNone] = selection.children;
  const count = selectedBackends.size;
  selection.names = names;
  selection.hidden = !isAllowed("drain");
  setText(label, count ? count + " selected " : "");
  if (!count && [drain, ready].includes(document.activeElement)) allOrNone.focus({ preventScroll: true });
  drain.hidden = ready.hidden = !count;
  setText(allOrNone, count ? "none" : `select ${names.length === backendNames().length ? "all" : names.length}`);
}

// drainSelected drains the selected backends or makes them ready again, four at a time.
async function drainSelected(drain) {
  const names = [...selectedBackends],
    failed = [];
  if (
    drain &&
    !backendCards(state.cluster).some((s) => s.state === "UP" && !selectedBackends.has(s.name)) &&
    !confirm("No backend would be left, and all requests would fail. Drain them anyway?")
  )
    return;
  const next = async () => {
    for (let n = names.shift(); n !== undefined; n = names.shift()) {
      const why = await sendAction("POST", "backends/drain", { backend: n, drain });
      if (why) failed.push(`${n}: ${why}`);
      else selectedBackends.delete(n);
    }
  };
  await Promise.all([next(), next(), next(), next()]);
  drawTables();
  showError(failed.length ? (failed.length > 1 ? `${failed.length} backends were not changed. ` : "") + failed[0] : "");
}

// hostRows returns a row for each host. The values of this monitor's own host come from its series.
function hostRows() {
  const me = state.details?.name || "this host";
  const own = {
    name: me,
    alive: true,
    cpu: latest("cpu.busy") / 100,
    iowait: latest("cpu.iowait") / 100,
    steal: latest("cpu.steal") / 100,
    load1: latest("load.1"),
    memory: latest("mem.used"),
    memory_max: latest("mem.total"),
    swap: latest("swap.used"),
    psi_cpu: latest("psi.cpu") / 100,
    psi_memory: latest("psi.memory") / 100,
    psi_io: latest("psi.io") / 100,
    disk_util: latest("disk.util") / 100,
    disk_await: latest("disk.await"),
    space: Math.max(0, ...(state.details?.spaces || []).map((s) => latest(`space.${s.mount}.used`) / 100).filter(isNum)),
    rx: latest("net.rx"),
    tx: latest("net.tx"),
    retrans: latest("tcp.retrans") / 100,
  };
  const others = (state.cluster?.hosts || [])
    .filter((h) => h.name !== own.name)
    .map((h) => ({ ...h, ...Object.fromEntries((h.missing || []).map((field) => [field, NaN])) }));
  const p = (v) => fmt(v * 100, "pct");
  return [own, ...others]
    .sort((a, b) => byName(a.name, b.name))
    .map((h) => {
      const name = hasCluster() ? { t: "", acts: [[h.name, () => showNode(h.name), h.name === me ? "on" : ""]] } : h.name;
      return h.alive
        ? [
            name,
            { t: "", spark: h.name === me ? "cpu.busy" : `host.${h.name}.cpu` },
            barCell(h.cpu * 100, p(h.cpu)),
            p(h.iowait),
            p(h.steal),
            fmt(h.load1, "count"),
            barCell((100 * h.memory) / h.memory_max, fmt(h.memory, "bytes")),
            fmt(h.swap, "bytes"),
            [h.psi_cpu, h.psi_memory, h.psi_io].map((v) => (isNum(v) ? Math.round(v * 100) : "–")).join(" / "),
            p(h.disk_util),
            fmt(h.disk_await, "ms"),
            barCell(h.space * 100, p(h.space)),
            fmt(h.rx, "flow"),
            fmt(h.tx, "flow"),
            p(h.retrans),
          ]
        : [h.name, "", statusCell("bad", "✕ dead"), ...Array(12).fill("–")];
    });
}

// etcdRow returns the cells of a store that serves etcd's API.
function etcdRow({ name, alive, etcd_addr, etcd }) {
  if (!alive) return [name, statusCell("bad", "✕ dead"), ...Array(7).fill("–")];
  return [
    name,
    dimCell(etcd_addr || ""),
    ...[etcd.revision, etcd.keys, etcd.leases, etcd.watches, etcd.clients].map(formatInteger),
    barCell((100 * etcd.bytes) / etcd.quota_bytes, `${fmt(etcd.bytes, "bytes")} of ${fmt(etcd.quota_bytes, "bytes")}`),
    fmt(etcd.history_bytes, "bytes"),
  ];
}

// TIPS holds the tooltips for column headings that need an explanation.
const TIPS = {
  term: "Raft election term",
  commit: "last log entry that a majority has stored",
  applied: "last log entry applied to the data",
  lag: "committed entries not yet applied",
  contact: "time since the leader's last message",
  "sync p99": "99th percentile of the fsync time of the log",
  iowait: "CPU time spent waiting for I/O",
  steal: "CPU time taken by the hypervisor",
  load: "1 min load average",
  "psi c/m/i": "percentage of time with tasks stalled on CPU / memory / I/O",
  disk: "utilization of the busiest disk",
  await: "average I/O latency of the slowest disk",
  space: "the fullest file system",
  retrans: "retransmitted TCP segments",
  throttled: "time throttled by the CPU limit",
  oom: "processes killed for lack of memory",
  inodes: "percentage of inodes in use",
  "full in": "at the growth rate of the last half hour",
  clock: "how far its clock is ahead of this monitor's",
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
  for (const s of tableDefs) {
    const head = el(
      "tr",
      "",
      ...s.head.map((h, i) => {
        const th = el("th", s.left.includes(i) ? "l" : "", h);
        th.scope = "col";
        th.title = s.tips?.[h] || TIPS[h] || "";
        return th;
      }),
    );
    s.body = el("tbody");
    s.none = el("p", "empty", s.empty || "");
    s.more = el("p", "empty");
    s.table = el("table", "", el("thead", "", head), s.body);
    const wrap = el("div", "wrap", s.table);
    wrap.tabIndex = 0;
    wrap.setAttribute("role", "region");
    wrap.setAttribute("aria-label", s.title);
    s.node = el(
      "section",
      "panel" + (s.half ? " half" : ""),
      el("div", "head", el("h2", "", s.title), el("small", "", s.note || "")),
      wrap,
      s.none,
      s.more,
    );
    s.node.id = "t-" + s.id;
    visibilityObserver.observe(s.node);
    if (s.tools) s.node.firstChild.append(el("span", "tools", ...s.tools(s)));
    $("tables").append(s.node);
  }
  const find = searchBox("Filter events", () => drawLog(true));
  const log = el("ul"),
    links = el("span", "links");
  log.id = "log";
  log.tabIndex = 0;
  for (const f of ["json", "csv"]) {
    const a = el("a", "", f.toUpperCase());
    a.href = "api/v1/events" + (f === "csv" ? "?format=csv" : "");
    links.append(a);
  }
  nodeLogs.button = button(
    "with logs",
    "Warnings and errors in the logs of all nodes",
    () => {
      nodeLogs.on = !nodeLogs.on;
      nodeLogs.asked = true;
      loadLogs();
    },
    "act",
  );
  const node = el(
    "section",
    "panel half",
    el("div", "head", el("h2", "", "Events"), el("span", "tools", links, nodeLogs.button, find)),
    log,
  );
  node.id = "log-panel";
  node.find = find;
  $("tables").append(node);
  visibilityObserver.observe(node);
}

const MAX_ROWS = 100; // rows of a table, to keep the page fast

// drawTables updates all tables or, if every is false, only the tables on the screen.
function drawTables(every = true) {
  for (const s of tableDefs) {
    const shown = !s.when || !!s.when();
    s.node.hidden = !shown;
    if (!shown || !state.details || (!every && s.body.children.length && !visiblePanels.has(s.node))) continue;
    const all = s.rows(),
      rows = all.slice(0, MAX_ROWS);
    const more = (all.all || all.length) - rows.length;
    setText(
      s.more,
      more ? `and ${more} more: ${s.tools ? "use the filter to find them" : "api/v1/cluster has all of them"}` : "",
    );
    s.table.hidden = !rows.length;
    s.none.hidden = rows.length > 0 || !s.empty;
    updateCells(s, rows);
  }
}

// updateCells updates only the cells that differ, so that the user's selection is preserved.
function updateCells(s, rows) {
  while (s.body.children.length > rows.length) s.body.lastChild.remove();
  rows.forEach((row, r) => {
    const tr = s.body.children[r] || s.body.appendChild(el("tr"));
    row.forEach((cell, i) => {
      const td = tr.children[i] || tr.appendChild(el(i ? "td" : "th"));
      if (!i) td.scope = "row";
      const o = typeof cell === "object" && cell ? cell : { t: cell };
      const cls = (s.left.includes(i) ? "l " : "") + (o.c || "");
      if (td.className !== cls) td.className = cls;
      if (!td.text) td.append((td.text = document.createTextNode("")));
      const text = sanitize(o.t);
      if (td.text.data !== text) td.text.data = text;
      if (o.title) td.title = o.title;
      if (o.pick) drawCheckbox(td, o.pick);
      if (o.bar !== undefined) {
        if (!td.bar) td.append(el("span", "bar", (td.bar = el("i"))));
        td.bar.style.width = o.bar + "%";
      }
      if (o.spark) {
        if (!td.spark) td.append((td.spark = el("canvas", "mini")));
        drawSparkline(td.spark, o.spark, css.c0, 100);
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

function drawCheckbox(td, name) {
  if (!td.box) {
    td.prepend((td.box = el("input")));
    td.box.type = "checkbox";
    td.box.addEventListener("change", () => {
      if (td.box.checked) selectedBackends.add(td.box.value);
      else selectedBackends.delete(td.box.value);
      drawTables();
    });
  }
  if (td.box.value !== name) {
    td.box.value = name;
    td.box.setAttribute("aria-label", "select " + name);
  }
  td.box.checked = selectedBackends.has(name);
}

// nodeLogs holds the warnings and errors from the logs of all nodes, as events. Only operators may see them. A
// refusal is shown only if the user has asked for the logs. The field "at" is the time of the last request.
const nodeLogs = { on: true, list: [], asked: false, at: -Infinity };
async function loadLogs() {
  nodeLogs.at = performance.now();
  if (nodeLogs.on) {
    const r = await fetch("api/v1/troubles").catch(() => null);
    if (r && r.ok) nodeLogs.list = await r.json();
    else if (r && r.status < 500) {
      nodeLogs.on = false;
      if (nodeLogs.asked) showError(await errorText(r));
    }
  }
  nodeLogs.button.setAttribute("aria-pressed", String(nodeLogs.on));
  drawLog(true);
}
setInterval(() => {
  if (
    nodeLogs.on &&
    !document.hidden &&
    state.newest &&
    visiblePanels.has($("log-panel")) &&
    performance.now() - nodeLogs.at > 10000
  )
    loadLogs();
}, 1000);

const MARKS = { good: "✓", info: "·", warn: "!", bad: "✕" };
let logKey = ""; // identifies the list that is shown
// drawLog updates the event log. Unless force is set, it does nothing if the events have not changed.
function drawLog(force) {
  const last = state.events.length + "|" + state.events.at(-1)?.id;
  if (last === drawLog.last && !force) return;
  drawLog.last = last;
  const q = $("log-panel").find.value.toLowerCase();
  const all =
    nodeLogs.on && nodeLogs.list.length
      ? [...state.events, ...nodeLogs.list].sort((a, b) => unix(a.time) - unix(b.time))
      : state.events;
  const list = all
    .filter((e) => !q || (e.text + " " + e.kind + " " + e.subject).toLowerCase().includes(q))
    .slice(-200)
    .reverse();
  const key = (list[0]?.id || 0) + "|" + list.length;
  if (key === logKey && !force) return;
  logKey = key;
  drawEvents($("log"), list, q ? "no matches" : "no events yet");
}

// drawEvents fills a list with events. The text none is shown if there are no events.
const drawEvents = (ul, list, none) =>
  syncChildren(
    ul,
    list.length ? list : [null],
    (e) => (e ? e.id + e.time + e.text : none),
    (e) => (e ? eventItem(e) : el("li", "empty", none)),
    (li, e) => {
      if (e) setText(li.querySelector("time"), formatTime(unix(e.time)));
    },
  );

// eventItem shows an event as a line. A click on its time shows the charts of that time.
function eventItem(e) {
  const t = unix(e.time),
    time = el("time", "", formatTime(t));
  time.dateTime = e.time;
  const go = button(
    "",
    "Show the charts of this time",
    () => {
      view.cursor = 0;
      setView(300, Math.min(Math.round(t) + 150, state.newest));
      $("charts").scrollIntoView({ behavior: matchMedia("(prefers-reduced-motion: reduce)").matches ? "auto" : "smooth" });
    },
    "time",
  );
  go.append(time);
  const mark = el("i", "", MARKS[e.severity] || "·");
  mark.title = e.kind;
  return el("li", e.severity, go, mark, el("span", "", e.text));
}
