// The verdict, the tiles, the timeline and the theme. This file also starts the page.

const hasBackends = () => backendNames().length;

// firstRequestHint suggests a command as long as no proxy has received a request.
const firstRequestHint = () => {
  const all = state.cluster?.proxies || [];
  return all[0]?.addr && all.every((p) => !p.requests) ? "no requests yet: curl " + all[0].addr : "";
};
// tileDefs lists the tiles. Each has a label, a series with its unit, a colour, and a function for the detail
// line. The function "open" handles a click, "when" says whether to show the tile, and "level" returns the colour
// of an alarming value. The fields top and topOf are the same as in chartDefs.
const tileDefs = [
  {
    label: "Requests",
    open: scrollToSection("t-backends"),
    series: "requests.rate",
    unit: "rate",
    detail: () =>
      firstRequestHint() ||
      `${fmt(latest("requests.connections"), "count")} open · ${fmt(latest("requests.queue"), "count")} queued`,
    when: hasBackends,
  },
  {
    label: "Errors",
    open: () => openList("requests"),
    series: "requests.error_share",
    unit: "pct",
    top: 1,
    color: "bad",
    detail: () => `${fmt(latest("requests.retries"), "rate")} retries`,
    when: hasBackends,
    level: (v) => (v > 1 ? "bad" : v > 0.1 ? "warn" : ""),
  },
  {
    label: "Latency p99",
    open: () => openList("requests"),
    series: "latency.p99",
    unit: "ms",
    color: "c3",
    detail: () => `p50 ${fmt(latest("latency.p50"), "ms")} · p95 ${fmt(latest("latency.p95"), "ms")}`,
    when: hasBackends,
  },
  {
    label: "Commits",
    open: () => openList("slow"),
    series: "raft.commits",
    unit: "rate",
    color: "c1",
    detail: () => `sync p99 ${fmt(latest("raft.fsync.p99"), "ms")}`,
    when: () => storeNames().length,
  },
  {
    label: "CPU",
    open: scrollToSection("t-processes"),
    series: "cpu.busy",
    unit: "pct",
    top: 100,
    color: "c2",
    detail: () => `pressure ${fmt(latest("psi.cpu"), "pct")} · io ${fmt(latest("psi.io"), "pct")}`,
    level: (v) => (v > 95 ? "warn" : ""),
  },
  {
    label: "Memory",
    open: scrollToSection("t-processes"),
    series: "mem.used",
    unit: "bytes",
    color: "c6",
    topOf: "mem.total",
    detail: () => `${fmt((100 * latest("mem.used")) / latest("mem.total"), "pct")} of ${fmt(latest("mem.total"), "bytes")}`,
  },
  {
    label: "Network in",
    series: "net.rx",
    unit: "flow",
    color: "c5",
    detail: () => `out ${fmt(latest("net.tx"), "flow")} · retrans ${fmt(latest("tcp.retrans"), "pct")}`,
    when: () => !hasBackends(),
  },
  {
    label: "Disk writes",
    series: "disk.write",
    unit: "flow",
    color: "c4",
    detail: () => `read ${fmt(latest("disk.read"), "flow")} · busy ${fmt(latest("disk.util"), "pct")}`,
    when: () => !hasBackends(),
  },
];

function buildTiles() {
  for (const t of tileDefs) {
    t.canvas = el("canvas");
    t.number = document.createTextNode("–");
    t.unitNode = el("small");
    t.valueNode = el("span", "v", t.number, t.unitNode);
    t.detailNode = el("span", "d");
    t.node = t.open ? button("", "", t.open, "panel tile") : el("div", "panel tile");
    t.node.append(t.canvas, el("span", "k", t.label), t.valueNode, t.detailNode);
    $("tiles").append(t.node);
  }
}

function drawTiles() {
  for (const t of tileDefs) {
    t.node.hidden = !!t.when && !t.when();
    if (t.node.hidden) continue;
    const v = shownValue(t.series),
      [n, u] = isNum(v) ? units[t.unit](v) : ["–", ""];
    t.number.data = n;
    setText(t.unitNode, u);
    setText(t.detailNode, t.detail());
    t.valueNode.style.color = t.level && t.level(v) ? css[t.level(v)] : "";
    drawSparkline(t.canvas, t.series, css[t.color || "c0"], t.topOf ? latest(t.topOf) : t.top);
  }
}

