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

// This file parses the key=value options of a route into a Spec. Several options end up in
// exchange.Rules, in these fields:
//
//	Cut, Path   remove Cut bytes from the front of the request's path, and put Path there
//	Own         a response that the proxy sends itself, instead of asking a backend
//	Redirect    Own is a redirect to Location, followed by the rest of the request's path
//	Exact       the redirect goes to Location alone

// optionParser collects the options of a route that can be interpreted only after all of them have
// been read.
type optionParser struct {
	rate, burst    string            // rate-limit= and burst=, as ratelimit.ParseRate expects them
	files          fileserver.Config // files=, root=, fallback= and listing=
	conditions     []string          // the conditions as written, for the service name
	backendOptions []string          // options that the router does not know
}

// apply parses one option, and stores it either in s or in o for finish.
func (o *optionParser) apply(s *Spec, word string) (err error) {
	key, v, _ := strings.Cut(word, "=")
	switch key {
	case "balance":
		s.Balance, err = ParseBalance(v)
	case "sticky":
		s.Cookie, err = v, sticky.CheckName(v)
	case "errors":
		s.Errors, err = url.PathUnescape(v)
		if err != nil || v == "" {
			err = fmt.Errorf("%q is not a file or directory name; use a directory with pages such as 503.html: errors=/etc/pingd/errors", v)
		}
	case "files", "root":
		o.files.Dir, err = url.PathUnescape(v)
		if err != nil || v == "" {
			err = fmt.Errorf("%q is not a directory, such as files=/srv/www", v)
		}
		o.files.FullPath = key == "root"
	case "fallback":
		o.files.Fallback, err = url.PathUnescape(v)
		if err != nil || !strings.HasPrefix(v, "/") {
			err = fmt.Errorf("%q is not the path of a file, such as /index.html", v)
		}
	case "listing":
		o.files.Listing = v == "on"
		if v != "on" && v != "off" {
			err = fmt.Errorf("%q must be on or off", v)
		}
	case "rate-limit":
		o.rate = v
	case "burst":
		o.burst = " " + word
	default:
		if known, err := s.setCondition(key, v); known {
			o.conditions = append(o.conditions, word)
			return err
		}
		if known, err := s.setGuardOption(key, v); known {
			return err
		}
		if known, err := s.setRule(key, v); known {
			return err
		}
		o.backendOptions = append(o.backendOptions, word)
	}
	return err
}

