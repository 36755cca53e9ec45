// The alerts panel: each problem with its next step, and the silences.

const SILENCE_DURATIONS = [
  ["1 h", 3600],
  ["24 h", 86400],
];
const MAX_PROBLEMS = 5; // further problems are collapsed into one row

const silenceAlert = (a, seconds) =>
  postAction("POST", "silences", {
    rule: a.rule,
    subject: a.subject || "",
    node: a.cluster ? "" : a.node,
    until: new Date(Date.now() + seconds * 1000).toISOString(),
  });

// syncChildren makes the children of ul correspond to items. Elements whose key is unchanged are kept, so that they
// keep the focus. The function make creates an element, and fill updates it. If the focused element is removed,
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
  let lostFocus = false;
  for (const e of old.values()) {
    lostFocus ||= e.contains(document.activeElement);
    e.remove();
  }
  if (lostFocus) ul.lastElementChild?.querySelector("button,summary")?.focus({ preventScroll: true });
}

// drawAlerts lists the problems and the silences. A row holds one problem or, if it has a title function, a
// collapsed group of problems.
function drawAlerts() {
  const urgent = state.problems.filter((p) => !p.quiet),
    quiet = state.problems.filter((p) => p.quiet);
  $("alerts").hidden = !state.problems.length && !state.silences.length;
  const rows = urgent.slice(0, MAX_PROBLEMS).map((p) => ({ id: p.id, list: [p] }));
  if (urgent.length > MAX_PROBLEMS) rows.push({ id: "+more", list: urgent.slice(MAX_PROBLEMS), title: (n) => `${n} more` });
  if (quiet.length)
    rows.push({
      id: "+notes",
      list: quiet,
      title: (n) => `${n} quiet ${n > 1 ? "alerts" : "alert"} (no notification): ${summarizeQuiet(quiet)}`,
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
function summarizeQuiet(problems) {
  const causes = new Map();
  for (const p of problems) {
    const cause = p.id.split("/")[0];
    causes.set(cause, [...(causes.get(cause) || []), p]);
  }
  return [...causes.values()]
    .map((all) => all[0].title + (hasCluster() && all[0].node ? ` (${all.map((p) => p.node).join(", ")})` : ""))
    .join("; ");
}

// makeProblem creates an empty row. Its property "parts" holds the elements that fillProblem updates.
function makeProblem() {
  const parts = {
    sign: el("b", "s"),
    title: el("span", "grow"),
    since: el("span", "dim"),
    works: el("p", "d"),
    stepText: el("span"),
    list: el("ul", "events"),
  };
  parts.step = el("p", "do", "Do: ", parts.stepText);
  const summary = el("summary", "", parts.sign, parts.title, parts.since);
  const li = el("li", "", el("details", "", summary, parts.list), parts.works, parts.step);
  li.parts = parts;
  return li;
}

// problemStyle returns the CSS class, the symbol and the tooltip for the severity of a problem.
function problemStyle(p) {
  if (p.silenced) return ["off", "◌", "silenced"];
  if (p.quiet) return ["off", "·", "quiet"];
  return p.severity === "crit" ? ["bad", "✕", "critical"] : ["warn", "!", "warning"];
}

// fillProblem updates a row. byKey holds all alerts, by their keys.
function fillProblem(li, row, byKey) {
  const [p] = row.list;
  const parts = li.parts;
  const single = !row.title;
  const needsAction = single && !p.silenced && !p.quiet;
  const [cls, sign, tooltip] = problemStyle(p);
  li.className = cls;
  setText(parts.sign, sign);
  parts.sign.title = tooltip;
  setText(parts.title, single ? p.title : row.title(row.list.length));
  setText(parts.since, single ? (p.node ? p.node + " · " : "") + "for " + formatDuration(nowSeconds() - p.since) : "");
  setText(parts.works, needsAction ? p.works : "");
  parts.works.hidden = !needsAction || !p.works;
  if (parts.stepText.textContent !== sanitize(p.do || ""))
    parts.stepText.replaceChildren(...highlightCommands(p.do || "", p.commands || []));
  parts.step.hidden = !needsAction || !p.do;
  const alerts = row.list
    .flatMap((p) => p.alerts)
    .map((k) => byKey.get(k))
    .filter(Boolean)
    .slice(0, 100);
  syncChildren(
    parts.list,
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
