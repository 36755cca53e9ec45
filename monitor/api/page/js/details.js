// The detail views that open when the user clicks a tile or a card.

// scrollToSection returns a function that scrolls to an element.
const scrollToSection = (id) => () =>
  $(id).scrollIntoView({ behavior: matchMedia("(prefers-reduced-motion: reduce)").matches ? "auto" : "smooth" });

// detailLists describes the lists of the detail panel, by API route. The function rows turns a response into list
// items.
const detailLists = {
  requests: {
    title: "Failed and slow requests",
    note: "failed, retried or slower than a second; click a request to see its steps",
    when: () => backendNames().length,
    rows: (all) => all.map(requestItem),
  },
  slow: { title: "Slow commands", when: () => storeNames().length, rows: slowItems },
  keys: { title: "Largest keys", when: () => storeNames().length, rows: keyItems },
  alerts: { title: "Past alerts", note: "with how long each lasted", rows: (all) => all.past.map(pastItem) },
};
let openListName = ""; // the open list
let previousFocus = null; // the element that had the focus when the panel was opened

function buildLists() {
  for (const [name, l] of Object.entries(detailLists)) $("lists").append((l.button = button(l.title, "", () => openList(name))));
  $("past-alerts").addEventListener("click", () => openList("alerts"));
  $("find").addEventListener("input", filterList);
  $("list-close").addEventListener("click", () => {
    openListName = "";
    $("list-panel").hidden = true;
    previousFocus?.focus();
  });
}

// openList loads and shows a list. The list of keys is reloaded every second until its search is done.
async function openList(name) {
  const l = detailLists[name],
    justOpened = openListName !== name;
  if (!openListName) previousFocus = document.activeElement;
  openListName = name;
  $("list-panel").hidden = false;
  for (const [k, x] of Object.entries(detailLists)) {
    x.button.hidden = !!x.when && !x.when();
    x.button.setAttribute("aria-pressed", String(k === name));
  }
  if (justOpened) {
    setText($("list-note"), l.note || "");
    $("found").replaceChildren(el("li", "empty", "…"));
    $("list-panel").scrollIntoView({ block: "nearest" });
  }
  const r = await fetch("api/v1/" + name).catch(() => null);
  if (openListName !== name) return;
  let rows;
  if (r && r.ok) rows = l.rows(await r.json());
  else rows = [el("li", "empty", r ? await errorText(r) : "the monitor is not responding")];
  if (openListName === name) $("found").replaceChildren(...(rows.length ? rows : [el("li", "empty", "none recently")]));
  filterList();
}
setInterval(() => {
  if (openListName === "keys" && detailLists.keys.busy && !document.hidden) openList("keys");
}, 1000);

// filterList hides the items that do not match the filter.
function filterList() {
  const q = $("find").value.toLowerCase();
  for (const li of $("found").children) li.hidden = !!q && !li.textContent.toLowerCase().includes(q);
}

const timeElement = (iso) => el("time", "dim", formatTime(unix(iso)));

function requestItem(q) {
  const bad = q.status >= 500 || !q.status;
  const row = el(
    "summary",
    "",
    timeElement(q.time),
    el("b", "s", String(q.status || "–")),
    el("span", "grow", q.method + " " + q.path),
    el("span", "dim", fmt(q.ms, "ms")),
    el("span", "dim", q.why),
  );
  return el(
    "li",
    bad ? "bad" : "warn",
    el("details", "", row, el("pre", "", "request " + q.id + "\n" + (q.steps || []).join("\n"))),
  );
}

// slowItems lists slow commands. It omits pingd's own commands, unless there are no others.
function slowItems(all) {
  const others = all.filter((c) => !c.own),
    own = all.length - others.length;
  let note = "from all stores";
  if (own && others.length) note += `, excluding ${own} sent by pingd itself`;
  else if (own) note += ": only pingd's own commands, which suggests a busy disk or CPU";
  setText($("list-note"), note);
  return (others.length ? others : all).map((c) =>
    el(
      "li",
      "",
      timeElement(c.time),
      el("b", "", fmt(c.ms, "ms")),
      el("code", "grow", c.command),
      el("span", "dim", c.store + " · " + c.client),
    ),
  );
}

// keyItems lists the largest keys, grouped by type.
function keyItems(search) {
  detailLists.keys.busy = !search.done;
  let note = `${formatInteger(search.seen)} of ${formatInteger(search.total)} keys seen so far`;
  if (search.error) note = "the search failed: " + search.error;
  else if (search.done) note = `of ${formatInteger(search.seen)} keys`;
  setText($("list-note"), note);
  return search.types.flatMap((t) => [
    el("li", "kind", el("b", "grow", t.type), el("span", "dim", `${formatInteger(t.keys)} keys · ${fmt(t.bytes, "bytes")}`)),
    ...t.largest.map((x) =>
      el(
        "li",
        "",
        el("b", "size", fmt(x.bytes, "bytes")),
        el("code", "grow", x.name),
        el("span", "dim", t.type + (x.db ? " · database " + x.db : "")),
      ),
    ),
  ]);
}

