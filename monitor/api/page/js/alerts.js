// The alerts panel: each problem with its next step, and the silences.

const SILENCE_DURATIONS = [
  ["1 h", 3600],
  ["24 h", 86400],
];
const MAX_PROBLEMS = 5; // further problems are collapsed into one row

const silenceAlert = (a, s) =>
  postAction("POST", "silences", {
    rule: a.rule,
    subject: a.subject || "",
    node: a.cluster ? "" : a.node,
    until: new Date(Date.now() + s * 1000).toISOString(),
  });

// syncChildren makes the children of ul correspond to items. Elements whose key is unchanged are kept, so that they
// storeTick the focus. The function make creates an element, and fill updates it. If the focused element is removed,
// the focus moves to the last child.
function syncChildren(ul, items, key, make, fill = () => {}) {
  const old = new Map([...ul.children].map((e) => [e.dataset.key, e]));
  items.forEach((it, i) => {
    const k = key(it);
    let e = old.get(k);
    if (e) old.delete(k);
    else {
      e = make(it);
      e.dataset.key = k;
    }
    if (ul.children[i] !== e) ul.insertBefore(e, ul.children[i] || null);
    fill(e, it);
  });
  let lost = false;
  for (const e of old.values()) {
    lost ||= e.contains(document.activeElement);
    e.remove();
  }
  if (lost) ul.lastElementChild?.querySelector("button,summary")?.focus({ preventScroll: true });
}

function drawAlerts() {
  const loud = state.problems.filter((p) => !p.quiet),
    notes = state.problems.filter((p) => p.quiet);
  $("alerts").hidden = !state.problems.length && !state.silences.length;
  const rows = loud.slice(0, MAX_PROBLEMS).map((p) => ({ id: p.id, list: [p] }));
  if (loud.length > MAX_PROBLEMS) rows.push({ id: "+more", list: loud.slice(MAX_PROBLEMS), title: (n) => `${n} more` });
  if (notes.length)
    rows.push({
      id: "+notes",
      list: notes,
      title: (n) => `${n} quiet ${n > 1 ? "alerts" : "alert"} (no notification): ${summarizeQuiet(notes)}`,
    });
  const byKey = new Map(state.alerts.map((a) => [[a.node, a.rule, a.subject || ""].join("/"), a]));
  syncChildren(
    $("alert-list"),
    rows,
    (r) => r.id,
    makeProblem,
    (li, r) => fillProblem(li, r, byKey),
  );
  syncChildren($("silences"), state.silences, (s) => [s.node, s.rule, s.subject, s.until].join("/"), silenceItem);
}

// summarizeQuiet summarizes quiet problems by listing each cause once, with its hosts.
function summarizeQuiet(notes) {
  const causes = new Map();
  for (const p of notes) {
    const c = p.id.split("/")[0];
    causes.set(c, [...(causes.get(c) || []), p]);
  }
  return [...causes.values()]
    .map((all) => all[0].title + (hasCluster() && all[0].node ? ` (${all.map((p) => p.node).join(", ")})` : ""))
    .join("; ");
}

function makeProblem() {
  const li = el("li"),
    p = (li.parts = {
      sign: el("b", "s"),
      title: el("span", "grow"),
      since: el("span", "dim"),
      works: el("p", "d"),
      does: el("span"),
      list: el("ul", "events"),
    });
  li.append(
    el("details", "", el("summary", "", p.sign, p.title, p.since), p.list),
    p.works,
    (p.step = el("p", "do", "Do: ", p.does)),
  );
  return li;
}

function fillProblem(li, row, byKey) {
  const [p] = row.list,
    e = li.parts,
    one = !row.title,
    off = p.silenced || p.quiet,
    crit = p.severity === "crit";
  li.className = off ? "off" : crit ? "bad" : "warn";
  setText(e.sign, p.silenced ? "◌" : p.quiet ? "·" : crit ? "✕" : "!");
  e.sign.title = p.silenced ? "silenced" : p.quiet ? "quiet" : crit ? "critical" : "warning";
  setText(e.title, one ? p.title : row.title(row.list.length));
  setText(e.since, one ? (p.node ? p.node + " · " : "") + "for " + formatDuration(nowSeconds() - p.since) : "");
  setText(e.works, one && !off ? p.works : "");
  e.works.hidden = !one || off || !p.works;
  if (e.does.textContent !== sanitize(p.do || "")) e.does.replaceChildren(...highlightCommands(p.do || "", p.commands || []));
  e.step.hidden = !one || off || !p.do;
  const alerts = row.list
    .flatMap((p) => p.alerts)
    .map((k) => byKey.get(k))
    .filter(Boolean)
    .slice(0, 100);
  syncChildren(
    e.list,
    alerts,
    (a) => [a.node, a.rule, a.subject, a.silenced].join("/"),
    makeAlert,
    (item, a) => {
      setText(item.children[1], a.text);
      setText(item.children[2], (a.cluster ? "" : a.node + " · ") + "for " + formatDuration(nowSeconds() - a.since));
    },
  );
}

// highlightCommands splits a text into nodes and wraps its commands in code elements, so that they are easy to copy.
function highlightCommands(text, commands) {
  const out = [];
  for (const c of commands) {
    const at = text.indexOf(c);
    out.push(sanitize(text.slice(0, at)), el("code", "", c));
    text = text.slice(at + c.length);
  }
  return [...out, sanitize(text)];
}

function makeAlert(a) {
  const li = el(
    "li",
    a.silenced || a.quiet ? "off" : a.severity === "crit" ? "bad" : "warn",
    el("i", "", a.silenced ? "◌" : a.severity === "crit" ? "✕" : "!"),
    el("span", "grow"),
    el("span", "dim"),
  );
  li.title = state.rules.find((r) => r.startsWith(a.rule + ":")) || a.rule;
  if (isAllowed("silence") && !a.silenced)
    li.append(
      el(
        "span",
        "tools",
        "silence ",
        ...SILENCE_DURATIONS.map(([label, s]) =>
          button(label, `Suppress notifications for ${label}`, () => silenceAlert(a, s), "act"),
        ),
      ),
    );
  return li;
}

function silenceItem(s) {
  const what = [s.rule === "*" ? "every alert" : s.rule, s.subject, s.node && "on " + s.node].filter(Boolean).join(" ");
  const li = el(
    "li",
    "off",
    el("b", "s", "◌ SILENCE"),
    el("span", "grow", what + (s.why ? " – " + s.why : "")),
    el("span", "dim", "until " + formatTime(unix(s.until), false)),
  );
  if (isAllowed("silence"))
    li.append(
      el(
        "span",
        "tools",
        button(
          "end",
          "Resume notifications",
          () => postAction("DELETE", "silences?id=" + encodeURIComponent([s.node || "", s.rule, s.subject || ""].join("/"))),
          "act",
        ),
      ),
    );
  return li;
}
