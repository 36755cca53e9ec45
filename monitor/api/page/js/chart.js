// The charts, which are drawn on canvases and all show the same time range. In the drawing functions, g is the
// canvas context, w and h are its size, ts holds the times of the points, and y converts a value to a pixel
// position.

const css = {}; // the colours of the current theme, by the names of their CSS variables
function readColors() {
  const s = getComputedStyle(document.documentElement);
  for (const k of [
    "line",
    "text",
    "dim",
    "faint",
    "panel",
    "good",
    "warn",
    "bad",
    "info",
    "c0",
    "c1",
    "c2",
    "c3",
    "c4",
    "c5",
    "c6",
    "c7",
  ])
    css[k] = s.getPropertyValue("--" + k).trim();
}
const color = (i) => css["c" + (i % 8)];
const severityColor = (s) => css[s] || css.info;
const FONT = "11px system-ui, sans-serif";

// prepareCanvas fits a canvas to its size on screen and returns its context and size.
function prepareCanvas(canvas) {
  const w = canvas.clientWidth,
    h = canvas.clientHeight,
    r = devicePixelRatio || 1;
  if (canvas.width !== Math.round(w * r) || canvas.height !== Math.round(h * r)) {
    canvas.width = Math.round(w * r);
    canvas.height = Math.round(h * r);
  }
  const g = canvas.getContext("2d");
  g.setTransform(r, 0, 0, r, 0, 0);
  g.clearRect(0, 0, w, h);
  g.font = FONT;
  return [g, w, h];
}

const seriesPerName = (prefix, suffix, names) => names.map((n) => ({ name: prefix + "." + n + "." + suffix, label: n }));
const labelledSeries = (...pairs) => pairs.map(([name, label]) => ({ name, label }));
const sortedUnique = (a) => [...new Set(a)].sort(byName);

const backendCache = { membership: -1, names: [], rank: new Map() };
// backendNames returns the sorted names of all backends. Sorting thousands of names is slow, so the result is
// cached until backends are added or removed.
function backendNames() {
  if (backendCache.membership !== state.membership) {
    backendCache.membership = state.membership;
    backendCache.names = sortedUnique((state.cluster?.proxies || []).flatMap((p) => (p.backends || []).map((b) => b.name)));
    backendCache.rank = new Map(backendCache.names.map((n, i) => [n, i]));
    for (const n of backendValues.keys()) if (!backendCache.rank.has(n)) backendValues.delete(n);
  }
  return backendCache.names;
}

let chartOrderCache = { membership: -1, seriesNames: null, names: [] };
// chartedBackends returns the backend names in chart order: first the backends whose request rate is in every
// tick, then the others.
function chartedBackends() {
  if (chartOrderCache.membership !== state.membership || chartOrderCache.seriesNames !== state.names)
    chartOrderCache = { membership: state.membership, seriesNames: state.names, names: orderBackends() };
  return chartOrderCache.names;
}

function orderBackends() {
  const inTicks = new Set(
    state.names
      .filter((n) => n.startsWith("backend.") && n.endsWith(".requests"))
      .map((n) => n.slice("backend.".length, -".requests".length)),
  );
  const all = backendNames();
  return inTicks.size < all.length ? [...all.filter((n) => inTicks.has(n)), ...all.filter((n) => !inTicks.has(n))] : all;
}
const storeNames = () => (state.cluster?.stores || []).map((s) => s.name);
const etcdStores = () => (state.cluster?.stores || []).filter((s) => s.etcd);
const hasCluster = () =>
  !!state.cluster && ["nodes", "proxies", "counters", "stores"].some((k) => (state.cluster[k] || []).length);
const containersBy = (what) =>
  (state.details?.containers || [])
    .map((c) => ({ name: `container.${c.id}.${what}`, label: c.name }))
    .sort((a, b) => (latest(b.name) || 0) - (latest(a.name) || 0));
const anyContainer = () => (state.details?.containers || []).length;

