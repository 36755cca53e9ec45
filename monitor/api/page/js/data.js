// The page's data: the series and the state that arrive on the stream, and older series, which are requested
// when the view needs them.

// MEMORY_SECONDS is how many seconds of each series the page keeps at full resolution.
const MEMORY_SECONDS = 3600;
const MAX_LINES = 12; // series in a chart
const MAX_EVENTS = 2000;
const GREETING_SECONDS = 900; // the most history that the page requests with its stream
// PAST_SERIES lists the series whose history the charts need.
const PAST_SERIES = [
  "requests.*",
  "latency.*",
  "backends.*",
  "raft.*",
  "store.*.lag",
  "store.*.p99",
  "etcd.*",
  "visits.rate",
  "nodes.*",
  "host.*.cpu",
  "container.*.cpu",
  "container.*.memory",
  "cpu.user",
  "cpu.nice",
  "cpu.system",
  "cpu.irq",
  "cpu.iowait",
  "cpu.steal",
  "cpu.busy",
  "cpu.core.*",
  "load.1",
  "load.15",
  "psi.*",
  "mem.used",
  "mem.cached",
  "mem.total",
  "swap.used",
  "disk.read",
  "disk.write",
  "disk.util",
  "disk.await",
  "net.rx",
  "net.tx",
  "tcp.retrans",
  "tcp.established",
  "tcp.time_wait",
  "procs.running",
  "procs.blocked",
  "temp.*",
];

const series = new Map(); // name -> values, one a second, at t % MEMORY_SECONDS
const recentTicks = []; // the last few ticks, which hold the only values of backends that are not charted
const backendValues = new Map(); // backend name -> newest values, in the order of BACKEND_SERIES
// state is the newest state of the monitor.
const state = {
  names: [], // the series in each tick
  count: 0, // how many series the monitor has
  membership: 0, // increases whenever a component is added or removed, which invalidates caches of names
  newest: 0, // the unix second of the newest tick
  first: 0, // the unix second at which a short history begins, or 0
  reach: MEMORY_SECONDS, // how many seconds the monitor's history covers
  connected: false,
  heard: performance.now(), // when the last message arrived
  details: null,
  rules: [],
  events: [],
  cluster: null,
  verdict: null,
  problems: [],
  alerts: [],
  silences: [],
};
// view is what the user has chosen to see. The field end is 0 for live data, and cursor is 0 without a cursor.
// The field node is "" for the monitor that serves the page, and ago is the offset in seconds of the period to
// compare with, or 0.
const view = { span: 300, end: 0, cursor: 0, node: "", ago: 0 };
let longRange = null; // {from, step, n, avg, min, max} of a view that starts before the last hour

// seriesBuffer returns the values of a series, and creates them if necessary.
function seriesBuffer(name) {
  if (!series.has(name)) series.set(name, new Float32Array(MEMORY_SECONDS).fill(NaN));
  return series.get(name);
}

const valueInMemory = (name, t) => {
  const a = series.get(name);
  return a && t > state.newest - MEMORY_SECONDS && t <= state.newest ? a[t % MEMORY_SECONDS] : NaN;
};

// latest returns the newest value of a series. Cluster values may arrive up to two seconds late.
const latest = (name) => {
  for (let i = 0; i < 3; i++) {
    const v = valueInMemory(name, state.newest - i);
    if (isNum(v)) return v;
  }
  for (const tick of recentTicks) {
    const v = tick.v[tick.index.get(name)];
    if (isNum(v)) return v;
  }
  if (name.startsWith("backend.")) {
    const dot = name.lastIndexOf(".");
    const backend = name.slice("backend.".length, dot);
    const v = backendValues.get(backend)?.[BACKEND_SERIES.indexOf(name.slice(dot + 1))];
    if (isNum(v)) return v;
  }
  return NaN;
};

// drawnBackendSeries returns the request series of the backends that the chart shows by name.
const drawnBackendSeries = () =>
  chartedBackends()
    .slice(0, MAX_LINES)
    .map((n) => `backend.${n}.requests`);

// seriesIndex maps the name of a series to its position in the values of a tick.
let seriesIndex = new Map();
// storeTick stores the values of a tick.
function storeTick(t, v) {
  const drawn = new Set(drawnBackendSeries());
  v.forEach((x, i) => {
    const name = state.names[i];
    if (x !== null && (!name.startsWith("backend.") || drawn.has(name))) seriesBuffer(name)[t % MEMORY_SECONDS] = x;
  });
  recentTicks.unshift({ v, index: seriesIndex });
  recentTicks.length = Math.min(recentTicks.length, 3);
}

