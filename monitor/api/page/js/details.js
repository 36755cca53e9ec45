// The detail views that open when the user clicks a tile or a card.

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
  $("behind-x").addEventListener("click", () => {
    openListName = "";
    $("behind").hidden = true;
    previousFocus?.focus();
  });
}

// openList loads and shows a list. The list of keys is reloaded every second until its search is done.
async function openList(name) {
  const l = detailLists[name],
    fresh = openListName !== name;
  if (!openListName) previousFocus = document.activeElement;
  openListName = name;
  $("behind").hidden = false;
  for (const [k, x] of Object.entries(detailLists)) {
    x.button.hidden = !!x.when && !x.when();
    x.button.setAttribute("aria-pressed", String(k === name));
  }
  if (fresh) {
    setText($("behind-note"), l.note || "");
    $("found").replaceChildren(el("li", "empty", "…"));
    $("behind").scrollIntoView({ block: "nearest" });
  }
  const r = await fetch("api/v1/" + name).catch(() => null);
  if (openListName !== name) return;
  const rows =
    r && r.ok
      ? l.rows(await r.json())
      : [el("li", "empty", r ? (await r.text()).split("\n")[0] : "the monitor is not responding")];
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
  setText(
    $("behind-note"),
    "from all stores" +
      (own && others.length
        ? `, excluding ${own} sent by pingd itself`
        : own
          ? ": only pingd's own commands, which suggests a busy disk or CPU"
          : ""),
  );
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

function keyItems(k) {
  detailLists.keys.busy = !k.done;
  setText(
    $("behind-note"),
    k.error
      ? "the search failed: " + k.error
      : k.done
        ? `of ${formatInteger(k.seen)} keys`
        : `${formatInteger(k.seen)} of ${formatInteger(k.total)} keys seen so far`,
  );
  return k.types.flatMap((t) => [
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
  const word = /^[\w.:@%+/][\w.:@%+/-]*$/.test(name) ? name : "'" + name.replaceAll("'", "'\\''") + "'"; // quoted for a shell
  const commands = status.endsWith("DEAD")
    ? [
        ["systemctl start pingd", ", on " + name],
        ...(kind === "store" ? [[`pingd replace ${word} NEW`, ", if it is permanently lost"]] : []),
      ]
    : (kind === "server" ? ["drain", "ready"] : kind === "store" ? ["transfer", "top"] : ["top"]).map((c) => [
        `pingd ${c} ${word}`,
        "",
      ]);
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
      ...((state.cluster.hosts || []).some((h) => h.name === name && h.alive)
        ? [
            button(
              "show charts",
              "",
              () => {
                $("card").close();
                showNode(name);
              },
              "act",
            ),
          ]
        : []),
      button("close", "", () => $("card").close(), "act"),
    ),
  );
  $("card").showModal();
  showLog(name, log, others);
}

// showLog shows the last output of a process in the dialog, and refreshes it while the dialog is open.
async function showLog(of, log, others, home = of) {
  log.dataset.of = of;
  const r = await fetch("api/v1/log?" + new URLSearchParams({ of })).catch(() => null),
    l = r && r.ok && (await r.json());
  if (!log.isConnected || log.dataset.of !== of) return;
  const end = log.scrollTop + log.clientHeight >= log.scrollHeight - 4;
  setText(log, l ? l.lines.join("\n") || "nothing yet" : r ? (await r.text()).split("\n")[0] : "no response");
  if (end) log.scrollTop = log.scrollHeight;
  const names = ((l && l.programs) || []).concat(home).filter((p, i, all) => p !== of && all.indexOf(p) === i);
  if (others.dataset.key !== names.join("|")) {
    others.dataset.key = names.join("|");
    others.replaceChildren(...names.map((p) => button(p, "Show its latest output", () => showLog(p, log, others, home), "act")));
  }
  const again = () => {
    if ($("card").open && log.isConnected && log.dataset.of === of) {
      if (document.hidden) setTimeout(again, 2000);
      else showLog(of, log, others, home);
    }
  };
  if (l) setTimeout(again, 2000);
}