// finish validates the combination of options, stores the collected options in s, and sets s.Name.
func (o *optionParser) finish(s *Spec) (err error) {
	switch {
	case o.files.Dir != "":
		s.Files = &o.files
	case s.Guard != nil && s.Guard.Server == "" && s.Guard.Copy+s.Guard.Login != "":
		return errors.New("auth-copy and auth-login need an auth server: auth=http://10.0.0.5:9091/api/authz/forward-auth")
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
	if err := o.checkRewrites(s); err != nil {
		return err
	}
	s.Name = s.Pattern.String()
	if s.If != nil { // routes with the same pattern and other conditions are separate services
		s.Name += "[" + strings.Join(o.conditions, ";") + "]"
	}
	return nil
}

// checkRewrites rejects options that conflict with rewrite=. In a route that redirects, it also
// turns the rewrite patterns into a condition, so that only matching paths are redirected.
func (o *optionParser) checkRewrites(s *Spec) error {
	r := s.Rules
	switch {
	case r == nil || r.Rewrite == nil:
	case r.Exact || (r.Own != nil && !r.Redirect): // location= or answer=
		return errors.New("rewrite cannot be combined with location= or answer=; to redirect to the rewritten path, use redirect=https://HOST or redirect=301:/")
	case r.Redirect:
		if s.If == nil {
			s.If = new(Conditions)
		}
		for i := range r.Rewrite {
			s.If.rewriteRegexps = append(s.If.rewriteRegexps, r.Rewrite[i].Regexp())
			o.conditions = append(o.conditions, "rewrite="+r.Rewrite[i].Regexp().String())
		}
	case r.Cut+len(r.Path) > 0: // path=
		return errors.New("rewrite cannot be combined with path=, because it replaces the entire path")
	case s.Files != nil && !s.Files.FullPath && s.Pattern.Path != "": // files= below a path prefix
		return fmt.Errorf("rewrite replaces the entire path, so use root=DIRECTORY instead of files=%s", s.Files.Dir)
	}
	return nil
}

// setCondition applies an if-* option. known is false for any other option.
func (s *Spec) setCondition(key, v string) (known bool, err error) {
	c := s.If
	if c == nil {
		c = new(Conditions)
	}
	known, err = c.setOption(key, v)
	if known {
		s.If = c
	}
	return known, err
}

// setGuardOption applies an authentication option. known is false for any other option.
func (s *Spec) setGuardOption(key, v string) (known bool, err error) {
	var g Guard
	if s.Guard != nil {
		g = *s.Guard
	}
	known, err = g.setOption(key, v)
	if known {
		s.Guard = &g
	}
	return known, err
}

// setRule applies an option that belongs to exchange.Rules. known is false for any other option.
func (s *Spec) setRule(key, v string) (known bool, err error) {
	var r exchange.Rules
	if s.Rules != nil {
		r = *s.Rules
	}
	switch key {
	case "path":
		p, err := ParsePattern(v)
		if err != nil || p.Host != "" {
			return true, fmt.Errorf("%q is not a path; use path=/ to strip the prefix %s, or path=/v2 to replace it", v, s.Pattern.Path+"/")
		}
		r.Cut, r.Path = len(s.Pattern.Path), p.Path
		if r.Cut == 0 && r.Path == "" {
			return true, errors.New("the route has no path prefix to strip")
		}
	case "rewrite":
		rewrite, err := exchange.ParseRewrite(v)
		if err != nil {
			return true, err
		}
		r.Rewrite = append(slices.Clip(r.Rewrite), rewrite)
	case "redirect":
		if r.Own, r.Location, err = parseRedirect(v); err != nil {
			return true, err
		}
		r.Redirect = true
		r.Location = strings.TrimSuffix(r.Location, "/")
		r.Cut = len(s.Pattern.Path)
	case "location":
		if r.Own, r.Location, err = parseRedirect(v); err != nil {
			return true, err
		}
		r.Redirect, r.Exact = true, true
	case "answer":
		r.Own, r.Text, err = parseAnswer(v)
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
		r.MaxBody, err = parseSize(v)
	case "timeout-response":
		r.ResponseTimeout, err = parseTimeout(v)
	case "timeout-silence":
		r.SilenceTimeout, err = parseTimeout(v)
	default:
		return false, nil
	}
	s.Rules = &r
	return true, err
}

// redirectResponses holds the response for each redirect status.
var redirectResponses = func() map[int]*http1.Error {
	all := map[int]*http1.Error{}
	for _, status := range []int{301, 302, 303, 307, 308} {
		all[status] = &http1.Error{Status: status, Reason: "redirecting to another URL"}
	}
	return all
}()

// parseRedirect parses "[STATUS:]URL". The default status is 308.
func parseRedirect(v string) (response *http1.Error, to string, err error) {
	status := http.StatusPermanentRedirect
	if code, to, ok := strings.Cut(v, ":"); ok && len(code) == 3 {
		status, err = strconv.Atoi(code)
		if err != nil || redirectResponses[status] == nil {
			return nil, "", fmt.Errorf("%q is not a redirect status; use 301, 302, 303, 307 or 308", code)
		}
		v = to
	}
	pathOrURL := strings.HasPrefix(v, "/") || strings.Contains(v, "://")
	if !http1.IsURI(v) || !pathOrURL {
		return nil, "", fmt.Errorf("%q is not a URL or a path, such as https://www.example.org or /new", v)
	}
	return redirectResponses[status], v, nil
}

// parseAnswer parses "STATUS[:TEXT]", the fixed response of answer=.
func parseAnswer(v string) (response *http1.Error, text string, err error) {
	code, text, _ := strings.Cut(v, ":")
	status, err := strconv.Atoi(code)
	text, err2 := url.PathUnescape(text)
	knownStatus := status >= 200 && status <= 599 && http.StatusText(status) != ""
	unsupported := status == http.StatusResetContent || status == http.StatusNotModified || (status == http.StatusNoContent && text != "")
	if err != nil || err2 != nil || !knownStatus || unsupported {
		return nil, "", fmt.Errorf("%q is not a status code with optional text, such as 403, 204 or 503:Back%%20at%%20noon", v)
	}
	if text == "" {
		text = http.StatusText(status)
	}
	return &http1.Error{Status: status, Reason: "answered by the route"}, text + "\n", nil
}

// parseTimeout parses a duration. Zero means no timeout.
func parseTimeout(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	switch {
	case err != nil || d < 0:
		return 0, fmt.Errorf("%q is not a duration, such as 90s or 5m; use 0s for no timeout", text)
	case d == 0:
		return exchange.Forever, nil
	}
	return d, nil
}

// sizeUnits are the suffixes of sizes. Each is 1024 times the previous one.
const sizeUnits = "kmgt"

// parseSize parses a positive number of bytes with an optional unit, such as 10m or 10MiB.
func parseSize(text string) (int64, error) {
	digits := strings.TrimRight(strings.ToLower(text), "ib")
	shift := 0
	if n := len(digits); n > 0 {
		if i := strings.IndexByte(sizeUnits, digits[n-1]); i >= 0 {
			digits, shift = digits[:n-1], 10*(i+1)
		}
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n <= 0 || n > math.MaxInt64>>shift {
		return 0, fmt.Errorf("%q is not a size, such as 500k, 10m or 2g", text)
	}
	return n << shift, nil
}