// chartDefs lists the charts and the section headings (band). The function "of" returns a chart's series, and "when"
// says whether to show the chart. The y axis reaches at least floor, or exactly top or the value of the series
// topOf. If a stacked chart has too many series, the remainder is computed from the series "total".
const chartDefs = [
  { band: "Service", when: hasCluster },
  {
    title: "Requests",
    note: "by backend",
    unit: "rate",
    stack: true,
    total: "requests.rate",
    of: () => seriesPerName("backend", "requests", chartedBackends()),
    when: () => backendNames().length,
  },
  {
    title: "Latency",
    unit: "ms",
    dash: true,
    of: () => labelledSeries(["latency.p50", "p50"], ["latency.p95", "p95"], ["latency.p99", "p99"]),
    when: () => backendNames().length,
  },
  {
    title: "Errors and retries",
    unit: "rate",
    floor: 1,
    of: () =>
      labelledSeries(
        ["requests.5xx", "5xx"],
        ["requests.4xx", "4xx"],
        ["requests.retries", "retries"],
        ["requests.redispatches", "redispatches"],
      ),
    when: () => backendNames().length,
  },
  {
    title: "Commits and commands",
    unit: "rate",
    floor: 1,
    of: () => labelledSeries(["raft.commits", "commits"], ["raft.commands", "commands"], ["visits.rate", "visits"]),
    when: () => storeNames().length,
  },
  {
    title: "Log sync",
    note: "99th percentile",
    unit: "ms",
    floor: 1,
    of: () => seriesPerName("store", "p99", storeNames()),
    when: () => storeNames().length,
  },
  {
    title: "Follower lag",
    note: "entries",
    unit: "count",
    floor: 10,
    of: () => seriesPerName("store", "lag", storeNames()),
    when: () => storeNames().length > 1,
  },
  {
    title: "etcd",
    unit: "count",
    floor: 10,
    of: () => labelledSeries(["etcd.keys", "keys"], ["etcd.leases", "leases"], ["etcd.watches", "watches"]),
    when: () => etcdStores().length,
  },
  { band: "Host", host: true },
  {
    title: "CPU",
    unit: "pct",
    stack: true,
    top: 100,
    of: () =>
      labelledSeries(
        ["cpu.user", "user"],
        ["cpu.system", "system"],
        ["cpu.nice", "nice"],
        ["cpu.irq", "irq"],
        ["cpu.iowait", "iowait"],
        ["cpu.steal", "steal"],
      ),
  },
  {
    title: "Cores",
    note: "busy",
    unit: "pct",
    top: 100,
    of: () =>
      state.names
        .filter((n) => n.startsWith("cpu.core."))
        .map((n) => ({ name: n, label: n.slice("cpu.core.".length) }))
        .sort((a, b) => a.label - b.label),
  },
  {
    title: "Pressure",
    note: "time with stalled tasks",
    unit: "pct",
    floor: 5,
    of: () => labelledSeries(["psi.cpu", "cpu"], ["psi.memory", "memory"], ["psi.io", "io"], ["psi.io_full", "io, all tasks"]),
    when: () => isNum(latest("psi.cpu")),
  },
  {
    title: "Memory",
    unit: "bytes",
    stack: true,
    topOf: "mem.total",
    of: () => labelledSeries(["mem.used", "used"], ["mem.cached", "cached"]),
  },
  { title: "Disk", unit: "flow", floor: 1024, of: () => labelledSeries(["disk.read", "read"], ["disk.write", "write"]) },
  { title: "Disk wait", unit: "ms", floor: 1, of: () => labelledSeries(["disk.await", "per request, slowest disk"]) },
  { title: "Network", unit: "flow", floor: 1024, of: () => labelledSeries(["net.rx", "in"], ["net.tx", "out"]) },
  {
    title: "TCP",
    unit: "count",
    floor: 10,
    of: () => labelledSeries(["tcp.established", "established"], ["tcp.time_wait", "time-wait"]),
  },
  {
    title: "Load",
    unit: "count",
    floor: 1,
    of: () =>
      labelledSeries(["load.1", "1 min"], ["load.15", "15 min"], ["procs.running", "running"], ["procs.blocked", "blocked"]),
  },
  {
    title: "Temperature",
    unit: "deg",
    floor: 50,
    of: () => (state.details?.temperatures || []).map((t) => ({ name: `temp.${t.chip}.${t.sensor}`, label: t.label })),
    when: () => (state.details?.temperatures || []).length,
  },
  { title: "Containers, CPU", note: "of a core", unit: "pct", floor: 5, of: () => containersBy("cpu"), when: anyContainer },
  { title: "Containers, memory", unit: "bytes", floor: 1 << 20, of: () => containersBy("memory"), when: anyContainer },
];