// VERDICT_STYLES holds the CSS class, the symbol and the default headline of each verdict.
const VERDICT_STYLES = {
  OK: ["good", "✓", "Healthy"],
  DEGRADED: ["warn", "!", "Degraded"],
  DOWN: ["bad", "✕", "Down"],
  UNKNOWN: ["off", "…", "No data yet"],
};

// drawHeader shows the verdict, the leader, the latest event and the time controls.
function drawHeader() {
  const stale = isStale();
  document.body.classList.toggle("lost", stale);
  drawVerdict(stale);
  drawLeader(stale);
  drawLatestEvent();
  drawTimeControls(stale);
}

// drawVerdict shows the verdict and the number of alerts, also in the title and the icon of the browser's tab.
function drawVerdict(stale) {
  const v = state.verdict;
  const current = !stale && v && state.newest;
  let style = ["info", "…", "Waiting for the first sample"];
  if (stale) style = ["off", "…", "No data since " + formatClock(state.newest)];
  else if (current) style = VERDICT_STYLES[v.word];
  const [cls, sign, defaultHeadline] = style;
  const headline = (current && v.headline) || defaultHeadline;
  $("hero").className = cls;
  setText($("sign"), sign);
  setText($("word"), headline);
  if (stale) linkOtherMonitors();
  else setText($("why"), verdictLine(v));

  const raised = state.problems.filter((p) => !p.silenced && !p.quiet);
  const bell = $("bell");
  bell.hidden = !raised.length;
  bell.className = "pill " + (raised.some((a) => a.severity === "crit") ? "bad" : "warn");
  setText(bell, raised.length === 1 ? "1 alert" : raised.length + " alerts");

  setFavicon(cls);
  let prefix = "";
  if (stale) prefix = "? ";
  else if (v && v.word !== "OK") prefix = headline + " · ";
  else if (raised.length) prefix = `(${raised.length}) `;
  document.title = prefix + "pingd" + (state.details ? " · " + state.details.name : "");
}

// drawLeader shows the leader or, if there are no stores, the host.
function drawLeader(stale) {
  const c = state.cluster;
  const hasStores = hasCluster() && storeNames().length;
  const name = hasStores ? (c.leader ? "★ " + c.leader : "none") : state.details?.name || "–";
  setText($("lead-k"), hasStores ? "Leader" : "Host");
  setText($("lead"), stale ? "?" : name);
  $("lead").className = "v" + (hasStores && !c.leader ? " s bad" : "");
  setText($("lead-d"), stale ? "" : hasStores ? leaderLine(c) : hostLine());
}

function drawLatestEvent() {
  const e = latestEvent();
  $("news").className = "v ev " + (e ? e.severity : "");
  setText($("news-m"), e ? MARKS[e.severity] : "");
  setText($("news-t"), e ? e.text : "no events yet");
  const before = e && headlineEvents().at(-2);
  setText($("news-d"), e ? formatAgo(e.time) + (before ? ` · before: ${MARKS[before.severity]} ${before.text}` : "") : "");
}

function drawTimeControls(stale) {
  const offline = stale || !state.connected;
  $("live").className = offline ? "off" : view.end ? "" : "on";
  setText($("live"), offline ? "offline" : view.end ? "paused" : "live");
  for (const b of $("ranges").children) {
    b.setAttribute("aria-pressed", String(+b.dataset.s === view.span));
    b.hidden = +b.dataset.s > Math.max(state.reach, MEMORY_SECONDS);
  }
  $("past").hidden = !view.end;
  if (view.end) setText($("past"), `Charts and numbers show ${formatTime(viewStart())} to ${formatTime(viewEnd())}. Back to now`);
}

// verdictLine returns the explanation of the verdict. It omits the leader, which is shown next to it.
function verdictLine(v) {
  if (!v) return "";
  const why =
    hasCluster() || v.word !== "OK"
      ? v.why.replace(/^leader [^,]*, term \d+, /, "")
      : `${state.rules.length} alert rules on ${formatInteger(state.count)} series`;
  if (v.word === "OK" && state.uptime) return why + " · " + state.uptime;
  return why + (v.word !== "OK" && unix(v.since) ? " · for " + formatDuration(state.newest - unix(v.since)) : "");
}

