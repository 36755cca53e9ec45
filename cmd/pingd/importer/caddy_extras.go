package importer

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
)

// extra is what some requests of a site get besides their answer: headers, a limit, a question for a password.
type extra struct {
	directive
	requests
	options []string
	guard   bool // it comes behind redirects
}

// closed is the answer to requests that Caddy would check in a way that pingd does not have.
const closed = "answer=403"

// same reports whether both are of one line.
func (e extra) same(other extra) bool { return e.place == other.place && e.arg(0) == other.arg(0) }

// deferred reports whether Caddy changes headers when the response is written, after those changed before.
func (e extra) deferred() bool {
	return slices.ContainsFunc(append(slices.Clip(e.block), e.directive), func(d directive) bool {
		return d.is("defer") || slices.ContainsFunc(d.words, func(w string) bool { return w != "" && strings.ContainsRune("->?", rune(w[0])) })
	})
}

// laterExtra compares extras by when they take effect. The last one counts: Caddy begins with the narrowest, but
// ends with it if it defers them.
func laterExtra(a, b extra) int {
	if a.deferred() != b.deferred() {
		if a.deferred() {
			return 1
		}
		return -1
	}
	wider := len(joined(b.some[0].options)) - len(joined(a.some[0].options))
	if a.deferred() {
		return -wider
	}
	return wider
}

// withExtras returns the rules for an answer: those for requests with an extra stand before that for all.
func (c *caddy) withExtras(rules []caddyRule, extras []extra) []caddyRule {
	for _, e := range extras {
		var before, after []caddyRule
		for _, r := range rules {
			options := e.options
			if !c.takesPath(r, e) {
				options = nil
			}
			whole := false
			for _, m := range e.but {
				common, why := inside([]match{r.match}, []match{m})
				if why != "" {
					c.miss(e.place, e.text(), why)
				}
				for _, both := range common {
					without := r
					without.match = both
					before = append(before, without)
				}
			}
			for _, m := range e.some {
				common, why := inside([]match{r.match}, []match{m})
				if why != "" {
					c.miss(e.place, e.text(), why)
				}
				for _, both := range common {
					with := r
					with.match, with.extras = both, withOptions(r.extras, options)
					if slices.Equal(e.options, []string{closed}) {
						with.rest, with.extras = " "+closed, slices.DeleteFunc(slices.Clone(r.extras), isNewPath)
					}
					whole = whole || both.host == r.host && slices.Equal(sorted(both.options), sorted(r.options))
					before = append(before, with)
				}
			}
			if !whole {
				after = append(after, r)
			}
		}
		if len(before)+len(after) > maxMatches {
			c.miss(e.place, e.text(), tooMany)
			continue
		}
		rules = append(before, after...)
	}
	return rules
}

// isNewPath reports whether an option replaces paths.
func isNewPath(option string) bool { return strings.HasPrefix(option, "rewrite=") }

// takesPath reports whether an extra can be on the route of a rule: one that replaces paths cannot be on an answer, nor
// beside another one.
func (c *caddy) takesPath(r caddyRule, e extra) bool {
	if !slices.ContainsFunc(e.options, isNewPath) {
		return true
	}
	if r.dir+r.before == "" {
		return !strings.HasPrefix(r.rest, " ") || strings.HasPrefix(r.rest, " files=")
	}
	expr := strings.TrimPrefix(e.options[0], "rewrite=")
	if own := beginningOf(expr); own == "" || strings.HasPrefix(own, r.dir) || strings.HasPrefix(r.dir, own) {
		c.miss(e.place, e.text(), "a route replaces its own path, "+r.dir+", or those that an expression matches")
	}
	return false
}

// except puts what follows a rule for all but some requests in front of it, for these: routes have no negations.
func (c *caddy) except(rules []caddyRule) []caddyRule {
	for i, r := range rules {
		if r.but == nil {
			continue
		}
		behind := c.except(rules[i+1:])
		last := slices.IndexFunc(behind, func(r caddyRule) bool { return r.host == "" && r.options == nil })
		if last < 0 { // nothing is for all that are left
			behind, last = append(slices.Clip(behind), caddyRule{rest: " answer=404"}), len(behind)
		}
		before, why := amongExceptions(r.but, behind[:last+1], func(r *caddyRule) *match { return &r.match }, inside)
		if why != "" {
			c.miss(r.place, r.text, why)
			return slices.Concat(rules[:i], behind)
		}
		r.but = nil
		return slices.Concat(rules[:i], before, []caddyRule{r}, behind)
	}
	return rules
}

