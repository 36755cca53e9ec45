// The verdict, the tiles, the timeline and the theme. This file also starts the page.

const hasBackends = () => backendNames().length;

// firstRequestHint suggests a command as long as no proxy has received a request.
const firstRequestHint = () => {
  const all = state.cluster?.proxies || [];
  return all[0]?.addr && all.every((p) => !p.requests) ? "no requests yet: curl " + all[0].addr : "";
};
// tileDefs lists the tiles. Each has a label, a series with its unit, a colour, and a function for the detail
// line. The function open handles a click, and "when" says whether to show the tile.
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
    t.num = document.createTextNode("–");
    t.unitNode = el("small");
    t.v = el("span", "v", t.num, t.unitNode);
    t.sub = el("span", "d");
    t.node = t.open ? button("", "", t.open, "panel tile") : el("div", "panel tile");
    t.node.append(t.canvas, el("span", "k", t.label), t.v, t.sub);
    $("tiles").append(t.node);
  }
}

function drawTiles() {
  for (const t of tileDefs) {
    t.node.hidden = !!t.when && !t.when();
    if (t.node.hidden) continue;
    const v = shownValue(t.series),
      [n, u] = isNum(v) ? units[t.unit](v) : ["–", ""];
    t.num.data = n;
    setText(t.unitNode, u);
    setText(t.sub, t.detail());
    t.v.style.color = t.level && t.level(v) ? css[t.level(v)] : "";
    drawSparkline(t.canvas, t.series, css[t.color || "c0"], t.topOf ? latest(t.topOf) : t.top);
  }
}

const WORDS = {
  OK: ["good", "✓", "Healthy"],
  DEGRADED: ["warn", "!", "Degraded"],
  DOWN: ["bad", "✕", "Down"],
  UNKNOWN: ["off", "…", "No data yet"],
};

// drawHeader shows the verdict, the leader and the latest event.
function drawHeader() {
  const gone = isStale(),
    v = state.verdict,
    [cls, sign, words] = gone
      ? ["off", "…", "No data since " + formatClock(state.newest)]
      : v && state.newest
        ? WORDS[v.word]
        : ["info", "…", "Waiting for the first sample"];
  const title = (!gone && v && state.newest && v.headline) || words;
  const raised = state.problems.filter((p) => !p.silenced && !p.quiet),
    c = state.cluster;
  document.body.classList.toggle("lost", gone);
  $("hero").className = cls;
  setText($("sign"), sign);
  setText($("word"), title);
  if (gone) linkOtherMonitors();
  else setText($("why"), verdictLine(v));
  const led = hasCluster() && storeNames().length;
  setText($("lead-k"), led ? "Leader" : "Host");
  setText($("lead"), gone ? "?" : led ? (c.leader ? "★ " + c.leader : "none") : state.details?.name || "–");
  $("lead").className = "v" + (led && !c.leader ? " s bad" : "");
  setText($("lead-d"), gone ? "" : led ? leaderLine(c) : hostLine());
  const e = latestEvent();
  $("news").className = "v ev " + (e ? e.severity : "");
  setText($("news-m"), e ? MARKS[e.severity] : "");
  setText($("news-t"), e ? e.text : "no events yet");
  const before = e && headlineEvents().at(-2);
  setText($("news-d"), e ? formatAgo(e.time) + (before ? ` · before: ${MARKS[before.severity]} ${before.text}` : "") : "");
  const live = $("live"),
    off = gone || !state.connected;
  live.className = off ? "off" : view.end ? "" : "on";
  setText(live, off ? "offline" : view.end ? "paused" : "live");
  for (const b of $("ranges").children) {
    b.setAttribute("aria-pressed", String(+b.dataset.s === view.span));
    b.hidden = +b.dataset.s > Math.max(state.reach, MEMORY_SECONDS);
  }
  $("past").hidden = !view.end;
  if (view.end) setText($("past"), `Charts and numbers show ${formatTime(viewStart())} to ${formatTime(viewEnd())}. Back to now`);
  const bell = $("bell");
  bell.hidden = !raised.length;
  bell.className = "pill " + (raised.some((a) => a.severity === "crit") ? "bad" : "warn");
  setText(bell, raised.length === 1 ? "1 alert" : raised.length + " alerts");
  setFavicon(cls);
  document.title =
    (gone ? "? " : v && v.word !== "OK" ? title + " · " : raised.length ? `(${raised.length}) ` : "") +
    "pingd" +
    (state.details ? " · " + state.details.name : "");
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

const hostLine = () => {
  const i = state.details?.inventory;
  return !i
    ? ""
    : [i.os, i.cores && i.cores + " cores", unix(i.boot) ? "up " + formatDuration(state.newest - unix(i.boot)) : ""]
        .filter(Boolean)
        .join(" · ");
};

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
    g.fillStyle = sevColor(e.severity) + "99";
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
  const step = Math.max(1, Math.ceil(viewSpan() / Math.max(60, w)), inMemory() || !longRange ? 1 : longRange.step);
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
  let free = Infinity; // start of the label to the right
  for (const e of shownEvents()
    .filter((e) => e.kind === "leader" || e.kind === "note")
    .sort((a, b) => unix(b.time) - unix(a.time))) {
    const x = xOf(unix(e.time), w, TIMELINE_LEFT) + 9,
      text = e.kind === "note" ? "✎ " + e.text.slice(0, 30) : e.severity === "bad" ? "no leader" : "★ " + e.subject.slice(0, 24);
    if (x + g.measureText(text).width > Math.min(free, w)) continue;
    g.fillStyle = e.severity === "bad" ? css.bad : css.dim;
    g.fillText(text, x, y - 5);
    free = x - 14;
  }
  g.font = FONT;
}

function drawLatest() {
  const list = state.events
    .filter((e) => e.kind !== "alert" || !hasCluster())
    .slice(-6)
    .reverse(); // alerts repeat other events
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

function redraw() {
  cancelAnimationFrame(redraw.id);
  redraw.id = requestAnimationFrame(() => draw());
}

// draw fills the canvases: those on the screen, or all.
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
  const names = uniq([...(state.cluster?.hosts || []).filter((h) => h.alive).map((h) => h.name), ...(me ? [me] : [])]);
  syncChildren(
    box,
    names.length > 20 || names.length < 2 ? [] : names,
    (n) => n,
    (n) => button(n, "Show the charts of " + n, () => showNode(n)),
    (b, n) => b.setAttribute("aria-pressed", String(n === me)),
  );
}

function setTheme(set) {
  const root = document.documentElement;
  const next = set || (root.dataset.theme === "light" ? "dark" : "light");
  root.dataset.theme = next;
  if (!set) localStorage.setItem("pingd-theme", next);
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