// linkOtherMonitors links to the pages of other nodes.
function linkOtherMonitors() {
  const me = state.details?.name || "the monitor",
    links = (state.cluster?.nodes || [])
      .filter((n) => n.alive && n.admin && n.name !== me && (n.roles || []).includes("monitor"))
      .slice(0, 5)
      .map((n) => {
        const a = el("a", "", n.name);
        a.href = location.protocol + "//" + n.admin + "/";
        return a;
      });
  const why = $("why"),
    text = me + " is not responding" + (links.length ? ". Other monitors: " : "");
  if (why.textContent === text + links.map((a) => a.textContent).join(" · ")) return;
  why.replaceChildren(text, ...links.flatMap((a, i) => (i ? [" · ", a] : [a])));
}

// setUptime stores the uptime of the longest known period as text.
function setUptime(list) {
  const u = (list || []).at(-1);
  state.uptime =
    u && u.days > 1
      ? `uptime ${u.down ? Math.min(u.served, 99.999).toFixed(u.served > 99.9 ? 3 : 2) : 100} % over ${u.days} days`
      : "";
}
setInterval(async () => {
  if (document.hidden || !hasCluster()) return;
  const r = await fetch(apiURL("uptime", {}));
  if (r.ok) setUptime(await r.json());
}, 600000);

function leaderLine(c) {
  if (!c.leader) return "for " + formatDuration(nowSeconds() - unix(c.leader_lost));
  const since = state.events.filter((e) => e.kind === "leader" && e.subject === c.leader).at(-1);
  return `term ${c.term}` + (since ? ` · for ${formatDuration(nowSeconds() - unix(since.time))}` : "");
}

// headlineEvents returns the events that may appear in the header. Alerts are omitted because they repeat other
// events.
const headlineEvents = () => state.events.filter((e) => e.severity !== "info" && e.kind !== "alert");
const latestEvent = () => headlineEvents().at(-1) || state.events.at(-1);

// hostLine describes the operating system, the cores and the uptime of the host.
function hostLine() {
  const host = state.details?.inventory;
  if (!host) return "";
  const uptime = unix(host.boot) ? "up " + formatDuration(state.newest - unix(host.boot)) : "";
  return [host.os, host.cores && host.cores + " cores", uptime].filter(Boolean).join(" · ");
}

let iconState = "";
function setFavicon(cls) {
  if (iconState === cls || !css[cls]) return;
  iconState = cls;
  $("icon").href =
    "data:image/svg+xml," +
    encodeURIComponent(
      `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="${css[cls]}"/></svg>`,
    );
}

const TIMELINE_LEFT = 8; // left edge of the timeline

function drawTimeline() {
  const [g, w, h] = prepareCanvas($("timeline"));
  const mid = h - 26;
  drawLeaderBand(g, w, mid);
  drawTimeAxis(g, w, h, TIMELINE_LEFT);
  const events = shownEvents().sort((a, b) => SEVERITY_ORDER[a.severity] - SEVERITY_ORDER[b.severity]); // the worst on top
  for (const e of events) {
    const x = xOf(unix(e.time), w, TIMELINE_LEFT);
    g.fillStyle = severityColor(e.severity) + "99";
    g.fillRect(x - 0.5, 10, 1, mid - 8);
    drawEventMark(g, e.severity, x, 8, 6);
  }
  drawLeaderNames(g, w, mid);
  if (drag.on) {
    g.fillStyle = css.info + "2e";
    const a = xOf(drag.from, w, TIMELINE_LEFT),
      b = xOf(drag.to, w, TIMELINE_LEFT);
    g.fillRect(Math.min(a, b), 0, Math.abs(b - a), mid + 4);
  }
  if (view.cursor) {
    g.fillStyle = css.text;
    g.fillRect(xOf(view.cursor, w, TIMELINE_LEFT), 0, 1, mid + 5);
  }
  setText($("time-note"), `${formatTime(viewStart())} – ${view.end ? formatTime(viewEnd()) : "now"}`);
}