// extras translates a directive that adds something to answers; ok is false if it does not.
func (c *caddy) extras(d directive, in context) (options []string, guard, ok bool) {
	switch d.arg(0) {
	case "header", "request_header", "request_body":
		return strings.Fields(c.options(d)), false, true
	case "basic_auth", "basicauth":
		return c.users(d), true, true
	case "forward_auth":
		return c.asked(d), true, true
	case "rate_limit":
		return c.rateLimit(d), true, true
	case "handle_errors":
		return c.errorPages(d, in), false, true
	}
	return nil, false, false
}

// users translates basic_auth: pingd has the users in a file.
func (c *caddy) users(d directive) []string {
	var lines []string
	for _, u := range d.block {
		hash := u.arg(1)
		if plain, err := base64.StdEncoding.DecodeString(hash); err == nil { // as before Caddy 2.7
			hash = string(plain)
		}
		if !strings.HasPrefix(hash, "$2") && !isUnset(hash) {
			c.miss(u.place, u.text(), "passwords are hashed with bcrypt: htpasswd -B FILE "+u.arg(0)+"; until then the route answers 403")
			return []string{closed}
		}
		lines = append(lines, u.arg(0)+":"+hash)
	}
	options := []string{"auth=" + c.userFiles.file(c.Result, lines)}
	if realm := d.arg(2); realm != "" {
		options = append(options, "auth-realm="+value(realm))
	}
	return options
}

// userFiles is what stands in each file of users.
type userFiles []string

// file returns the name of a file with these users, which a note says how to write.
func (all *userFiles) file(r *Result, users []string) string {
	var quoted []string
	for _, u := range users {
		quoted = append(quoted, "'"+strings.ReplaceAll(u, "'", `'\''`)+"'")
	}
	text := strings.Join(quoted, " ")
	i := slices.Index(*all, text)
	if i < 0 {
		i = len(*all)
		*all = append(*all, text)
	}
	file := usersFile
	if i > 0 {
		file += strconv.Itoa(i + 1)
	}
	r.note("Write the users to their file: printf '%s\\n' " + text + " > " + file)
	return file
}

// usersFile is the file of users that a note says how to write.
const usersFile = "/etc/pingd/users"

// rateLimit translates that of the module caddy-ratelimit.
func (c *caddy) rateLimit(d directive) []string {
	if len(d.block) == 1 && d.block[0].is("zone") {
		set := map[string]string{}
		for _, o := range d.block[0].block {
			set[o.arg(0)] = o.arg(1)
		}
		unit := map[string]string{"1s": "s", "1m": "m", "60s": "m", "1h": "h", "60m": "h"}[set["window"]]
		client := slices.Contains([]string{"{client_ip}", "{remote_host}", "{remote_ip}", "{http.request.remote.host}", "{http.vars.client_ip}"}, set["key"])
		if _, err := strconv.ParseUint(set["events"], 10, 31); err == nil && client && unit != "" && len(set) == 3 {
			return []string{"rate-limit=" + set["events"] + "/" + unit, "burst=" + set["events"]}
		}
	}
	c.miss(d.place, d.text(), "rate-limit=120/m burst=20 of a route limits the requests of each address")
	return nil
}

// errorPages translates handle_errors if it sends pages by status, or texts like those of pingd.
func (c *caddy) errorPages(d directive, in context) []string {
	root, pages, texts := in.root, false, len(d.block) == 1
	for _, o := range d.block {
		to := strings.NewReplacer("{http.error.", "{err.", "{err.status_code}", "STATUS").Replace(o.arg(len(o.words) - 1))
		switch {
		case o.is("root"):
			root = o.arg(len(o.words) - 1)
		case o.is("rewrite") && strings.TrimPrefix(to, "/") == "STATUS.html":
			pages = true
		case o.is("file_server") && o.block == nil && len(o.words) == 1:
		case o.is("respond") && texts && strings.Contains(o.text(), "status_code}"):
			return nil // pingd's own texts have the status, too
		default:
			pages = false
			texts = false
		}
	}
	if !pages || len(d.words) > 1 || strings.Contains(root, "{") || root == "." {
		c.miss(d.place, d.text(), "errors=DIRECTORY of a route, or error-pages = DIRECTORY, has pages such as 503.html and 404.html")
		return nil
	}
	return []string{"errors=" + value(root)}
}

// rewrite translates one that puts something before all paths.
func (c *caddy) rewrite(d directive, whole bool, in *context) bool {
	to, ok := strings.CutSuffix(strings.Replace(d.arg(1), "{path}?{query}", "{uri}", 1), "{uri}")
	if !ok || !whole || strings.ContainsAny(to, "{}?*") || !strings.HasPrefix(to, "/") || in.before != "" {
		return false
	}
	in.before = strings.TrimSuffix(to, "/")
	return true
}

