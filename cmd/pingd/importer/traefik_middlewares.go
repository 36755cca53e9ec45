package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// passage is what the middlewares of a router make of some of its requests, in their order.
type passage struct {
	traefikRule
	requests
	tls    bool
	strip  []string // beginnings of paths that the server does not see
	allow  []string // networks
	refuse string   // the answer to others
	early  []traefikRule
	done   bool // the requests do not get to the service
}

// whyMiddleware says what there is instead of a middleware.
var whyMiddleware = map[string]string{
	"errors":         "errors=DIRECTORY of a route, or error-pages = DIRECTORY, has pages such as 503.html and 404.html",
	"inflightreq":    "maxconn=100 of a server limits its requests, and rate-limit=100/s those of an address",
	"circuitbreaker": "a server whose checks fail gets no requests: check=/healthz",
	"grpcweb":        "gRPC is forwarded as it is: proto=h2", "passtlsclientcert": "certificates of visitors are not asked for",
	"stripprefixregex": "path=/ of a route takes its path off, and rewrite=^/v\\d+/(.*)$:/$1 what an expression matches",
}

// harmless are names of middlewares in other files that deny no request.
var harmless = regexp.MustCompile(`(?i)^[\w-]*(headers?|compress(ion)?|gzip|redirect|https|cors|buffering|retry|(strip|add)-?prefix|rate-?limit|hsts)(@\w+)?$`)

// pass applies middlewares to p.
func (t *traefik) pass(r *entry, names []string, p *passage, depth int) {
	for _, name := range names {
		if name == onlyCertified {
			p.extras = append(p.extras, closed)
			continue
		}
		m := t.named("http", "middlewares", trimProvider(name))
		if p.done || p.traefikRule.secure {
			return
		}
		if m == nil || len(m.kids) == 0 || depth == maxDepth {
			why := "there is no middleware " + trimProvider(name) + " here"
			if !harmless.MatchString(name) {
				why += ". It may ask for passwords, so that the route answers 403 until you write it: auth=FILE"
				p.extras = append(p.extras, closed)
			}
			t.miss(r.place, r.key+": "+name, why)
			continue
		}
		for _, what := range m.kids {
			if strings.EqualFold(what.key, "chain") {
				t.pass(r, what.list("middlewares"), p, depth+1)
			} else {
				t.apply(what, m.key, p)
			}
		}
	}
}

// apply applies one middleware.
func (t *traefik) apply(m *entry, name string, p *passage) {
	text := name + "." + m.key
	switch strings.ToLower(m.key) {
	case "redirectscheme":
		t.scheme(m, p)
	case "redirectregex":
		t.redirect(m, text, p)
	case "stripprefix":
		p.strip = m.list("prefixes")
	case "addprefix":
		p.before = strings.TrimSuffix(m.text("prefix"), "/") + p.before
	case "replacepath":
		p.extras = append(p.extras, "rewrite=^/(.*)$:"+value(m.text("path")))
	case "replacepathregex":
		t.replace(m, text, p)
	case "headers":
		t.headers(m, text, p)
	case "basicauth":
		p.extras = append(p.extras, t.users(m, text)...)
	case "forwardauth":
		p.extras = append(p.extras, t.asked(m, text)...)
	case "digestauth":
		t.miss(m.place, text, "auth=FILE of a route asks for passwords in the other way (Basic), over TLS; until then the route answers 403")
		p.extras = append(p.extras, closed)
	case "ipallowlist", "ipwhitelist":
		if p.allow != nil {
			t.miss(m.place, text, "a route has one list of networks: if-client=10.0.0.0/8")
		}
		if m.at("ipstrategy", "depth") != nil {
			t.miss(m.place, text+".ipStrategy", "proxy-trusted = NETWORK names the proxies in front: then the visitor's own address counts")
		}
		p.allow, p.refuse = m.list("sourcerange"), cmp.Or(m.text("rejectstatuscode"), "403")
	case "ratelimit":
		p.extras = append(p.extras, t.rate(m, text)...)
	case "compress":
		if m.value != "false" {
			t.set("proxy-compress", cmp.Or(strings.Join(m.list("encodings"), " "), "gzip br zstd"))
			t.note("proxy-compress is for the responses of all routes")
		}
	case "retry":
		if n, err := strconv.Atoi(m.text("attempts")); err == nil && n > 1 {
			t.set("proxy-retries", strconv.Itoa(n-1))
		}
	case "buffering":
		if n, err := strconv.ParseInt(m.text("maxrequestbodybytes"), 10, 64); err == nil && n > 0 {
			p.extras = append(p.extras, "max-body="+strconv.FormatInt(n, 10))
		}
	case "contenttype", "encodedcharacters":
	case "plugin":
		t.miss(m.place, text, "there are no plug-ins. This one may keep visitors out, so that the route answers 403 until you write that: auth=FILE, if-client=10.0.0.0/8")
		p.extras = append(p.extras, closed)
	case "errors":
		t.miss(m.place, text, whyErrors(m))
	default:
		t.miss(m.place, text, cmp.Or(whyMiddleware[strings.ToLower(m.key)], "there is no such setting"))
	}
}