function setNames(names) {
  state.names = names;
  seriesIndex = new Map(names.map((n, i) => [n, i]));
  // Containers come and go while a page is open for weeks.
  for (const n of series.keys()) if (!seriesIndex.has(n)) series.delete(n);
}

const viewEnd = () => view.end || state.newest;
// viewStart returns the start of the view. If the history is shorter than the span, a live view starts at the
// first value.
const viewStart = () => Math.max(viewEnd() - view.span, view.end ? 0 : Math.min(state.first, state.newest - 60));
const viewSpan = () => viewEnd() - viewStart();
const inMemory = () => viewStart() >= state.newest - MEMORY_SECONDS;
// finestStep returns the number of seconds that one stored value of the view covers.
const finestStep = () => (inMemory() || !longRange ? 1 : longRange.step);

// shownValue returns the value at the cursor or, without a cursor, at the end of the view.
function shownValue(name) {
  if (!view.cursor) return view.end ? valueAt(name, viewEnd()) : latest(name);
  return valueAt(name, view.cursor);
}

function valueAt(name, t) {
  if (inMemory() || !longRange) return valueInMemory(name, t);
  const a = longRange.avg[name],
    v = a && a[Math.floor((t - longRange.from) / longRange.step)];
  return isNum(v) ? v : NaN;
}

// downsample divides the view of a series into steps and returns minimum, average and maximum
// of each.
function downsample(name, step) {
  const out = { avg: [], min: [], max: [] },
    start = viewStart(),
    end = viewEnd();
  const live = inMemory() || !longRange;
  const values = live ? series.get(name) : longRange.avg[name];
  const minima = (!live && longRange.min?.[name]) || values;
  const maxima = (!live && longRange.max?.[name]) || values;
  for (let t = start - (start % step); t <= end; t += step) {
    // The comparisons with min and max are negated, so that the first value replaces NaN.
    let n = 0,
      sum = 0,
      min = NaN,
      max = NaN;
    if (values && live) {
      for (let s = Math.max(t, state.newest - MEMORY_SECONDS + 1); s < t + step && s <= state.newest; s++) {
        const v = values[s % MEMORY_SECONDS];
        if (Number.isNaN(v)) continue;
        n++;
        sum += v;
        if (!(v >= min)) min = v;
        if (!(v <= max)) max = v;
      }
    } else if (values) {
      const first = Math.max(0, Math.floor((t - longRange.from) / longRange.step));
      for (let i = first; i < longRange.n && longRange.from + i * longRange.step < t + step; i++) {
        if (!isNum(values[i])) continue;
        n++;
        sum += values[i];
        if (!(minima[i] >= min)) min = minima[i];
        if (!(maxima[i] <= max)) max = maxima[i];
      }
    }
    out.avg.push(n ? sum / n : NaN);
    out.min.push(min);
    out.max.push(max);
  }
  return out;
}

// advance moves the newest second forward to t and marks the new seconds as gaps.
function advance(t) {
  if (t <= state.newest) return;
  const from = Math.max(state.newest + 1, t - MEMORY_SECONDS + 1);
  for (const a of series.values()) for (let i = from; i <= t; i++) a[i % MEMORY_SECONDS] = NaN;
  state.newest = t;
}

// addHistory stores a range, which has the form of a response of /api/v1/series. A point that covers several seconds
// fills all of them.
function addHistory(range) {
  if (!range || !range.points) return;
  for (const [name, values] of Object.entries(range.avg)) {
    const buffer = seriesBuffer(name);
    values.forEach((v, i) => {
      for (let k = 0; k < range.step; k++) {
        const t = range.from + i * range.step + k;
        if (t <= state.newest && t > state.newest - MEMORY_SECONDS && v !== null) buffer[t % MEMORY_SECONDS] = v;
      }
    });
  }
}

// firstValueTime returns the second of the first value in a range, or 0 if the range has values from its start.
function firstValueTime(range) {
  const first = Math.min(
    ...Object.values(range?.avg || {})
      .map((values) => values.findIndex((v) => v !== null))
      .filter((i) => i >= 0),
  );
  return first > 2 && first < Infinity ? range.from + first * range.step : 0;
}

const apiURL = (path, q) => "api/v1/" + path + "?" + new URLSearchParams(view.node ? { ...q, node: view.node } : q);

let comparison = null; // {from, step, points, avg} of the same time a day or a week before

