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

// Spec is a parsed --route; see ParseSpec.
type Spec struct {
	// Pattern is the host and path that the route matches.
	Pattern Pattern
	// Prefix is the prefix of the registry keys of the service's servers, with a slash
	// at its end; empty if Servers lists them.
	Prefix string
	// Servers are the service's servers if they do not register.
	Servers []upstream.Backend
	// Name is the name of the service: the prefix, or host and path.
	Name string
	// Balance, Cookie and Rules are those of Service.
	Balance Balance
	Cookie  string
	Rules   *exchange.Rules
	// ServerNames are the names in TLS for which a TCP listener has the servers (nil: for all).
	ServerNames []string
	// Direct is the address of a TCP listener with direct return (invalid: connections are proxied).
	Direct netip.AddrPort
	// If and Guard restrict the route (nil: they do not).
	If    *Conditions
	Guard *Guard
	// Errors are the pages for failures, as those of a Service.
	Errors string
	// Files are those of a Service.
	Files *fileserver.Config
}

// Default reports whether the servers are those for requests without a route.
func (s *Spec) Default() bool { return s.Prefix == "" && s.Servers == nil }

// ParseSpec reads "host/path=TARGET [balance=HOW] [sticky=COOKIE] [RULE ...]": TARGET is a
// prefix of registry keys, or servers "host:port,host:port" followed by server options.
// "host/path RULE ..." has the servers for requests without a route. Errors contain a valid example.
func ParseSpec(text string) (s Spec, err error) {
	words := split(text)
	target, err := s.head(words)
	if err != nil {
		return Spec{}, err
	}
	var o options
	for _, w := range words[1:] {
		if err := o.apply(&s, w); err != nil {
			return Spec{}, &OptionError{w, err}
		}
	}
	if err := o.finish(&s); err != nil {
		return Spec{}, err
	}
	rest := strings.Join(o.server, " ")
	switch {
	case s.Pattern == Every && s.restricted():
		return Spec{}, errEvery
	case target == "default" && rest == "" && s.Balance == (Balance{}) && s.Cookie == "":
		return s, nil
	case target == "":
		return s, s.checkDefault(rest)
	case s.Rules != nil && s.Rules.Own != nil:
		return s, fmt.Errorf("redirect and answer need no target: %s %s", s.Pattern, strings.Join(words[1:], " "))
	}
	return s, s.parseTarget(target, rest)
}

// head reads the first word, "PATTERN=TARGET", or "PATTERN" if options follow.
func (s *Spec) head(words []string) (target string, err error) {
	if len(words) == 0 {
		return "", fmt.Errorf("is empty; shop.example.org/=/app/shop/ is a route")
	}
	pattern, target, ok := strings.Cut(words[0], "=")
	bare := !ok && len(words) > 1 && (strings.Contains(pattern, "/") || pattern == "*")
	if !bare && target == "" {
		if !strings.Contains(pattern, "/") {
			pattern += "/"
		}
		return "", fmt.Errorf("%q has no target; %s=/app/shop/ names keys of the registry, %[2]s=10.0.0.5:8000 a server", words[0], pattern)
	}
	if words[0] == "*" {
		s.Pattern = Every
		return "", nil
	}
	s.Pattern, err = ParsePattern(pattern)
	return target, err
}

// restricted reports whether the route has what one for all requests must not have.
func (s *Spec) restricted() bool {
	r := s.Rules
	return r == nil || r.Own != nil || r.Cut+len(r.Path)+len(r.Rewrite) > 0 || s.Guard != nil || s.Files != nil || s.Errors != ""
}

// split returns the words of a route. One that begins with a quote ends at a quote, and may have spaces.
func split(text string) (words []string) {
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

var errEvery = errors.New("* adds headers, max-body and time limits to all routes: * response-header=X-Frame-Options:DENY, also with conditions such as if-path=*.css; / is for everything without another route")

// checkDefault checks a route without a target, which changes nothing about the servers.
func (s *Spec) checkDefault(rest string) error {
	switch {
	case rest != "":
		return fmt.Errorf("%q is not a rule for messages, and there is no target; %s=10.0.0.5:8000 is a server", rest, s.Pattern)
	case s.Rules == nil && s.Guard == nil && s.Errors == "" && s.Files == nil, s.Balance != Balance{}, s.Cookie != "":
		return fmt.Errorf("balance and sticky need a target: %s=10.0.0.5:8000,10.0.0.6:8000", s.Pattern)
	}
	return nil
}

// parseTarget reads the target. rest holds the options of its servers; one of them may have more behind
// its address: 10.0.0.5:8000;weight=3;backup.
func (s *Spec) parseTarget(target, rest string) error {
	if strings.HasPrefix(target, "/") {
		if err := upstream.CheckSocket(append([]string{target}, strings.Fields(rest)...)); err != nil {
			return err
		}
		if rest != "" {
			return fmt.Errorf("%q: servers that register under %s bring their own options; a route takes balance, sticky and rules for messages", rest, target)
		}
		s.Prefix = strings.TrimRight(target, "/") + "/"
		s.Name = strings.Trim(target, "/")
		if s.Name == "" {
			return fmt.Errorf("%q would use every key of the store as a server", target)
		}
		return nil
	}
	for addr := range strings.SplitSeq(target, ",") {
		addr, own, _ := strings.Cut(addr, ";")
		b, err := upstream.Parse("", addr+" "+s.scriptsIn(rest+" "+strings.ReplaceAll(own, ";", " ")))
		if err != nil {
			return err
		}
		s.Servers = append(s.Servers, b)
	}
	s.linkScripts()
	return nil
}

// Same reports whether two specs of the same name define the same service.
func (s *Spec) Same(o *Spec) bool {
	return s.Prefix == o.Prefix && s.Balance == o.Balance && s.Cookie == o.Cookie
}