const charts = [];
const visiblePanels = new Set(); // only the panels on the screen are drawn
const visibilityObserver = new IntersectionObserver(
  (list) => {
    for (const e of list)
      if (e.isIntersecting) visiblePanels.add(e.target);
      else visiblePanels.delete(e.target);
    redraw();
  },
  { rootMargin: "120px" },
);

function buildCharts() {
  for (const d of chartDefs) {
    if (d.band) {
      d.node = el("div", "band", el("h2", "", d.band));
      if (d.host) {
        d.node.append(hostPicker());
      }
      $("charts").append(d.node);
      continue;
    }
    const c = { ...d, canvas: el("canvas"), items: [], legend: el("table", "legend") };
    c.canvas.setAttribute("role", "img");
    c.canvas.setAttribute("aria-label", d.title);
    c.canvas.tabIndex = 0;
    c.legend.append(
      el(
        "thead",
        "",
        el(
          "tr",
          "",
          ...["series", "now", "min", "mean", "max"].map((t, i) => {
            const th = el("th", i > 1 ? "x" : "", t);
            th.scope = "col";
            return th;
          }),
        ),
      ),
      el("tbody"),
    );
    d.node = c.node = el(
      "article",
      "panel chart",
      el("div", "head", el("h3", "", d.title), el("small", "", d.note || "")),
      c.canvas,
      c.legend,
    );
    $("charts").append(c.node);
    visibilityObserver.observe(c.node);
    attachPointer(c.canvas);
    charts.push(c);
  }
}

// niceTop returns the smallest round number that is not below v.
function niceTop(v, unit) {
  if (unit === "pct" && v > 50 && v <= 104) return 100;
  const base = unit === "bytes" || unit === "flow" ? 1024 : 1000;
  let scale = 1;
  while (v / scale >= base) scale *= base;
  v /= scale;
  const ten = 10 ** Math.floor(Math.log10(v || 1));
  for (const m of [1, 2, 3, 4, 5, 6, 8, 10]) if (v <= m * ten) return m * ten * scale;
  return v * scale;
}

const PAD = { l: 54, r: 2, t: 12, b: 18 }; // the margins of a chart in pixels
// xOf converts a time to a horizontal position on a canvas of width w, and tOf converts a position to a time.
const xOf = (t, w, l = PAD.l) => l + ((t - viewStart()) / viewSpan()) * (w - l - PAD.r);
const tOf = (x, w, l = PAD.l) => Math.round(viewStart() + ((x - l) / (w - l - PAD.r)) * viewSpan());

// chartRows downsamples the series of a chart to about one point per pixel.
function chartRows(c, w) {
  const step = Math.max(1, Math.ceil(viewSpan() / Math.max(40, w - PAD.l)), finestStep()),
    start = viewStart();
  const ts = [];
  for (let t = start - (start % step); t <= viewEnd(); t += step) ts.push(t + (step - 1) / 2);
  let below = null;
  const data = c.items.map((it) => {
    const v = downsample(it.name, step);
    if (!c.stack) return { ...v, high: v.avg, top: v.max };
    if (it.rest) v.avg = v.min = v.max = v.avg.map((x, i) => Math.max(0, x - below[i]));
    const sum = v.avg.map((x, i) => (isNum(x) ? x : 0) + (below ? below[i] : 0));
    const row = { ...v, low: below, high: sum, top: sum };
    below = sum;
    return row;
  });
  return [ts, data, step];
}

