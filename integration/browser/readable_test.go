//go:build e2e

package browser

import (
	"fmt"
	"testing"
)

// faintTexts is JavaScript that lists all visible texts with a contrast below 4.5 against what is
// behind them, which WCAG 2 demands (level AA). Texts in canvases are judged by the colours they use.
const faintTexts = `(() => {
	const g = Object.assign(document.createElement("canvas"), { width: 1, height: 1 }).getContext("2d", { willReadFrequently: true });
	const memo = (f, all = new Map()) => (x) => all.has(x) ? all.get(x) : all.set(x, f(x)).get(x);
	const rgba = memo((c) => { g.clearRect(0, 0, 1, 1); g.fillStyle = c; g.fillRect(0, 0, 1, 1); const p = g.getImageData(0, 0, 1, 1).data; return [p[0], p[1], p[2], p[3] / 255]; });
	const over = (top, under) => [0, 1, 2].map((i) => top[i] * top[3] + under[i] * (1 - top[3])).concat(1);
	const light = (c) => { const [r, g, b] = c.map((v) => (v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4); return 0.2126 * r + 0.7152 * g + 0.0722 * b; };
	const contrast = (a, b) => { const [x, y] = [light(a), light(b)].sort((p, q) => q - p); return (x + 0.05) / (y + 0.05); };
	const seeThrough = memo((e) => !!e && (getComputedStyle(e).opacity < 1 || seeThrough(e.parentElement)));
	const behind = memo((e) => { // all colours that an element may have behind its text
		if (!e) return [rgba("Canvas")];
		const s = getComputedStyle(e), colours = [s.backgroundColor, ...(s.backgroundImage.match(/(color|rgba?)\([^()]*\)/g) || [])].map(rgba).filter((c) => c[3] > 0);
		const under = behind(e.parentElement);
		return colours.length ? colours.flatMap((c) => under.map((u) => over(c, u))) : under;
	});
	const found = new Map();
	const judge = (colour, back, what) => {
		const worst = Math.min(...back.map((b) => contrast(over(rgba(colour), b), b)));
		if (worst < 4.5) found.set(what.replace(/\d+/g, "0"), worst.toFixed(2));
	};
	const place = (e) => (e.parentElement?.id ? "#" + e.parentElement.id + ">" : "") + e.tagName.toLowerCase() + (e.id ? "#" + e.id : "") + (typeof e.className === "string" && e.className ? "." + e.className.trim().replaceAll(" ", ".") : "");
	const alike = new Set();
	for (const e of document.querySelectorAll("body, body :not(svg, svg *)")) {
		const kind = place(e) + e.parentElement.className + e.hidden;
		if (alike.has(kind) || !e.checkVisibility({ visibilityProperty: true })) continue;
		alike.add(kind);
		const says = [...e.childNodes].some((n) => n.nodeType === 3 && n.data.trim()), s = getComputedStyle(e);
		if (says) judge(s.color, behind(e), place(e));
		for (const p of ["::before", "::after"]) if (!/^(none|normal|"")$/.test(getComputedStyle(e, p).content)) judge(getComputedStyle(e, p).color, behind(e), place(e) + p);
		if (e.placeholder) judge(getComputedStyle(e, "::placeholder").color, behind(e), place(e) + "::placeholder");
		if (says && seeThrough(e)) found.set(place(e), "opacity");
	}
	const root = getComputedStyle(document.documentElement), panel = [rgba(root.getPropertyValue("--panel"))];
	for (const v of ["text", "dim", "faint", "bad"]) judge(root.getPropertyValue("--" + v), panel, "canvas --" + v);
	return [...found].map(([what, how]) => how + " " + what).join("\n");
})()`

// skippedHeadings is JavaScript that lists headings that skip a level.
const skippedHeadings = `[...document.querySelectorAll("h1,h2,h3,h4")].filter((h) => h.checkVisibility()).map((h) => [+h.tagName[1], h.textContent])
	.filter(([n], i, all) => n > (all[i - 1]?.[0] || 0) + 1).map(([n, text]) => n + " " + text).join("\n")`

// blankCharts is JavaScript with a function that lists the charts in which nothing is drawn.
const blankCharts = `blankCharts = () => [...document.querySelectorAll("#charts article:not([hidden])")].filter((a) => {
	const c = a.querySelector("canvas");
	return !c.getContext("2d").getImageData(0, 0, c.width, c.height).data.some((v) => v);
}).map((a) => " " + a.querySelector("h3").textContent).join(); `

// hiddenFocus is JavaScript that lists what can have the focus, but does not show it or is out of sight then.
const hiddenFocus = `(() => {
	const bottom = document.querySelector("header").getBoundingClientRect().bottom;
	return [...document.querySelectorAll("a[href],button,input,summary,[tabindex]")].filter((e) => {
		if (!e.checkVisibility({ visibilityProperty: true })) return false;
		e.focus({ focusVisible: true });
		const r = e.getBoundingClientRect();
		return document.activeElement !== e || e.tabIndex < 0 || getComputedStyle(e).outlineStyle === "none" || r.top > innerHeight - 5 || r.bottom < (e.closest("header,.skip") ? 5 : bottom + 5);
	}).map((e) => e.outerHTML.slice(0, 200)).join("\n");
})()`

// readable checks that everybody can use the open page: in both themes, with a keyboard, a screen reader, less
// motion and on paper.
func readable(t *testing.T, b *Browser) {
	t.Helper()
	b.Call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	dead, theme := `document.querySelector("#col-store .bad").click()`, `document.getElementById("theme").click()`
	for _, tc := range [...]struct{ what, js, want string }{
		{"texts with too little contrast, dark", dead + `, ` + faintTexts, ""},
		{"texts with too little contrast, light", theme + `, ` + faintTexts, ""},
		{"texts with too little contrast, without news", `document.body.classList.add("lost"), ` + faintTexts, ""},
		{"the theme", theme + `, document.getElementById("card").close(), document.documentElement.dataset.theme`, "dark"},
		{"headings that skip a level", skippedHeadings, ""},
		{"elements that do not show that they have the focus", hiddenFocus, ""},
		{"the theme and the blank charts on paper", `dispatchEvent(new Event("beforeprint")), document.documentElement.dataset.theme + blankCharts()`, "light"},
		{"the theme after printing", `dispatchEvent(new Event("afterprint")), document.documentElement.dataset.theme`, "dark"},
		{"whether anything moves", `document.getAnimations().length > 0`, "true"},
	} {
		if got := b.Eval(blankCharts + tc.js); got != tc.want {
			t.Errorf("%s: %s, want %q", tc.what, got, tc.want)
		}
	}
	b.Call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]any{{"name": "prefers-reduced-motion", "value": "reduce"}}}, nil)
	if got := b.Eval(`document.getAnimations().length`); got != "0" {
		t.Errorf("%s animations although the user wants less motion", got)
	}
	var tree struct {
		Nodes []struct {
			Ignored    bool
			Role, Name struct{ Value any }
		}
	}
	b.Call("Accessibility.getFullAXTree", nil, &tree)
	for _, n := range tree.Nodes {
		switch role := fmt.Sprint(n.Role.Value); role {
		case "button", "link", "searchbox", "checkbox", "image", "dialog", "region", "navigation":
			if !n.Ignored && n.Name.Value == "" {
				t.Errorf("a %s has no name for a screen reader", role)
			}
		}
	}
}
