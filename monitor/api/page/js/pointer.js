// The cursor, zooming, keyboard shortcuts, and the URL fragment that stores the view.

const drag = { on: false, from: 0, to: 0 };

// attachPointer lets the user move the cursor over a canvas, drag to zoom, and double-click to return to live data.
function attachPointer(canvas, left = PAD.l) {
  const time = (e) => {
    const r = canvas.getBoundingClientRect();
    return Math.min(Math.max(tOf(e.clientX - r.left, r.width, left), viewStart()), viewEnd());
  };
  canvas.addEventListener("pointerdown", (e) => {
    if (e.button || e.pointerType === "touch") return;
    drag.on = true;
    drag.from = drag.to = time(e);
    canvas.setPointerCapture(e.pointerId);
  });
  canvas.addEventListener("pointermove", (e) => {
    view.cursor = time(e);
    if (drag.on) drag.to = view.cursor;
    showTooltip(e);
    redraw();
  });
  canvas.addEventListener("pointerleave", () => {
    view.cursor = 0;
    $("tip").hidden = true;
    redraw();
  });
  canvas.addEventListener("pointerup", () => {
    if (!drag.on) return;
    drag.on = false;
    const a = Math.min(drag.from, drag.to),
      b = Math.max(drag.from, drag.to);
    if ((b - a) / viewSpan() > 0.01 && b - a >= 5) setView(b - a, b);
    redraw();
  });
  canvas.addEventListener("dblclick", () => setView(Math.max(view.span, 60), 0));
}

// showTooltip shows the time and the events near the cursor.
function showTooltip(e) {
  const near = Math.max(1.5, viewSpan() / 120);
  const hits = state.events.filter((x) => Math.abs(unix(x.time) - view.cursor) <= near).slice(-5);
  const t = $("tip");
  t.hidden = false;
  t.replaceChildren(
    el("b", "", formatTime(view.cursor)),
    ...hits.map((x) => el("p", x.severity, el("i", "", MARKS[x.severity]), " " + x.text)),
  );
  const w = t.offsetWidth;
  t.style.left = (e.clientX + 14 + w > innerWidth - 8 ? Math.max(8, e.clientX - w - 14) : e.clientX + 14) + "px";
  t.style.top = Math.min(e.clientY + 14, innerHeight - t.offsetHeight - 8) + "px";
}

const RANGES = [
  [300, "5m"],
  [3600, "1h"],
  [86400, "24h"],
  [604800, "7d"],
  [2592000, "30d"],
];

// setView shows the given number of seconds up to end. An end of 0 means live data.
function setView(seconds, end) {
  view.span = Math.min(Math.max(Math.round(seconds), 5), Math.max(state.reach, MEMORY_SECONDS));
  view.end = end;
  view.cursor = 0;
  writeURL();
  drawHeader();
  redraw();
  loadView();
}

// showNode switches to the host of another node. The data then comes from that node's monitor.
function showNode(node) {
  view.node = node;
  writeURL();
  connect();
}

const COMPARISONS = [
  [0, "compare"],
  [86400, "with yesterday"],
  [604800, "with last week"],
];

// compareWith adds the period that lies "ago" seconds earlier to the charts, as grey lines. 0 removes it.
function compareWith(ago) {
  view.ago = ago;
  writeURL();
  drawCompareButton();
  loadComparison();
  redraw();
}

function nextComparison() {
  const current = COMPARISONS.findIndex(([ago]) => ago === view.ago);
  const [ago] = COMPARISONS[(current + 1) % COMPARISONS.length];
  compareWith(ago);
}

function drawCompareButton() {
  setText($("compare"), COMPARISONS.find(([s]) => s === view.ago)[1]);
  $("compare").setAttribute("aria-pressed", String(!!view.ago));
}

function writeURL() {
  const q = new URLSearchParams();
  if (view.span !== 300) q.set("span", view.span);
  if (view.end) q.set("end", view.end);
  if (view.node) q.set("node", view.node);
  if (view.ago) q.set("ago", view.ago);
  history.replaceState(null, "", location.pathname + location.search + (q.size ? "#" + q : ""));
}

function readURL() {
  const q = new URLSearchParams(location.hash.slice(1));
  view.span = Math.min(Math.max(+q.get("span") || 300, 5), 40 * 86400);
  view.end = Math.max(+q.get("end") || 0, 0);
  view.node = q.get("node") || "";
  view.ago = COMPARISONS.some(([s]) => s === +q.get("ago")) ? +q.get("ago") : 0;
  drawCompareButton();
}

addEventListener("hashchange", () => {
  const node = view.node;
  readURL();
  if (node !== view.node) connect();
  drawHeader();
  redraw();
  loadView();
});

// zoom multiplies the span of the view by factor. A live view without a cursor stays live.
function zoom(factor) {
  const middle = view.cursor || (view.end ? viewEnd() - view.span / 2 : viewEnd()),
    span = view.span * factor;
  const end = Math.round(view.cursor || view.end ? middle + span / 2 : 0);
  setView(span, end >= state.newest ? 0 : end);
}

addEventListener("keydown", (e) => {
  if (/INPUT|SELECT|TEXTAREA/.test(e.target.tagName) || e.ctrlKey || e.metaKey || e.altKey) return;
  const step = Math.max(1, Math.round(view.span / (e.shiftKey ? 30 : 300)));
  switch (e.key) {
    case "ArrowLeft":
      view.cursor = Math.max((view.cursor || viewEnd()) - step, viewStart());
      break;
    case "ArrowRight":
      view.cursor = Math.min((view.cursor || viewEnd()) + step, viewEnd());
      break;
    case "Escape":
      setView(Math.max(view.span, 60), 0);
      return;
    case "+":
    case "=":
      zoom(0.5);
      return;
    case "-":
      zoom(2);
      return;
    case "1":
    case "2":
    case "3":
    case "4":
    case "5":
      setView(RANGES[e.key - 1][0], 0);
      return;
    case "t":
      setTheme();
      return;
    case "n":
      toggleStatistics();
      return;
    case "c":
      nextComparison();
      return;
    default:
      return;
  }
  if (e.target.closest(".wrap")) return; // arrows scroll tables
  e.preventDefault();
  redraw();
});