// comparisonRows returns the values of the comparison period: a row for each series, or a single row with the sum
// for a stacked chart.
function comparisonRows(c) {
  if (!comparison || !view.ago) return [];
  const sum = comparison.avg[c.items.find((it) => it.rest)?.name];
  if (sum) return [sum.map((v) => v ?? NaN)];
  const all = c.items
    .map((it) => comparison.avg[it.name])
    .filter(Boolean)
    .map((row) => row.map((v) => v ?? NaN));
  return c.stack && all.length ? [all[0].map((_, i) => all.reduce((sum, row) => sum + (row[i] || 0), 0))] : all;
}

function drawChart(c) {
  const all = c.of(),
    more = all.length - MAX_LINES;
  c.items = all.slice(0, MAX_LINES);
  if (c.total && more > 0) c.items.push({ name: c.total, label: more + (more > 1 ? " others" : " other"), rest: true });
  const [g, w, h] = prepareCanvas(c.canvas);
  if (w < 60) return;
  const [ts, data, step] = chartRows(c, w);
  let top = c.floor || 0;
  const before = comparisonRows(c);
  for (const d of data) for (const v of d.top) if (v > top) top = v;
  for (const row of before) for (const v of row) if (v > top) top = v;
  const fixed = c.topOf ? latest(c.topOf) : c.top;
  top = fixed || niceTop(top * 1.04 || 1, c.unit);
  const y = (v) => h - PAD.b - Math.min(v / top, 1.03) * (h - PAD.b - PAD.t);
  drawGrid(g, w, h, top, c.unit, y);
  for (const row of before)
    drawLine(
      g,
      row.map((_, i) => comparison.from + view.ago + (i + 0.5) * comparison.step),
      row,
      y,
      w,
      css.faint,
      0,
      false,
      h,
    );
  data.forEach((d, i) => {
    if (c.stack) {
      drawArea(g, ts, d, y, w, color(i), h);
      return;
    }
    if (step > 1) drawMinMaxBand(g, ts, d, y, w, color(i));
    drawLine(g, ts, d.high, y, w, color(i), c.dash ? i : 0, !c.dash && data.length < 4 && i === 0, h);
  });
  drawEventLines(g, w, h);
  drawCrosshair(g, w, h, data, ts, y);
  drawLegend(c, data);
}

function drawGrid(g, w, h, top, unit, y) {
  g.lineWidth = 1;
  g.strokeStyle = css.line;
  g.fillStyle = css.faint;
  g.textBaseline = "middle";
  g.textAlign = "right";
  for (const f of [0, 0.5, 1]) {
    const yy = Math.round(y(top * f)) + 0.5;
    g.beginPath();
    g.moveTo(PAD.l, yy);
    g.lineTo(w - PAD.r, yy);
    g.stroke();
    g.fillText(f ? fmt(top * f, unit).replace("/s", "") : "0", PAD.l - 7, Math.max(yy, 6));
  }
  drawTimeAxis(g, w, h, PAD.l);
}

function drawTimeAxis(g, w, h, left) {
  g.fillStyle = css.faint;
  g.textBaseline = "bottom";
  g.textAlign = "center";
  const step = tickStep(w - left);
  for (let t = Math.ceil((viewStart() + utcOffset) / step) * step - utcOffset; t <= viewEnd(); t += step) {
    const x = xOf(t, w, left),
      s = step >= 86400 ? formatDate(t) : formatClock(t, step < 60);
    if (x > left + 16 && x < w - 18) g.fillText(s, x, h);
  }
}

const utcOffset = -60 * new Date().getTimezoneOffset(); // aligns ticks to local hours and days
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400, 172800, 432000];
const tickStep = (w) => STEPS.find((s) => (s / viewSpan()) * w >= (s < 60 ? 78 : 58)) || 864000;