const pastItem = (p) =>
  el(
    "li",
    p.severity === "crit" ? "bad" : "warn",
    el("time", "dim", formatTime(p.since)),
    el("i", "", p.severity === "crit" ? "✕" : "!"),
    el("span", "grow", p.title),
    el("span", "dim", (p.node ? p.node + " · " : "") + "lasted " + formatDuration(p.until - p.since)),
  );

// suggestCommands returns the commands that are useful for a component, each with a remark that follows it.
function suggestCommands(kind, name, status) {
  const quoted = /^[\w.:@%+/][\w.:@%+/-]*$/.test(name) ? name : "'" + name.replaceAll("'", "'\\''") + "'"; // for a shell
  if (status.endsWith("DEAD")) {
    const commands = [["systemctl start pingd", ", on " + name]];
    if (kind === "store") commands.push([`pingd replace ${quoted} NEW`, ", if it is permanently lost"]);
    return commands;
  }
  const subcommands = { server: ["drain", "ready"], store: ["transfer", "top"], proxy: ["top"] }[kind];
  return subcommands.map((c) => [`pingd ${c} ${quoted}`, ""]);
}

// openCard opens a dialog with a component's state, health checks, alerts, events, useful commands and log.
function openCard(kind, name, status, text) {
  const about = (s) => s === name || s.startsWith(name + "/") || s.endsWith("/" + name);
  const alerts = state.alerts.filter((a) => about(a.subject || "") || (!a.cluster && a.node === name));
  const events = state.events
    .filter((e) => about(e.subject))
    .slice(-12)
    .reverse();
  const node = (state.cluster.nodes || []).find((n) => n.name === name);
  const checks =
    kind !== "server"
      ? []
      : (state.cluster.proxies || []).flatMap((p) =>
          (p.backends || []).filter((b) => b.name === name && b.check).map((b) => [p, b]),
        );
  const commands = suggestCommands(kind, name, status);
  const hasMonitor = (state.cluster.hosts || []).some((h) => h.name === name && h.alive);
  const showCharts = () => {
    $("card").close();
    showNode(name);
  };
  const list = (title, items) => (items.length ? [el("h3", "", title), el("ul", "events", ...items)] : []);
  const log = el("pre", "log", "…"),
    others = el("p", "tools");
  log.tabIndex = 0;
  setText($("card-t"), `${name}: ${status}`);
  $("card-b").replaceChildren(
    el("p", "d", text),
    ...(node ? [el("p", "d", [(node.roles || []).join(", "), node.version, node.error].filter(Boolean).join(" · "))] : []),
    ...list(
      "Checks",
      checks.map(([p, b]) =>
        el(
          "li",
          stateOf(b.state)[0],
          el("i", "", MARKS[stateOf(b.state)[0]] || "·"),
          el("span", "grow", `${p.name}: ${checkText(b.check)}`),
          el("span", "dim", b.check),
        ),
      ),
    ),
    ...list(
      "Alerts",
      alerts.map((a) => el("li", a.severity === "crit" ? "bad" : "warn", el("i", "", "!"), el("span", "", a.text))),
    ),
    ...list(
      "Events",
      events.map((e) =>
        el("li", e.severity, el("time", "dim", formatTime(unix(e.time))), el("i", "", MARKS[e.severity]), el("span", "", e.text)),
      ),
    ),
    el("h3", "", "Commands"),
    ...commands.map(([c, where]) => el("p", "", el("code", "", c), where)),
    el("h3", "", "Latest log lines"),
    others,
    log,
    el(
      "p",
      "tools",
      ...(hasMonitor ? [button("show charts", "", showCharts, "act")] : []),
      button("close", "", () => $("card").close(), "act"),
    ),
  );
  $("card").showModal();
  showLog(name, log, others);
}

// showLog shows the last output of the process "of" in the element log, and refreshes it while the dialog is open.
// The element "others" gets buttons for the related programs, and for the process that the card is about (home).
async function showLog(of, log, others, home = of) {
  log.dataset.of = of;
  const r = await fetch("api/v1/log?" + new URLSearchParams({ of })).catch(() => null);
  const output = r && r.ok && (await r.json());
  const stillShown = () => log.isConnected && log.dataset.of === of;
  if (!stillShown()) return;
  const scrolledToEnd = log.scrollTop + log.clientHeight >= log.scrollHeight - 4;
  if (output) setText(log, output.lines.join("\n") || "nothing yet");
  else setText(log, r ? await errorText(r) : "no response");
  if (scrolledToEnd) log.scrollTop = log.scrollHeight;
  const names = ((output && output.programs) || []).concat(home).filter((p, i, all) => p !== of && all.indexOf(p) === i);
  if (others.dataset.key !== names.join("|")) {
    others.dataset.key = names.join("|");
    others.replaceChildren(...names.map((p) => button(p, "Show its latest output", () => showLog(p, log, others, home), "act")));
  }
  const refresh = () => {
    if (!$("card").open || !stillShown()) return;
    if (document.hidden) setTimeout(refresh, 2000);
    else showLog(of, log, others, home);
  };
  if (output) setTimeout(refresh, 2000);
}