// tryFiles translates one that ends with a file for all requests without one.
func (c *caddy) tryFiles(d directive, in *context) {
	files := d.from(1)
	if len(files) == 0 {
		return
	}
	spare := strings.TrimSuffix(files[len(files)-1], "?{query}")
	usual := []string{"{path}", "{path}/", "{path}/index.html", "{path}/index.php", "{uri}"}
	others := slices.DeleteFunc(slices.Clone(files[:len(files)-1]), func(f string) bool { return slices.Contains(usual, f) })
	switch {
	case len(others) > 0 || d.block != nil || strings.Contains(spare, "{") && !slices.Contains(usual, spare):
		c.miss(d.place, d.text(), "a route with files=DIRECTORY looks for the path, and then for one file: fallback=/index.html")
	case strings.Contains(spare, "{"), spare == "=404":
	case strings.HasPrefix(spare, "="):
		c.miss(d.place, d.text(), "without a file the answer is 404")
	default:
		in.spare = "/" + strings.TrimPrefix(spare, "/")
	}
}

func sorted(options []string) []string { return slices.Sorted(slices.Values(options)) }

// withOptions adds options. One that sets a header takes the place of an earlier one for the same.
func withOptions(options, more []string) []string {
	all := slices.Clone(options)
	for _, o := range more {
		if sets, _, ok := strings.Cut(o, ":"); ok && strings.Contains(sets, "-header=") && !strings.Contains(sets, "=+") {
			all = slices.DeleteFunc(all, func(old string) bool {
				name, _, _ := strings.Cut(old, ":")
				return strings.EqualFold(name, sets)
			})
		}
		if !slices.Contains(all, o) {
			all = append(all, o)
		}
	}
	return all
}

// commonPaths returns patterns for the paths that two lists of patterns have in common; ok is false if none say it.
func commonPaths(a, b string) (all []string, ok bool) {
	if strings.HasPrefix(b, expression) {
		a, b = b, a
	}
	if expr, ok := strings.CutPrefix(a, expression); ok {
		return matching(expr, b)
	}
	for p := range strings.SplitSeq(a, ",") {
		for q := range strings.SplitSeq(b, ",") {
			begins, left, open := strings.Cut(p, "*")
			begins2, left2, open2 := strings.Cut(q, "*")
			switch {
			case coversPath(p, q):
				all = append(all, q)
			case coversPath(q, p):
				all = append(all, p)
			case !open || !open2, !strings.HasPrefix(begins, begins2) && !strings.HasPrefix(begins2, begins):
				// no path has both
			case strings.Contains(left+left2, "*"):
				return nil, false
			case !strings.HasSuffix(left, left2) && !strings.HasSuffix(left2, left):
				// nor both of these
			case overlap(longer(begins, begins2), longer(left, left2)):
				return nil, false
			default:
				all = append(all, longer(begins, begins2)+"*"+longer(left, left2))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all), true
}

// matching returns those of a list of patterns whose paths match a regular expression; ok is false if it depends on the path.
func matching(expr, paths string) (all []string, ok bool) {
	if paths == expression+expr {
		return []string{paths}, true
	}
	for p := range strings.SplitSeq(paths, ",") {
		begins, _, open := strings.Cut(p, "*")
		switch own := beginningOf(expr); {
		case strings.HasPrefix(paths, expression):
			return nil, false
		case !open && runs(expr, p):
			all = append(all, p)
		case open && (strings.HasPrefix(begins, own) || strings.HasPrefix(own, begins)):
			return nil, false
		}
	}
	return all, true
}

func longer(a, b string) string {
	if len(a) > len(b) {
		return a
	}
	return b
}

// coversPath reports whether a pattern is for all paths of another one.
func coversPath(pattern, other string) bool {
	parts := strings.Split(pattern, "*")
	last := len(parts) - 1
	if last == 0 {
		return pattern == other
	}
	rest, ok := strings.CutPrefix(other, parts[0])
	for _, part := range parts[1:last] {
		var found bool
		_, rest, found = strings.Cut(rest, part)
		ok = ok && found
	}
	return ok && strings.HasSuffix(rest, parts[last])
}

// overlap reports whether the end of one text is the beginning of another.
func overlap(a, b string) bool {
	for i := 1; i <= min(len(a), len(b)); i++ {
		if strings.HasSuffix(a, b[:i]) {
			return true
		}
	}
	return false
}