// splitAtGaps splits a row at its gaps and returns the indexes of each run. Up to two missing points do not count as a
// gap, because a poll may be late.
function splitAtGaps(v) {
  const out = [];
  let run = [],
    gap = 3;
  v.forEach((x, i) => {
    if (!isNum(x)) {
      gap++;
      return;
    }
    if (gap > 2) {
      run = [];
      out.push(run);
    }
    run.push(i);
    gap = 0;
  });
  return out;
}

function tracePath(g, run, ts, v, y, w) {
  g.beginPath();
  run.forEach((i, k) => (k ? g.lineTo(xOf(ts[i], w), y(v[i])) : g.moveTo(xOf(ts[i], w), y(v[i]))));
  if (run.length === 1) g.lineTo(xOf(ts[run[0]], w) + 1, y(v[run[0]]));
}

function drawLine(g, ts, v, y, w, col, dash, filled, h) {
  g.strokeStyle = col;
  g.lineWidth = 1.6;
  g.lineJoin = "round";
  for (const run of splitAtGaps(v)) {
    g.setLineDash([[], [5, 3], [1.5, 3], [8, 3, 2, 3]][dash % 4]);
    tracePath(g, run, ts, v, y, w);
    g.stroke();
    if (!filled) continue;
    g.lineTo(xOf(ts[run.at(-1)], w), h - PAD.b);
    g.lineTo(xOf(ts[run[0]], w), h - PAD.b);
    const grad = g.createLinearGradient(0, 0, 0, h);
    grad.addColorStop(0, col + "38");
    grad.addColorStop(1, col + "00");
    g.fillStyle = grad;
    g.fill();
  }
  g.setLineDash([]);
}

// drawMinMaxBand shades the range between minimum and maximum.
function drawMinMaxBand(g, ts, d, y, w, col) {
  g.fillStyle = col + "2b";
  for (const run of splitAtGaps(d.max)) {
    tracePath(g, run, ts, d.max, y, w);
    for (const i of run.reverse()) g.lineTo(xOf(ts[i], w), y(d.min[i]));
    g.fill();
  }
}

function drawArea(g, ts, d, y, w, col, h) {
  for (const run of splitAtGaps(d.avg)) {
    tracePath(g, run, ts, d.high, y, w);
    g.strokeStyle = col;
    g.lineWidth = 1.3;
    g.lineJoin = "round";
    g.stroke();
    for (const i of run.reverse()) g.lineTo(xOf(ts[i], w), d.low ? y(d.low[i]) : h - PAD.b);
    g.closePath();
    g.fillStyle = col + "4d";
    g.fill();
  }
}

const shownEvents = () =>
  state.events.filter((e) => {
    const t = unix(e.time);
    return t >= viewStart() && t <= viewEnd();
  });

// drawEventMark draws the symbol of an event. Both shape and colour show the severity.
function drawEventMark(g, severity, x, y, r) {
  g.fillStyle = severityColor(severity);
  g.beginPath();
  if (severity === "bad") {
    g.moveTo(x, y - r);
    g.lineTo(x + r, y + r);
    g.lineTo(x - r, y + r);
  } else if (severity === "warn") g.rect(x - r * 0.8, y - r * 0.8, r * 1.6, r * 1.6);
  else g.arc(x, y, severity === "good" ? r * 0.9 : r * 0.55, 0, 7);
  g.fill();
}

function drawEventLines(g, w, h) {
  g.lineWidth = 1;
  g.setLineDash([2, 3]);
  for (const e of shownEvents()) {
    if (e.severity === "info") continue;
    const x = Math.round(xOf(unix(e.time), w)) + 0.5;
    g.strokeStyle = severityColor(e.severity) + "80";
    g.beginPath();
    g.moveTo(x, PAD.t - 2);
    g.lineTo(x, h - PAD.b);
    g.stroke();
    drawEventMark(g, e.severity, x, 5, 4);
  }
  g.setLineDash([]);
}

