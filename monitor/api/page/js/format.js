// Formatting of numbers and times, and helpers for elements.

const $ = (id) => document.getElementById(id);
const isNum = (v) => typeof v === "number" && !Number.isNaN(v);

// sanitize replaces the characters that would reverse the direction of the text after a name.
const sanitize = (s) => String(s).replace(/[\u202a-\u202e\u2066-\u2069]/g, "·");

// el creates an element. Strings become text, never markup.
function el(tag, cls, ...children) {
  const e = document.createElement(tag);
  if (cls) e.className = cls;
  e.append(...children.map((child) => (child instanceof Node ? child : sanitize(child))));
  return e;
}

// button creates a button. The title and the CSS class may be empty.
function button(text, title, onClick, cls) {
  const b = el("button", cls || "", text);
  b.type = "button";
  if (title) b.title = title;
  b.addEventListener("click", onClick);
  return b;
}

// setText changes an element's text only if it differs, so that the user's selection is preserved.
const setText = (e, s) => {
  s = sanitize(s);
  if (e.textContent !== s) e.textContent = s;
};

// byName sorts n2 before n10.
const byName = new Intl.Collator("en", { numeric: true }).compare;

// threeDigits formats v with about three significant digits.
function threeDigits(v) {
  const size = Math.abs(v);
  if (size >= 100 || size === 0) return v.toFixed(0);
  if (size >= 10) return v.toFixed(1).replace(/\.0$/, "");
  return v.toFixed(size >= 1 ? 1 : 2);
}

// scaleUnit divides v by base until it is small, and returns the number and the matching unit.
function scaleUnit(v, base, units) {
  let i = 0;
  while (Math.abs(v) >= base * 0.9995 && i < units.length - 1) {
    v /= base;
    i++;
  }
  return [threeDigits(v), units[i]];
}

// scaleWithPrefix is like scaleUnit, but attaches the prefix to the number, as in ["1.2k", "/s"].
const scaleWithPrefix = (v, base, prefixes, unit) => {
  const [number, prefix] = scaleUnit(v, base, prefixes);
  return [number + prefix, unit];
};

// units maps each kind of value to a function that returns the formatted number and its unit. A flow is in bytes
// per second.
const units = {
  pct: (v) => [threeDigits(v), "%"],
  rate: (v) => scaleWithPrefix(v, 1000, ["", "k", "M", "G"], "/s"),
  count: (v) => (Number.isInteger(v) && v < 1000 ? [String(v), ""] : scaleWithPrefix(v, 1000, ["", "k", "M", "G"], "")),
  bytes: (v) => scaleUnit(v, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]),
  flow: (v) => {
    const [n, u] = scaleUnit(v, 1024, ["B", "KiB", "MiB", "GiB"]);
    return [n, u + "/s"];
  },
  ms: (v) => (v >= 1000 ? [threeDigits(v / 1000), "s"] : [threeDigits(v), "ms"]),
  deg: (v) => [threeDigits(v), "°C"],
};

// fmt formats v with its unit. A gap is shown as a dash.
function fmt(v, unit) {
  if (!isNum(v)) return "–";
  const [n, u] = units[unit](v);
  return u ? n + (u[0] === "/" ? u : "\u202f" + u) : n;
}

const formatInteger = (v) => (isNum(v) ? String(Math.round(v)).replace(/\B(?=(\d{3})+$)/g, "\u202f") : "–");

const parsedTimes = new Map();
// unix converts an RFC 3339 time to unix seconds, and Go's zero time to 0. Results are cached, because the same
// times recur.
function unix(iso) {
  if (!iso || typeof iso === "number") return iso || 0;
  let t = parsedTimes.get(iso);
  if (t === undefined) {
    if (parsedTimes.size > 5000) parsedTimes.clear();
    t = iso.startsWith("0001") ? 0 : Date.parse(iso) / 1000;
    parsedTimes.set(iso, t);
  }
  return t;
}
const formatClock = (t, sec = true) =>
  new Date(t * 1000).toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit", second: sec ? "2-digit" : undefined });
const formatDate = (t) => new Date(t * 1000).toLocaleDateString("en-GB", { day: "numeric", month: "short" });

// formatTime formats a unix time. It includes the date unless the time is within 18 hours.
const formatTime = (t, sec = true) =>
  Math.abs(Date.now() / 1000 - t) < 18 * 3600 ? formatClock(t, sec) : formatDate(t) + " " + formatClock(t, false);

// formatDuration formats a duration in its two largest units.
function formatDuration(s) {
  s = Math.max(0, Math.round(s));
  if (s < 60) return s + "\u202fs";
  if (s < 3600) return Math.floor(s / 60) + "\u202fm" + (s < 600 && s % 60 ? "\u00a0" + (s % 60) + "\u202fs" : "");
  if (s < 86400) return Math.floor(s / 3600) + "\u202fh\u00a0" + (Math.floor(s / 60) % 60) + "\u202fm";
  return Math.floor(s / 86400) + "\u202fd\u00a0" + (Math.floor(s / 3600) % 24) + "\u202fh";
}

const nowSeconds = () => Date.now() / 1000;
const formatAgo = (iso) => (unix(iso) ? formatDuration(nowSeconds() - unix(iso)) + " ago" : "never");
