package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// whatValuesHold says which variables there are.
const whatValuesHold = "values can hold {client}, {host}, {proto}, {port}, {uri}, {server}, {id} and {user}"

// formatVariable is a variable of HAProxy's log formats that pingd does not have.
var formatVariable = regexp.MustCompile(`(^|[^%])(%%)*%([\[{+A-Za-z]|$)|\$\{`)

// forwardedFor translates "option forwardfor header NAME".
func (h *haproxy) forwardedFor(s *section, edits []string) []string {
	d, ok := s.find("option", "forwardfor")
	if i := slices.Index(d.words, "header"); ok && i > 0 && !strings.EqualFold(d.arg(i+1), "X-Forwarded-For") {
		edits = append(edits, "request-header="+d.arg(i+1)+":{client}")
	}
	return edits
}

// forwarded translates "option forwarded", for which RFC 7239 has two notations of an address.
func (h *haproxy) forwarded() {
	h.add("route", "* request-header=Forwarded:proto={proto};for={client} if-client=0.0.0.0/0")
	h.add("route", `* request-header=Forwarded:proto={proto};for="[{client}]" if-client=::/0`)
}

// header translates a change of a header: for all requests, or into a route for those that meet a condition.
func (h *haproxy) header(d directive, c *conditions, how string, args, test, edits []string) []string {
	side, what, _ := strings.Cut(how, "=")
	name := cmp.Or(strings.Join(args[:min(1, len(args))], ""), "?")
	text := known.Replace(strings.Join(args[min(1, len(args)):], " "))
	switch strings.ToLower(strings.TrimSuffix(name, ":")) {
	case "x-forwarded-proto", "x-forwarded-for", "x-forwarded-host":
		if side == "request-header" {
			return edits // the proxy sends them always
		}
	}
	if formatVariable.MatchString(text) {
		h.miss(d.place, d.text(), whatValuesHold)
		return edits
	}
	text = strings.ReplaceAll(text, "%%", "%")
	edit := side + "=" + map[string]string{"del-header": "-", "add-header": "+"}[what] + name
	if what != "del-header" {
		edit += ":" + value(text)
	}
	if len(test) == 0 {
		return append(edits, edit)
	}
	matches, why := c.parse(test)
	switch {
	case why == "" && c.list == nil:
		why = "headers change for all requests to a backend: give these a route of their own, such as /static or / if-path=*.css,*.js"
	case why == "" && len(matches) > 1 && what == "add-header":
		why = "the header would be there twice if both hold: set it"
	}
	if why != "" {
		h.miss(d.place, d.text(), why)
		return edits
	}
	for _, m := range matches {
		options := slices.Clone(m.options)
		if m.host != "" {
			options = append(options, "if-header=Host:"+m.host)
		}
		if len(h.fronts) > 1 && !slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(o, "if-listener=") }) {
			options = append(options, "if-listener="+strings.Join(c.ports(func(listener) bool { return true }), ","))
		}
		if len(options) == 0 {
			edits = append(edits, edit)
		} else {
			h.some = append(h.some, "* "+edit+joined(options))
		}
	}
	return edits
}

// anything matches the regular expressions that match any value.
var anything = regexp.MustCompile(`^\^?(\.\*|\(\.\*\))\$?$`)

// oldPath matches the expressions with which reqrep replaced the path in a request line: the method with the space behind
// it, or also with the slash, then the path up to the end.
var (
	oldPath    = regexp.MustCompile(`^\^\(\[\^ :?\]\*\) (/[^ ]*\(\.\*\))\$?$`)
	oldPathTo  = regexp.MustCompile(`^\\1 (/[^ ]*)$`)
	oldSlash   = regexp.MustCompile(`^\^\(\[\^ :?\]\* /\)([^ ]*\(\.\*\))\$?$`)
	oldSlashTo = regexp.MustCompile(`^\\1([^ ]*)$`)
)

// modernPath returns the expression and the new path that reqrep means, as replace-path has them.
func modernPath(expr, to string) (args []string) {
	from, next := oldPath.FindStringSubmatch(expr), oldPathTo.FindStringSubmatch(to)
	slash := ""
	if from == nil {
		from, next, slash = oldSlash.FindStringSubmatch(expr), oldSlashTo.FindStringSubmatch(to), "/"
	}
	if from == nil || next == nil || strings.Contains(from[1], `\?`) {
		return nil
	}
	path := oldReference.ReplaceAllStringFunc(next[1], func(group string) string { // the first was the method
		return `\` + string(group[1]-1)
	})
	return []string{"^" + slash + from[1], slash + path}
}

// modern returns what changes a header today in place of a line from before HAProxy 2.1; without words if
// the line does more than that.
func modern(d directive) directive {
	side := map[bool]string{true: "http-request", false: "http-response"}[strings.HasPrefix(d.arg(0), "req")]
	what, expr := strings.TrimPrefix(strings.TrimPrefix(d.arg(0)[3:], "i"), "add"), d.arg(1)
	rest := d.from(2)
	if args := modernPath(expr, d.arg(2)); what == "rep" && args != nil && side == "http-request" {
		if d.arg(0) == "reqirep" {
			args[0] = "(?i)" + args[0]
		}
		d.words = slices.Concat([]string{side, "replace-path"}, args, d.from(3))
		return d
	}
	switch name, text, ok := strings.Cut(strings.TrimPrefix(expr, "^"), ":"); {
	case !ok || strings.ContainsAny(name, `()[]*.\ ^`):
	case what == "":
		d.words = append([]string{side, "add-header", name, strings.TrimSpace(text)}, rest...)
		return d
	case what == "del":
		d.words = append([]string{side, "del-header", name}, rest...)
		return d
	case what == "rep" && strings.Trim(text, `.*$\ `) == "":
		if to, v, ok := strings.Cut(d.arg(2), ":"); ok && strings.EqualFold(to, name) && !strings.Contains(v, `\`) {
			d.words = append([]string{side, "set-header", name, strings.TrimSpace(v)}, d.from(3)...)
			return d
		}
	}
	d.words = nil
	return d
}
