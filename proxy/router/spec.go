package router

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode"

	"pingd/proxy/exchange"
	"pingd/proxy/fileserver"
	"pingd/proxy/upstream"
)

// Spec is a parsed route or TCP listener; see ParseSpec and ParseTCP.
type Spec struct {
	// Pattern is the host and path that the route matches.
	Pattern Pattern
	// Prefix is the prefix of the keys under which the backends register in the store, with a
	// trailing slash. It is empty if the backends are listed in Servers.
	Prefix string
	// Servers are the backends that the route lists by address.
	Servers []upstream.Backend
	// Name is the name of the service. It is derived from Prefix if that is set, and otherwise from
	// the pattern and conditions.
	Name string
	// Balance, Cookie and Rules correspond to the fields of Service.
	Balance Balance
	Cookie  string
	Rules   *exchange.Rules
	// ServerNames restricts a TCP listener's backends to TLS connections with one of these SNI
	// names. If it is nil, the backends receive all connections.
	ServerNames []string
	// Direct is the address of a TCP listener with direct server return. It is the zero value if
	// connections are proxied.
	Direct netip.AddrPort
	// If and Guard restrict the route. Both may be nil.
	If    *Conditions
	Guard *Guard
	// Errors corresponds to Service.Errors.
	Errors string
	// Files corresponds to Service.Files.
	Files *fileserver.Config
}

// UsesDefaultService reports whether the route has no backends of its own.
func (s *Spec) UsesDefaultService() bool { return s.Prefix == "" && s.Servers == nil }

// ParseSpec parses the value of --route, which has one of two forms:
//
//	host/path=TARGET [OPTION ...]
//	host/path OPTION ...
//
// TARGET is a key prefix in the store such as /app/shop/, a list of backends such as
// host:port,host:port, or "default". The second form uses the default service. Options that the
// router does not know are passed to the listed backends. Error messages include a valid example.
func ParseSpec(text string) (s Spec, err error) {
	words := splitWords(text)
	target, err := s.parseFirstWord(words)
	if err != nil {
		return Spec{}, err
	}
	var o optionParser
	for _, w := range words[1:] {
		if err := o.apply(&s, w); err != nil {
			return Spec{}, &OptionError{Word: w, err: err}
		}
	}
	if err := o.finish(&s); err != nil {
		return Spec{}, err
	}
	backendOptions := strings.Join(o.backendOptions, " ")
	hasServiceOptions := backendOptions != "" || s.Balance != (Balance{}) || s.Cookie != ""
	switch {
	case s.Pattern == GlobalPattern && s.invalidAsGlobal():
		return Spec{}, errGlobalRoute
	case target == "default" && !hasServiceOptions:
		return s, nil
	case target == "":
		return s, s.checkWithoutTarget(backendOptions)
	case s.Rules != nil && s.Rules.Own != nil:
		return s, fmt.Errorf("a route with redirect or answer cannot have a target; write: %s %s", s.Pattern, strings.Join(words[1:], " "))
	}
	return s, s.parseTarget(target, backendOptions)
}

// parseFirstWord parses "PATTERN=TARGET", sets s.Pattern and returns the target. The target may be
// omitted if options follow.
func (s *Spec) parseFirstWord(words []string) (target string, err error) {
	if len(words) == 0 {
		return "", errors.New("is empty; a route looks like shop.example.org/=/app/shop/")
	}
	pattern, target, ok := strings.Cut(words[0], "=")
	optionsOnly := !ok && len(words) > 1 && (strings.Contains(pattern, "/") || pattern == "*")
	if !optionsOnly && target == "" {
		if !strings.Contains(pattern, "/") {
			pattern += "/"
		}
		return "", fmt.Errorf("%q has no target; use %s=/app/shop/ for backends that register in the store, or %[2]s=10.0.0.5:8000 for a fixed backend", words[0], pattern)
	}
	if words[0] == "*" {
		s.Pattern = GlobalPattern
		return "", nil
	}
	s.Pattern, err = ParsePattern(pattern)
	return target, err
}