function drawCrosshair(g, w, h, data, ts, y) {
  if (drag.on) {
    g.fillStyle = css.info + "2e";
    const a = xOf(drag.from, w),
      b = xOf(drag.to, w);
    g.fillRect(Math.min(a, b), PAD.t, Math.abs(b - a), h - PAD.b - PAD.t);
  }
  if (!view.cursor) return;
  const x = Math.round(xOf(view.cursor, w)) + 0.5;
  g.strokeStyle = css.dim;
  g.lineWidth = 1;
  g.beginPath();
  g.moveTo(x, PAD.t - 4);
  g.lineTo(x, h - PAD.b);
  g.stroke();
  const i = ts.reduce((best, t, k) => (Math.abs(t - view.cursor) < Math.abs(ts[best] - view.cursor) ? k : best), 0);
  data.forEach((d, k) => {
    if (!isNum(d.avg[i])) return;
    g.beginPath();
    g.arc(x, y(d.high[i]), 3, 0, 7);
    g.fillStyle = color(k);
    g.fill();
    g.strokeStyle = css.panel;
    g.stroke();
  });
}

// drawLegend updates the table of values below a chart.
function drawLegend(c, data) {
  const body = c.legend.tBodies[0];
  while (body.children.length > c.items.length) body.lastChild.remove();
  const descriptions = c.items.map((it, i) => {
    let tr = body.children[i];
    if (!tr) {
      const th = el("th", "", el("i"), el("span"));
      th.scope = "row";
      tr = el("tr", "", th, el("td"), el("td", "x"), el("td", "x"), el("td", "x"));
      body.append(tr);
    }
    const [th, val, lo, mean, hi] = tr.children;
    th.children[0].className = c.dash ? "d" + (i % 3) : "";
    th.children[0].style.borderColor = color(i);
    setText(th.children[1], it.label);
    const others = it.rest ? c.items.reduce((sum, x) => sum + ((!x.rest && shownValue(x.name)) || 0), 0) : 0;
    const text = fmt(Math.max(shownValue(it.name) - others, it.rest ? 0 : -Infinity), c.unit);
    setText(val, text);
    if (document.body.classList.contains("numbers")) {
      const d = data[i],
        ok = d.avg.filter(isNum);
      setText(lo, fmt(ok.length ? Math.min(...d.min.filter(isNum)) : NaN, c.unit));
      setText(mean, fmt(ok.length ? ok.reduce((a, b) => a + b, 0) / ok.length : NaN, c.unit));
      setText(hi, fmt(ok.length ? Math.max(...d.max.filter(isNum)) : NaN, c.unit));
    }
    return it.label + " " + text;
  });
  const period = `${formatTime(viewStart())} to ${formatTime(viewEnd())}`;
  c.canvas.setAttribute("aria-label", `${c.title}, ${period}: ${descriptions.join(", ")}`);
}

function drawSparkline(canvas, name, col, top) {
  const [g, w, h] = prepareCanvas(canvas);
  if (w < 8) return;
  const step = Math.max(1, Math.ceil((viewSpan() / w) * 2), finestStep());
  const v = downsample(name, step).avg;
  let max = top || 0;
  for (const x of v) if (x > max) max = x;
  const y = (x) => h - 2 - (x / (max * 1.12 || 1)) * (h - 4),
    x = (i) => (i / Math.max(1, v.length - 1)) * w;
  g.strokeStyle = col;
  g.lineWidth = 1.5;
  g.lineJoin = "round";
  const grad = g.createLinearGradient(0, 0, 0, h);
  grad.addColorStop(0, col + "40");
  grad.addColorStop(1, col + "00");
  g.fillStyle = grad;
  for (const run of splitAtGaps(v)) {
    g.beginPath();
    run.forEach((i, k) => (k ? g.lineTo(x(i), y(v[i])) : g.moveTo(x(i), y(v[i]))));
    g.stroke();
    g.lineTo(x(run.at(-1)), h);
    g.lineTo(x(run[0]), h);
    g.fill();
  }
}