// whyErrors returns what to use in place of errors.
func whyErrors(m *entry) string {
	if strings.HasPrefix(strings.Join(m.list("status"), ""), "401") {
		return "auth-login=/oauth2/sign_in?rd={uri} beside auth=http://HOST:PORT/PATH of a route sends visitors to the login"
	}
	return whyMiddleware["errors"]
}

// users translates basicAuth.
func (t *traefik) users(m *entry, text string) (options []string) {
	if file := m.text("usersfile"); file != "" {
		options = []string{"auth=" + value(file)}
		t.note("The passwords in " + file + " have to be hashed with bcrypt: htpasswd -B " + file + " NAME")
	} else {
		lines, ok := t.userLines(m, text)
		if !ok {
			return []string{closed}
		}
		options = []string{"auth=" + t.userFiles.file(t.Result, lines)}
	}
	if realm := m.text("realm"); realm != "" {
		options = append(options, "auth-realm="+value(realm))
	}
	if m.on("removeheader") {
		options = append(options, "request-header=-Authorization")
	}
	if name := m.text("headerfield"); name != "" {
		options = append(options, "request-header="+name+":{user}")
	}
	return options
}

// userLines returns users with their passwords; ok is false if pingd cannot check these.
func (t *traefik) userLines(m *entry, text string) (lines []string, ok bool) {
	for _, u := range m.list("users") {
		for line := range strings.SplitSeq(t.known(u), ",") {
			user, hash, _ := strings.Cut(line, ":")
			why := "passwords are hashed with bcrypt: htpasswd -B FILE " + user
			if name := t.unknown(u); name != "" {
				why = "the variable " + name + " is not set: " + name + "=... pingd import FILE"
			}
			if !strings.HasPrefix(hash, "$2") {
				t.miss(m.place, text+": "+u, why+"; until then the route answers 403")
				return nil, false
			}
			lines = append(lines, line)
		}
	}
	return lines, true
}

// asked translates forwardAuth.
func (t *traefik) asked(m *entry, text string) []string {
	at := m.text("address")
	if !strings.Contains(at, "://") || strings.ContainsAny(at, "{}<>$") {
		t.miss(m.place, text+": "+at, "auth=http://HOST:PORT/PATH of a route asks a program, so that the route answers 403 until that is there")
		return []string{closed}
	}
	options := []string{"auth=" + value(at)}
	if copies := m.list("authresponseheaders"); copies != nil {
		options = append(options, "auth-copy="+strings.Join(copies, ","))
	}
	for _, o := range m.kids {
		if slices.Contains([]string{"authresponseheadersregex", "forwardbody", "headerfield", "authsigninurl", "tls"}, strings.ToLower(o.key)) && o.value != "false" {
			t.miss(o.place, text+"."+o.key, "the program gets the visitor's headers and X-Forwarded-*; auth-copy= names those of its answer for the server")
		}
	}
	return options
}

// rate translates rateLimit.
func (t *traefik) rate(m *entry, text string) []string {
	average, err := strconv.Atoi(m.text("average"))
	if err != nil || average <= 0 {
		return nil // no limit
	}
	if m.on("sourcecriterion", "requesthost") || m.on("sourcecriterion", "requestheadername") {
		t.miss(m.place, text, "rate-limit=120/m burst=20 of a route limits the requests of each address")
		return nil
	}
	period := time.Second
	if limit, err := time.ParseDuration(m.text("period")); err == nil && limit > 0 {
		period = limit
	} else if n, err := strconv.Atoi(m.text("period")); err == nil && n > 0 {
		period = time.Duration(n) * time.Second
	}
	for _, unit := range []struct {
		of   time.Duration
		name string
	}{{time.Second, "s"}, {time.Minute, "m"}, {time.Hour, "h"}} {
		if n := float64(average) * float64(unit.of) / float64(period); n >= 1 && (n == float64(int(n)) || unit.name == "h") {
			return []string{fmt.Sprintf("rate-limit=%d/%s", int(n), unit.name), "burst=" + cmp.Or(m.text("burst"), "1")}
		}
	}
	t.miss(m.place, text, "the least rate is one request an hour: rate-limit=1/h")
	return nil
}

// replace translates replacePathRegex. The server gets what the whole path becomes.
func (t *traefik) replace(m *entry, text string, p *passage) {
	expr, to := m.text("regex"), m.text("replacement")
	if re, err := regexp.Compile(expr); err == nil && !strings.HasSuffix(expr, "$") && !strings.HasSuffix(expr, "(.*)") && !strings.HasSuffix(expr, "(.+)") {
		expr, to = expr+"(.*)$", to+"${"+strconv.Itoa(re.NumSubexp()+1)+"}"
	}
	made, why := moveOf(directive{words: []string{"rewrite", expr, to, "break"}})
	if why == "" && !strings.HasPrefix(expr, "^") {
		why = "rewrite=^/old/(.*)$:/new/$1 of a route replaces the whole path"
	}
	if why != "" {
		t.miss(m.place, text+": "+expr, why)
		return
	}
	p.extras = append(p.extras, strings.TrimSpace(made.option()))
}