// invalidAsGlobal reports whether s is unsuitable for the pattern "*", which must have rules, and
// only rules that can be added to any other route.
func (s *Spec) invalidAsGlobal() bool {
	r := s.Rules
	if r == nil {
		return true
	}
	changesPath := r.Cut+len(r.Path)+len(r.Rewrite) > 0 // strips a prefix, adds a prefix, or rewrites
	respondsItself := r.Own != nil                      // with a redirect or a fixed response
	return changesPath || respondsItself || s.Guard != nil || s.Files != nil || s.Errors != ""
}

// splitWords splits a route at white space. A word in double quotes may contain spaces.
func splitWords(text string) (words []string) {
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		end := strings.IndexFunc(text, unicode.IsSpace)
		if quoted, ok := strings.CutPrefix(text, `"`); ok {
			if i := strings.Index(quoted+" ", `" `); i >= 0 {
				words, text = append(words, quoted[:i]), quoted[i+1:]
				continue
			}
		}
		if end < 0 {
			end = len(text)
		}
		words, text = append(words, text[:end]), text[end:]
	}
	return words
}

var errGlobalRoute = errors.New("the route * can only add headers, max-body and timeouts to all routes, as in * response-header=X-Frame-Options:DENY, optionally with conditions such as if-path=*.css; use / for requests that match no other route")

// checkWithoutTarget validates a route that has no target. Such a route shares the default
// service, so it cannot have options for backends or for balancing.
func (s *Spec) checkWithoutTarget(backendOptions string) error {
	hasEffect := s.Rules != nil || s.Guard != nil || s.Errors != "" || s.Files != nil
	switch {
	case backendOptions != "":
		return fmt.Errorf("%q is not a route option, and backend options need a target, such as %s=10.0.0.5:8000", backendOptions, s.Pattern)
	case !hasEffect || s.Balance != (Balance{}) || s.Cookie != "":
		return fmt.Errorf("balance and sticky need a target: %s=10.0.0.5:8000,10.0.0.6:8000", s.Pattern)
	}
	return nil
}

// parseTarget sets s.Prefix or s.Servers. backendOptions apply to all listed backends. A backend
// may have further options after its address, as in 10.0.0.5:8000;weight=3;backup.
//
// If the route also serves files, their directory is the default root of its FastCGI backends,
// and linkFastCGI tells the file server which files are scripts and must not be sent.
func (s *Spec) parseTarget(target, backendOptions string) error {
	if strings.HasPrefix(target, "/") {
		// A path is a key prefix, unless it looks like a Unix socket that lacks "unix:".
		if err := upstream.CheckSocket(append([]string{target}, strings.Fields(backendOptions)...)); err != nil {
			return err
		}
		if backendOptions != "" {
			return fmt.Errorf("%q: backends that register under %s set their own options; the route accepts only route options, such as balance and sticky", backendOptions, target)
		}
		s.Prefix = strings.TrimRight(target, "/") + "/"
		s.Name = strings.Trim(target, "/")
		if s.Name == "" {
			return fmt.Errorf("%q would use every key in the store as a backend", target)
		}
		return nil
	}
	for addr := range strings.SplitSeq(target, ",") {
		addr, ownOptions, _ := strings.Cut(addr, ";")
		b, err := upstream.Parse("", addr+" "+s.withFastCGIRoot(backendOptions+" "+strings.ReplaceAll(ownOptions, ";", " ")))
		if err != nil {
			return err
		}
		s.Servers = append(s.Servers, b)
	}
	s.linkFastCGI()
	return nil
}

// SameService reports whether two specs with the same Name define the same service.
func (s *Spec) SameService(o *Spec) bool {
	return s.Prefix == o.Prefix && s.Balance == o.Balance && s.Cookie == o.Cookie
}
