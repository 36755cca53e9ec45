//go:build e2e

package browser

import (
	"fmt"
	"testing"
)

// lowContrastTexts is JavaScript that lists all visible texts whose contrast with their background
// is below 4.5, the minimum of WCAG 2 level AA. For text in a canvas, it checks the colours that
// the charts use.
const lowContrastTexts = `(() => {
	const MIN_CONTRAST = 4.5;
	const memoize = (f, cache = new Map()) => (x) => cache.has(x) ? cache.get(x) : cache.set(x, f(x)).get(x);

	// rgba converts any CSS colour to [red, green, blue, alpha] by painting it on a canvas.
	const pixel = Object.assign(document.createElement("canvas"), { width: 1, height: 1 }).getContext("2d", { willReadFrequently: true });
	const rgba = memoize((colour) => {
		pixel.clearRect(0, 0, 1, 1);
		pixel.fillStyle = colour;
		pixel.fillRect(0, 0, 1, 1);
		const p = pixel.getImageData(0, 0, 1, 1).data;
		return [p[0], p[1], p[2], p[3] / 255];
	});
	const blend = (top, under) => [0, 1, 2].map((i) => top[i] * top[3] + under[i] * (1 - top[3])).concat(1);

	// These two formulas are defined by WCAG 2.
	const luminance = (colour) => {
		const [r, g, b] = colour.map((v) => v / 255).map((v) => v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
		return 0.2126 * r + 0.7152 * g + 0.0722 * b;
	};
	const contrast = (a, b) => {
		const [lighter, darker] = [luminance(a), luminance(b)].sort((p, q) => q - p);
		return (lighter + 0.05) / (darker + 0.05);
	};

	const isTranslucent = memoize((e) => !!e && (getComputedStyle(e).opacity < 1 || isTranslucent(e.parentElement)));
	// backgrounds returns all colours that may appear behind an element's text.
	const backgrounds = memoize((e) => {
		if (!e) return [rgba("Canvas")];
		const style = getComputedStyle(e);
		const gradientStops = style.backgroundImage.match(/(color|rgba?)\([^()]*\)/g) || [];
		const colours = [style.backgroundColor, ...gradientStops].map(rgba).filter((c) => c[3] > 0);
		const under = backgrounds(e.parentElement);
		return colours.length ? colours.flatMap((c) => under.map((u) => blend(c, u))) : under;
	});

	const problems = new Map();
	const checkContrast = (colour, backgroundColours, what) => {
		const worst = Math.min(...backgroundColours.map((b) => contrast(blend(rgba(colour), b), b)));
		if (worst < MIN_CONTRAST) problems.set(what.replace(/\d+/g, "0"), worst.toFixed(2));
	};
	const selector = (e) => {
		const parent = e.parentElement?.id ? "#" + e.parentElement.id + ">" : "";
		const id = e.id ? "#" + e.id : "";
		const classes = typeof e.className === "string" && e.className ? "." + e.className.trim().replaceAll(" ", ".") : "";
		return parent + e.tagName.toLowerCase() + id + classes;
	};

	// Check only one visible element of each kind.
	const checkedKinds = new Set();
	for (const e of document.querySelectorAll("body, body :not(svg, svg *)")) {
		const kind = selector(e) + e.parentElement.className + e.hidden;
		if (checkedKinds.has(kind) || !e.checkVisibility({ visibilityProperty: true })) continue;
		checkedKinds.add(kind);
		const hasText = [...e.childNodes].some((n) => n.nodeType === Node.TEXT_NODE && n.data.trim());
		if (hasText) checkContrast(getComputedStyle(e).color, backgrounds(e), selector(e));
		for (const pseudo of ["::before", "::after"]) {
			const style = getComputedStyle(e, pseudo);
			if (!/^(none|normal|"")$/.test(style.content)) checkContrast(style.color, backgrounds(e), selector(e) + pseudo);
		}
		if (e.placeholder) checkContrast(getComputedStyle(e, "::placeholder").color, backgrounds(e), selector(e) + "::placeholder");
		if (hasText && isTranslucent(e)) problems.set(selector(e), "opacity");
	}

	const root = getComputedStyle(document.documentElement);
	const panel = [rgba(root.getPropertyValue("--panel"))];
	for (const name of ["text", "dim", "faint", "bad"]) checkContrast(root.getPropertyValue("--" + name), panel, "canvas --" + name);
	return [...problems].map(([what, how]) => how + " " + what).join("\n");
})()`

// skippedHeadings is JavaScript that lists headings that skip a level.
const skippedHeadings = `[...document.querySelectorAll("h1,h2,h3,h4")].filter((h) => h.checkVisibility()).map((h) => [+h.tagName[1], h.textContent])
	.filter(([n], i, all) => n > (all[i - 1]?.[0] || 0) + 1).map(([n, text]) => n + " " + text).join("\n")`

// blankCharts is JavaScript with a function that lists the charts in which nothing is drawn.
const blankCharts = `blankCharts = () => [...document.querySelectorAll("#charts article:not([hidden])")].filter((a) => {
	const c = a.querySelector("canvas");
	return !c.getContext("2d").getImageData(0, 0, c.width, c.height).data.some((v) => v);
}).map((a) => " " + a.querySelector("h3").textContent).join(); `

// hiddenFocus is JavaScript that lists the focusable elements that have no focus outline, or that
// are out of view when they have the focus.
const hiddenFocus = `(() => {
	const bottom = document.querySelector("header").getBoundingClientRect().bottom;
	return [...document.querySelectorAll("a[href],button,input,summary,[tabindex]")].filter((e) => {
		if (!e.checkVisibility({ visibilityProperty: true })) return false;
		e.focus({ focusVisible: true });
		const r = e.getBoundingClientRect();
		return document.activeElement !== e || e.tabIndex < 0 || getComputedStyle(e).outlineStyle === "none" || r.top > innerHeight - 5 || r.bottom < (e.closest("header,.skip") ? 5 : bottom + 5);
	}).map((e) => e.outerHTML.slice(0, 200)).join("\n");
})()`

// checkAccessibility checks that the open page is usable in both themes, with a keyboard, with a
// screen reader, with reduced motion and in print.
func checkAccessibility(t *testing.T, b *Browser) {
	t.Helper()
	b.Call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	openDeadStore, toggleTheme := `document.querySelector("#col-store .bad").click()`, `document.getElementById("theme").click()`
	for _, tc := range [...]struct{ what, js, want string }{
		{"texts with too little contrast, dark", openDeadStore + `, ` + lowContrastTexts, ""},
		{"texts with too little contrast, light", toggleTheme + `, ` + lowContrastTexts, ""},
		{"texts with too little contrast, after the connection is lost", `document.body.classList.add("lost"), ` + lowContrastTexts, ""},
		{"the theme", toggleTheme + `, document.getElementById("card").close(), document.documentElement.dataset.theme`, "dark"},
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
		t.Errorf("%s animations although the user prefers reduced motion", got)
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
