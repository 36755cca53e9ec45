package router

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/fileserver"
	"pingd/proxy/http1"
	"pingd/proxy/ratelimit"
	"pingd/proxy/sticky"
)

// options are those of a route's words that count only together.
type options struct {
	rate, burst string            // of the Guard
	files       fileserver.Config // a directory and what stands in for files that are missing
	conditions  []string          // words that restrict the route
	server      []string          // words for the servers
}

// apply sets what one word says: in s, or here until all are read.
func (o *options) apply(s *Spec, word string) (err error) {
	key, v, _ := strings.Cut(word, "=")
	switch key {
	case "balance":
		s.Balance, err = ParseBalance(v)
	case "sticky":
		s.Cookie, err = v, sticky.CheckName(v)
	case "errors":
		if s.Errors, err = url.PathUnescape(v); err != nil || v == "" {
			err = fmt.Errorf("%q is neither a page nor a directory of pages; errors=/etc/pingd/errors has 503.html", v)
		}
	case "files", "root":
		if o.files.Dir, err = url.PathUnescape(v); err != nil || v == "" {
			err = fmt.Errorf("%q is not a directory; files=/srv/www names one", v)
		}
		o.files.Whole = key == "root"
	case "fallback":
		if o.files.Fallback, err = url.PathUnescape(v); err != nil || !strings.HasPrefix(v, "/") {
			err = fmt.Errorf("%q is not the path of a file, such as /index.html", v)
		}
	case "listing":
		if o.files.Listing = v == "on"; !o.files.Listing && v != "off" {
			err = fmt.Errorf("%q is neither on nor off", v)
		}
	case "rate-limit":
		o.rate = v
	case "burst":
		o.burst = " " + word
	default:
		var known bool
		if known, err = s.condition(key, v); known {
			o.conditions = append(o.conditions, word)
			return err
		}
		if known, err = s.restriction(key, v); known {
			return err
		}
		if known, err = s.rule(key, v); !known {
			o.server = append(o.server, word)
		}
	}
	return err
}

// finish sets in s what is known only after the last word, and its name.
func (o *options) finish(s *Spec) (err error) {
	switch {
	case o.files.Dir != "":
		s.Files = &o.files
	case s.Guard != nil && s.Guard.Server == "" && s.Guard.Copy+s.Guard.Login != "":
		return errors.New("auth-copy and auth-login need a server that decides: auth=http://10.0.0.5:9091/api/authz/forward-auth")
	case o.files.Fallback != "":
		return fmt.Errorf("fallback=%s needs files=/srv/www", o.files.Fallback)
	case o.files.Listing:
		return errors.New("listing=on needs files=/srv/www")
	}
	if o.rate+o.burst != "" {
		if s.Guard == nil {
			s.Guard = new(Guard)
		}
		if s.Guard.Rate, err = ratelimit.ParseRate(o.rate + o.burst); err != nil {
			return fmt.Errorf("rate-limit: %w", err)
		}
	}
	if err := o.rewrites(s); err != nil {
		return err
	}
	s.Name = s.Pattern.String()
	if s.If != nil { // other routes may have the same pattern, and are other services
		s.Name += "[" + strings.Join(o.conditions, ";") + "]"
	}
	return nil
}

// rewrites checks what stands beside rewrite=. A redirect with it is for the paths that match.
func (o *options) rewrites(s *Spec) error {
	r := s.Rules
	switch {
	case r == nil || r.Rewrite == nil:
	case r.Exact || r.Own != nil && !r.Redirect:
		return errors.New("rewrite goes with redirect=https://HOST or redirect=301:/, behind which the new path follows, not with location= or answer=")
	case r.Redirect:
		if s.If == nil {
			s.If = new(Conditions)
		}
		for i := range r.Rewrite {
			s.If.moved = append(s.If.moved, r.Rewrite[i].Matches())
			o.conditions = append(o.conditions, "rewrite="+r.Rewrite[i].Matches().String())
		}
	case r.Cut+len(r.Path) > 0:
		return errors.New("rewrite gives the whole path, so that path= has no effect beside it")
	case s.Files != nil && !s.Files.Whole && s.Pattern.Path != "":
		return fmt.Errorf("rewrite gives the whole path: root=DIRECTORY in place of files=%s looks for that", s.Files.Dir)
	}
	return nil
}

// condition applies an option that restricts the route.
func (s *Spec) condition(key, v string) (known bool, err error) {
	c := s.If
	if c == nil {
		c = new(Conditions)
	}
	if known, err = c.set(key, v); known {
		s.If = c
	}
	return known, err
}

