package importer

import (
	"cmp"
	"slices"
	"strings"
)

// server is a server of a backend with its options in pingd's notation.
type server struct {
	addr    string
	options []string
}

// serverOptions are options of a server that take the same number.
var serverOptions = map[string]string{"weight": "weight", "maxconn": "maxconn", "rise": "check-rise", "fall": "check-fall"}

// serverTimes are those that take a time.
var serverTimes = map[string]string{
	"inter": "check-interval", "fastinter": "check-fast-interval", "downinter": "check-down-interval", "slowstart": "slowstart",
}

// plainOptions need nothing; true: a value follows.
var plainOptions = map[string]bool{
	"check": false, "no-check": false, "non-stick": false, "enabled": false, "no-ssl": false, "no-backup": false, "check-ssl": false, "check-send-proxy": false,
	"no-tls-tickets": false, "force-tlsv12": false, "force-tlsv13": false, "no-sslv3": false, "allow-0rtt": false, "tcp-ut": true, "no-verifyhost": false,
	"cookie": true, "id": true, "resolvers": true, "resolve-prefer": true, "resolve-net": true, "resolve-opts": true, "init-addr": true,
	"on-marked-up": true, "observe": true, "error-limit": true, "on-error": true, "pool-max-conn": true, "pool-low-conn": true, "pool-purge-delay": true,
	"maxqueue": true, "minconn": true, "max-reuse": true, "alpn": true, "ciphers": true, "ssl-min-ver": true, "ssl-max-ver": true, "check-alpn": true,
	"check-sni": true, "check-proto": true, "log-proto": true,
}

// samePort stands for the port of the listener.
const samePort = ":\x00"

// servers returns the servers of a backend.
func (h *haproxy) servers(s *section) (all []server) {
	check := h.check(s)
	var common []string
	if d, ok := s.find("default-server"); ok {
		common = d.from(1)
	}
	for _, d := range s.own {
		address := d.arg(2)
		rest := 3
		if d.is("server-template") {
			address, rest = d.arg(3), 4
		} else if !d.is("server") {
			continue
		}
		if len(d.words) < rest {
			h.miss(d.place, d.text(), "it has no address")
			continue
		}
		if strings.ContainsAny(address, "$/@") {
			h.miss(d.place, d.text(), "write the address itself, host:port: settings have no variables, and servers no Unix sockets")
			continue
		}
		if !strings.Contains(address, ":") { // the port that the visitor connected to
			if address += samePort; s.http() {
				address = strings.TrimSuffix(address, samePort) + ":" + cmp.Or(h.port, "80")
			}
		}
		v := server{addr: address}
		if words := slices.Concat(d.from(rest), common); !slices.Contains(words, "disabled") {
			h.options(&v, d, words, check)
			all = append(all, v)
		}
	}
	return all
}

// tlsOptions are those of a server about TLS; a value follows.
var tlsOptions = words("verify ca-file crt sni verifyhost")

// tlsOption translates one of them. Without an option the authorities of the system count, and the server's own name.
func tlsOption(name, v string) []string {
	switch {
	case name == "verify" && v == "none":
		return []string{"tls-verify=off"}
	case name == "ca-file" && v != "@system-ca":
		return []string{"tls-ca=" + v}
	case name == "crt":
		return []string{"tls-cert=" + v, "tls-key=" + v}
	case name == "sni" && strings.HasPrefix(v, "str("), name == "verifyhost":
		return []string{"tls-name=" + strings.TrimSuffix(strings.TrimPrefix(v, "str("), ")")}
	}
	return nil
}

// options translates the options of a server.
func (h *haproxy) options(v *server, d directive, words []string, check []string) {
	tls, seen := false, map[string]bool{}
	add := func(option string) {
		if key, _, _ := strings.Cut(option, "="); !seen[key] { // those of the server come before the common ones
			seen[key] = true
			v.options = append(v.options, option)
		}
	}
	for i := 0; i < len(words); i++ {
		w, next := words[i], directive{words: words}.arg(i+1)
		takesValue, plain := plainOptions[w]
		switch {
		case plain:
			if takesValue {
				i++
			}
		case serverOptions[w] != "":
			add(serverOptions[w] + "=" + next)
			i++
		case serverTimes[w] != "":
			if t, ok := duration(next); ok {
				add(serverTimes[w] + "=" + t)
			}
			i++
		case w == "on-marked-down": // shutdown-sessions is its only value
			add("on-down=close")
			i++
		case w == "backup":
			add("backup")
		case w == "port":
			add("check-port=" + next)
			i++
		case w == "send-proxy" || w == "send-proxy-v2" || w == "send-proxy-v2-ssl":
			add("send-proxy=" + map[bool]string{true: "v1", false: "v2"}[w == "send-proxy"])
		case w == "ssl":
			tls = true
		case tlsOptions[w]:
			for _, o := range tlsOption(w, next) {
				add(o)
			}
			i++
		case w == "proto" && next == "h2":
			add("proto=h2")
			i++
		default:
			h.miss(d.place, d.text(), "a server has no option "+w)
			return
		}
	}
	if slices.Contains(words, "check") {
		for _, c := range check {
			if strings.HasPrefix(c, "check-send=") || strings.HasPrefix(c, "check-expect=") {
				v.options = append(v.options, c) // in their order
			} else {
				add(c)
			}
		}
	}
	if tls {
		v.addr = "https://" + v.addr
	}
}

// target returns the servers of a backend as a route has them, and the options that they share.
func (h *haproxy) target(s *section) (target, options string) {
	if prefix := h.registry(s); prefix != "" {
		return h.prefixed(prefix), joined(h.balance(s))
	}
	all := h.servers(s)
	if len(all) == 0 {
		h.miss(s.place, s.text(), noServers)
		return "", ""
	}
	common := all[0].options
	for _, v := range all {
		common = slices.DeleteFunc(slices.Clone(common), func(o string) bool { return !slices.Contains(v.options, o) })
	}
	var addrs []string
	for _, v := range all {
		for _, o := range v.options {
			if !slices.Contains(common, o) {
				v.addr += ";" + o
			}
		}
		addrs = append(addrs, v.addr)
	}
	for _, o := range append(common, h.balance(s)...) {
		options += " " + o
	}
	return strings.Join(addrs, ","), options
}

// balance returns how a backend picks a server, as options of a route.
func (h *haproxy) balance(s *section) (options []string) {
	if d, ok := s.find("balance"); ok {
		how, known := balances[d.arg(1)]
		if name, header := strings.CutPrefix(d.arg(1), "hdr("); header {
			how, known = "hash:header:"+strings.TrimSuffix(name, ")"), true
		}
		if !known {
			h.miss(d.place, d.text(), "balance = hash:path, hash:client, hash:header:NAME or hash:cookie:NAME keep requests together")
		} else if how != "roundrobin" {
			options = append(options, "balance="+how)
		}
	}
	if d, ok := s.find("cookie"); ok && s.http() {
		options = append(options, "sticky="+d.arg(1))
	}
	return options
}