// loadComparison requests the earlier period that the charts are compared with.
async function loadComparison() {
  const ago = view.ago;
  if (!ago || !state.newest) {
    comparison = null;
    return;
  }
  const r = await fetch(
    apiURL("series", {
      name: [...PAST_SERIES, ...drawnBackendSeries()].join(","),
      from: viewStart() - ago,
      to: viewEnd() - ago,
      points: 240,
    }),
  );
  if (!r.ok || ago !== view.ago) return;
  comparison = await r.json();
  redraw();
}

// loadCount identifies the newest call of loadView, so that outdated responses are ignored.
let loadCount = 0;
// loadView requests the history that the view needs and that the stream has not sent.
async function loadView() {
  const turn = ++loadCount,
    memory = inMemory();
  loadComparison();
  if (memory) longRange = null;
  if (!state.newest || (memory && view.span <= GREETING_SECONDS && !view.end)) return;
  const r = await fetch(
    apiURL("series", {
      name: [...PAST_SERIES, ...drawnBackendSeries()].join(","),
      from: viewStart(),
      to: viewEnd(),
      points: 720,
      minmax: memory ? 0 : 1,
    }),
  );
  if (!r.ok || turn !== loadCount) return;
  const range = await r.json();
  if (memory) addHistory(range);
  else longRange = { ...range, n: range.points };
  redraw();
}

function applyHistory(range) {
  addHistory(range);
  state.first = firstValueTime(range);
}

// loadRemaining requests the history that the opening messages of the stream do not include.
function loadRemaining() {
  if (view.span > GREETING_SECONDS || view.end) loadView();
  else {
    loadBackendHistory();
    loadComparison();
  }
}

// loadBackendHistory requests the history of the charted backends. The stream includes it only if there are few
// backends.
async function loadBackendHistory() {
  const names = drawnBackendSeries();
  if (names.every((n) => series.has(n))) return;
  const from = state.newest - Math.min(view.span, GREETING_SECONDS) + 1;
  const r = await fetch(apiURL("series", { name: names.join(","), from, to: state.newest, points: 300 }));
  if (!r.ok) return;
  addHistory(await r.json());
  redraw();
}

// A long live view is loaded again as time passes.
setInterval(() => {
  if (document.hidden || view.end) return;
  if (!inMemory()) loadView();
  else loadComparison();
}, 30000);

const silenceMillis = () => performance.now() - state.heard; // messages normally arrive every second
const STALE_AFTER_MS = 4500; // after this much silence, the last state is no longer trusted
const isStale = () => state.newest > 0 && silenceMillis() > STALE_AFTER_MS;

// An EventSource reports no error if the host freezes or the network is cut, so the page reconnects after a
// period of silence. Each attempt waits longer, because the greeting can take a long time on a slow connection.
let reconnectAfterMillis = 2 * STALE_AFTER_MS;
setInterval(() => {
  if (document.hidden) return;
  if (isStale()) drawHeader();
  if (silenceMillis() > reconnectAfterMillis && performance.now() - connect.at > reconnectAfterMillis) {
    reconnectAfterMillis = Math.min(4 * reconnectAfterMillis, 60000);
    connect();
  }
}, 1000);

// applyState applies the state in a message. Current monitors send a delta, and older monitors send the complete
// state.
function applyState(s) {
  state.heard = performance.now();
  if (s.parts) applyDelta(s.parts);
  else if (s.cluster) {
    state.cluster = s.cluster;
    state.membership++;
  }
  if (s.verdict) state.verdict = s.verdict;
  const raised = s.parts ? s.raised : s;
  if (raised) {
    state.problems = raised.problems || [];
    state.alerts = raised.alerts || [];
    state.silences = raised.silences || [];
  }
  addEvents(s.events);
}

function addEvents(events) {
  if (!events) return;
  const known = new Set(state.events.map((e) => e.id));
  state.events.push(...events.filter((e) => !known.has(e.id)));
  state.events.sort((a, b) => unix(a.time) - unix(b.time) || a.id - b.id);
  state.events.splice(0, state.events.length - MAX_EVENTS);
}

// BACKEND_COLUMNS names the columns of a backend's row (see encodeBackend in delta.go). BACKEND_SERIES names the
// columns that follow them.
const BACKEND_COLUMNS = [
  "name",
  "addr",
  "state",
  "check",
  "last_change",
  "weight",
  "current",
  "max",
  "limit",
  "queue",
  "status_2xx",
  "status_4xx",
  "status_5xx",
  "conn_errors",
  "resp_errors",
  "retries",
  "redispatches",
  "bytes_in",
  "bytes_out",
  "downtime_sec",
  "check_ms",
];
const BACKEND_SERIES = ["requests", "error_share", "p50", "p99"];