// drawLeaderBand draws a bar below the events: green with a leader, red without.
function drawLeaderBand(g, w, y) {
  const step = Math.max(1, Math.ceil(viewSpan() / Math.max(60, w)), finestStep());
  const v = downsample("raft.has_leader", step).min,
    start = viewStart();
  let last = NaN,
    age = 0;
  v.forEach((x, i) => {
    age = isNum(x) ? 0 : age + 1;
    if (isNum(x)) last = x;
    else if (age * step > 3) last = NaN; // a late poll is not a gap
    g.fillStyle = !isNum(last) ? css.line : last >= 1 ? css.good + "b0" : css.bad;
    const t = start - (start % step) + i * step,
      a = Math.max(TIMELINE_LEFT, xOf(t, w, TIMELINE_LEFT));
    g.fillRect(a, last < 1 ? y - 3 : y, Math.max(0, xOf(t + step, w, TIMELINE_LEFT) - a + 0.5), last < 1 ? 10 : 4);
  });
}

const SEVERITY_ORDER = { info: 0, good: 1, warn: 2, bad: 3 };

// drawLeaderNames labels the bar with the leaders and the notes of users, where there is room.
function drawLeaderNames(g, w, y) {
  g.font = "600 " + FONT;
  g.textAlign = "left";
  g.textBaseline = "alphabetic";
  let rightEdge = Infinity; // labels are drawn from right to left, and must end before this position
  for (const e of shownEvents()
    .filter((e) => e.kind === "leader" || e.kind === "note")
    .sort((a, b) => unix(b.time) - unix(a.time))) {
    const x = xOf(unix(e.time), w, TIMELINE_LEFT) + 9,
      text = e.kind === "note" ? "✎ " + e.text.slice(0, 30) : e.severity === "bad" ? "no leader" : "★ " + e.subject.slice(0, 24);
    if (x + g.measureText(text).width > Math.min(rightEdge, w)) continue;
    g.fillStyle = e.severity === "bad" ? css.bad : css.dim;
    g.fillText(text, x, y - 5);
    rightEdge = x - 14;
  }
  g.font = FONT;
}

// drawLatest lists the last few events. In a cluster it omits alerts, because they repeat other events.
function drawLatest() {
  const list = state.events
    .filter((e) => e.kind !== "alert" || !hasCluster())
    .slice(-6)
    .reverse();
  drawEvents($("latest"), list, "no events yet");
}

// drawWarnings shows the warnings that need action at the top of the page, and the other warnings at the bottom.
function drawWarnings() {
  const list = state.details?.warnings || [],
    urgent = (w) => /^(alerts are not|history is in)/.test(w);
  for (const [id, some] of [
    ["warnings", list.filter(urgent)],
    ["notices", list.filter((w) => !urgent(w))],
  ]) {
    const ul = $(id),
      key = some.join("\n");
    if (ul.dataset.key === key) continue;
    ul.dataset.key = key;
    ul.replaceChildren(...some.map((w) => el("li", "", w)));
  }
}

// showError shows why an action failed.
function showError(text) {
  const n = $("note");
  n.hidden = !text;
  setText(n, text);
  clearTimeout(showError.timer);
  if (text)
    showError.timer = setTimeout(() => {
      n.hidden = true;
    }, 8000);
}

// updateSoon batches updates while the components of a large cluster arrive in many messages.
function updateSoon() {
  updateSoon.timer ||= setTimeout(() => {
    updateSoon.timer = 0;
    update();
  }, 300);
}

// redraw draws the canvases in the next animation frame.
function redraw() {
  cancelAnimationFrame(redraw.id);
  redraw.id = requestAnimationFrame(() => draw());
}

// draw draws the canvases that are on the screen or, if all is set, every canvas.
function draw(all) {
  if (!state.newest) return;
  for (const d of chartDefs) d.node.hidden = !!d.when && !d.when();
  drawTiles();
  drawTimeline();
  for (const c of charts) if (!c.node.hidden && (all || visiblePanels.has(c.node))) drawChart(c);
  if (!draw.done) {
    draw.done = true;
    performance.mark("first chart");
  }
}