// restriction applies an option of a Guard.
func (s *Spec) restriction(key, v string) (known bool, err error) {
	var g Guard
	if s.Guard != nil {
		g = *s.Guard
	}
	if known, err = g.set(key, v); known {
		s.Guard = &g
	}
	return known, err
}

// rule applies an option that changes messages.
func (s *Spec) rule(key, v string) (known bool, err error) {
	var r exchange.Rules
	if s.Rules != nil {
		r = *s.Rules
	}
	switch key {
	case "path":
		if p, err := ParsePattern(v); err != nil || p.Host != "" {
			return true, fmt.Errorf("%q is not a path; path=/ takes %s off, path=/v2 replaces it", v, s.Pattern.Path+"/")
		} else if r.Cut, r.Path = len(s.Pattern.Path), p.Path; r.Cut+len(r.Path) == 0 {
			return true, fmt.Errorf("the route has no path to take off")
		}
	case "rewrite":
		one, err := exchange.ParseRewrite(v)
		if err != nil {
			return true, err
		}
		r.Rewrite = append(slices.Clip(r.Rewrite), one)
	case "redirect":
		if r.Own, r.Location, err = redirect(v); err != nil {
			return true, err
		}
		r.Redirect, r.Location, r.Cut = true, strings.TrimSuffix(r.Location, "/"), len(s.Pattern.Path)
	case "location":
		if r.Own, r.Location, err = redirect(v); err != nil {
			return true, err
		}
		r.Redirect, r.Exact = true, true
	case "answer":
		r.Own, r.Text, err = answer(v)
	case "request-header", "response-header":
		e, err := http1.ParseEdit(v)
		if err != nil {
			return true, err
		}
		if key == "request-header" {
			r.Request = append(slices.Clip(r.Request), e)
		} else {
			r.Response = append(slices.Clip(r.Response), e)
		}
	case "max-body":
		r.MaxBody, err = size(v)
	case "timeout-response":
		r.ResponseTimeout, err = limit(v)
	case "timeout-silence":
		r.SilenceTimeout, err = limit(v)
	default:
		return false, nil
	}
	s.Rules = &r
	return true, err
}

// moved are the answers to requests that a route redirects, by status.
var moved = func() map[int]*http1.Error {
	all := map[int]*http1.Error{}
	for _, status := range []int{301, 302, 303, 307, 308} {
		all[status] = &http1.Error{Status: status, Reason: "this is at another address"}
	}
	return all
}()

// redirect parses "[STATUS:]ADDRESS".
func redirect(v string) (own *http1.Error, to string, err error) {
	status := http.StatusPermanentRedirect
	if code, to, ok := strings.Cut(v, ":"); ok && len(code) == 3 {
		if status, err = strconv.Atoi(code); err != nil || moved[status] == nil {
			return nil, "", fmt.Errorf("%q is not the status of a redirect: 301, 302, 303, 307 or 308", code)
		}
		v = to
	}
	if !http1.IsURI(v) || !strings.HasPrefix(v, "/") && !strings.Contains(v, "://") {
		return nil, "", fmt.Errorf("%q is neither a URL nor a path, such as https://www.example.org or /new", v)
	}
	return moved[status], v, nil
}

// answer parses "STATUS[:TEXT]".
func answer(v string) (own *http1.Error, text string, err error) {
	code, text, _ := strings.Cut(v, ":")
	status, err := strconv.Atoi(code)
	text, err2 := url.PathUnescape(text)
	if err != nil || err2 != nil || status < 200 || status > 599 || http.StatusText(status) == "" || status == 205 || status == 304 || status == 204 && text != "" {
		return nil, "", fmt.Errorf("%q is not a status with or without a text: 403, 204, or 503:Back%%20at%%20noon", v)
	}
	if text == "" {
		text = http.StatusText(status)
	}
	return &http1.Error{Status: status, Reason: "answered by the route"}, text + "\n", nil
}

// limit parses a time limit, of which 0 is none.
func limit(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	switch {
	case err != nil || d < 0:
		return 0, fmt.Errorf("%q is not a time, such as 90s or 5m; 0s is no limit", text)
	case d == 0:
		return exchange.Forever, nil
	}
	return d, nil
}

// units are those of sizes, each 1024 times the one before.
const units = "kmgt"

// size parses a number of bytes with or without unit.
func size(text string) (int64, error) {
	digits := strings.TrimRight(strings.ToLower(text), "ib")
	shift := 0
	if n := len(digits); n > 0 {
		if i := strings.IndexByte(units, digits[n-1]); i >= 0 {
			digits, shift = digits[:n-1], 10*(i+1)
		}
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n <= 0 || n > math.MaxInt64>>shift {
		return 0, fmt.Errorf("%q is not a size, such as 500k, 10m or 2g", text)
	}
	return n << shift, nil
}