// parseBackendRow returns a backend in the form that /api/v1/cluster uses, and stores the values of its series.
function parseBackendRow(row) {
  const b = {};
  BACKEND_COLUMNS.forEach((column, i) => {
    b[column] = row[i];
  });
  b.codes = [0, b.status_2xx, 0, b.status_4xx, b.status_5xx];
  backendValues.set(b.name, row.slice(BACKEND_COLUMNS.length));
  return b;
}

// applyDelta applies a delta to the state of the cluster.
function applyDelta(delta) {
  const old = state.cluster;
  const next = { ...delta.top };
  state.cluster = next;
  for (const list of ["stores", "proxies", "nodes", "hosts", "counters"]) next[list] = mergeList(old?.[list], delta, list);
  for (const p of next.proxies) {
    const before = (old?.proxies || []).find((o) => o.name === p.name);
    p.backends = mergeList(p.backends || before?.backends, delta, "servers/" + p.name, parseBackendRow);
  }
}

// mergeList returns the list with the delta's additions, changes and removals applied. It returns the same array if
// nothing has changed.
function mergeList(list, delta, listName, parse = (x) => x) {
  const changed = delta.set[listName];
  const gone = (delta.gone || []).filter(([from]) => from === listName);
  if (!changed && !gone.length) return list || [];
  const all = new Map((list || []).map((x) => [x.name, x]));
  const sizeBefore = all.size;
  for (const x of (changed || []).map(parse)) all.set(x.name, x);
  for (const [, name] of gone) all.delete(name);
  const out = [...all.values()];
  if (all.size === sizeBefore && !gone.length) return out;
  state.membership++;
  return out.sort((a, b) => (a.name < b.name ? -1 : 1));
}

let stream;
// connect opens the stream. The messages are described in delta.go and, for older monitors, in stream.go.
function connect() {
  if (stream) stream.close();
  connect.at = performance.now();
  const fill = [...PAST_SERIES, "backend.*.requests"].join(",");
  stream = new EventSource(apiURL("stream", { parts: 1, range: Math.min(view.span, GREETING_SECONDS), fill }));
  const on = (name, fn) => stream.addEventListener(name, (e) => fn(JSON.parse(e.data)));
  on("hello", (h) => {
    reconnectAfterMillis = 2 * STALE_AFTER_MS;
    series.clear(); // the values may be from before a restart, or from another host
    backendValues.clear();
    recentTicks.length = 0;
    state.events = [];
    state.cluster = null;
    state.membership++;
    setNames(h.names);
    state.count = h.series || h.names.length;
    state.reach = h.reach;
    state.details = h.details;
    state.rules = h.rules || state.rules;
    state.newest = h.newest;
    applyState(h.state);
    setUptime(h.uptime);
    applyHistory(h.fill);
    state.connected = true;
    update();
    if (!h.state.parts) loadRemaining();
  });
  on("rest", (m) => {
    state.rules = m.rules || [];
    addEvents(m.events);
    applyHistory(m.fill);
    update();
    loadRemaining();
  });
  on("names", (m) => setNames(m.names));
  on("news", (s) => {
    applyState(s);
    if (s.verdict) update();
    else updateSoon();
  });
  const tick = (m) => {
    if (m.t < state.newest) return connect(); // the clock of the monitor was set back
    if (m.names) setNames(m.names);
    advance(m.t);
    applyState(m.state);
    storeTick(m.t, m.v);
    if (m.details) state.details = m.details;
    state.connected = true;
    update();
  };
  on("tick", tick);
  on("message", tick);
  stream.onerror = () => {
    state.connected = false;
    drawHeader();
  };
}

// A hidden page closes its stream. When it becomes visible, it reconnects and receives the missed history.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) {
    stream.close();
    state.connected = false;
  } else {
    state.heard = performance.now();
    connect();
  }
});

// sendAction asks the monitor to change something. It returns an error message, or "" on success.
async function sendAction(method, path, body) {
  const r = await fetch("api/v1/" + path, {
    method,
    headers: { "Content-Type": "application/json" },
    body: body && JSON.stringify(body),
  }).catch(() => null);
  if (!r) return "the monitor is not responding";
  return r.ok ? "" : errorText(r);
}

// errorText returns the first line of an error response, which omits the hint.
const errorText = async (response) => (await response.text()).split("\n")[0];

// postAction performs an action and shows its error, if any.
const postAction = async (method, path, body) => showError(await sendAction(method, path, body));