// update refreshes the whole page from the state.
function update() {
  document.body.classList.toggle("single", !hasCluster());
  drawHeader();
  drawWarnings();
  drawAlerts();
  drawMap();
  drawLatest();
  redraw();
  drawTables(state.newest % 5 === 0); // tables off the screen are updated only every 5 s
  drawLog();
  drawPicker();
  $("add-note").hidden = !isAllowed("note");
  const d = state.details;
  if (d)
    setText(
      $("foot"),
      `${d.name} · kernel ${d.inventory.kernel} · ${formatInteger(state.count)} series · ${state.rules.length} alert rules · pingd ${d.version} uses ${fmt(latest("self.memory"), "bytes")} and ${fmt(latest("self.cpu"), "pct")} of a core`,
    );
}

// hostPicker selects the host of the host charts.
function hostPicker() {
  const box = el("span", "seg");
  box.id = "picker";
  return box;
}

function drawPicker() {
  const box = $("picker"),
    me = state.details?.name;
  const names = sortedUnique([...(state.cluster?.hosts || []).filter((h) => h.alive).map((h) => h.name), ...(me ? [me] : [])]);
  syncChildren(
    box,
    names.length > 20 || names.length < 2 ? [] : names,
    (n) => n,
    (n) => button(n, "Show the charts of " + n, () => showNode(n)),
    (b, n) => b.setAttribute("aria-pressed", String(n === me)),
  );
}

// setTheme applies a theme. Without an argument, it switches between light and dark and remembers the choice.
function setTheme(theme) {
  const root = document.documentElement;
  const next = theme || (root.dataset.theme === "light" ? "dark" : "light");
  root.dataset.theme = next;
  if (!theme) localStorage.setItem("pingd-theme", next);
  readColors();
  iconState = "";
  if (state.newest) update();
}

// toggleStatistics shows or hides minimum, mean and maximum of every chart.
function toggleStatistics() {
  const on = document.body.classList.toggle("numbers");
  $("nums").setAttribute("aria-pressed", String(on));
  localStorage.setItem("pingd-numbers", on ? "1" : "");
  redraw();
}

// addNote asks for a note on the timeline.
function addNote() {
  const text = prompt("Add a note to the timeline. Everyone who opens this page will see it.", "");
  if (text?.trim()) postAction("POST", "notes", { text });
}

const prefersLight = matchMedia("(prefers-color-scheme: light)");
const preferredTheme = () =>
  new URLSearchParams(location.search).get("theme") ||
  localStorage.getItem("pingd-theme") ||
  (prefersLight.matches ? "light" : "dark");
prefersLight.addEventListener("change", () => setTheme(preferredTheme()));

for (const [s, label] of RANGES) {
  const b = button(label, "Show the last " + label, () => setView(s, 0));
  b.dataset.s = s;
  $("ranges").append(b);
}
$("live").addEventListener("click", () => setView(Math.max(view.span, 60), view.end ? 0 : state.newest));
$("past").addEventListener("click", () => {
  $("live").focus({ preventScroll: true });
  setView(Math.max(view.span, 60), 0);
});
// For printing, switch to the light theme and also draw the charts that are off the screen.
let screenTheme = "";
addEventListener("beforeprint", () => {
  screenTheme = document.documentElement.dataset.theme;
  setTheme("light");
  draw(true);
});
addEventListener("afterprint", () => setTheme(screenTheme));
$("theme").addEventListener("click", () => setTheme());
$("compare").addEventListener("click", nextComparison);
$("add-note").addEventListener("click", addNote);
for (const [label, id] of [
  ["Alerts", "hero"],
  ["Charts", "charts"],
  ["Tables", "tables"],
  ["Events", "log-panel"],
])
  $("jumps").append(button(label, "", () => scrollToSection(id)()));
$("nums").addEventListener("click", toggleStatistics);
$("bell").addEventListener("click", () => $("alerts").scrollIntoView());
setTheme(preferredTheme());
readURL();
buildTiles();
buildLists();
buildCharts();
buildTables();
if (localStorage.getItem("pingd-numbers")) toggleStatistics();
attachPointer($("timeline"), TIMELINE_LEFT);
new ResizeObserver(() => {
  if (state.newest) {
    drawMap();
    redraw();
  }
}).observe(document.body);
drawHeader();
connect();
