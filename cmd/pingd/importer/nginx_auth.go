package importer

import (
	"net/http"
	"net/url"
	"strings"
)

const whyAuth = "auth=http://HOST:PORT/PATH of a route asks a program; which one is not said here, so the route answers 403"

// asked returns the options for auth_request, with which a program decides about each request; closed is set if the file
// does not say which one.
func (n *nginx) asked(s *virtual, in scope) (options string, closed bool) {
	d := in.last("auth_request")
	if d.words == nil || d.arg(1) == "off" {
		return "", false
	}
	at := n.decider(s, d.arg(1))
	if at == "" {
		n.miss(d.place, d.text(), whyAuth)
		return "", true
	}
	options = " auth=" + at
	told := decisions(in)
	var copies []string
	for _, h := range in.all("proxy_set_header") {
		if from := told[h.arg(2)]; from != "" {
			copies = append(copies, strings.TrimSuffix(from+">"+h.arg(1), ">"+from))
		}
	}
	if copies != nil {
		options += " auth-copy=" + strings.Join(copies, ",")
	}
	for _, e := range in.all("error_page") {
		if to := n.login(e); to != "" {
			options += " auth-login=" + to
		}
	}
	return options, false
}

// decider returns the address that auth_request asks by way of a location.
func (n *nginx) decider(s *virtual, path string) string {
	l, _ := n.leadsTo(s, path)
	pass, err := url.Parse(last(l.block, "proxy_pass").arg(1))
	if err != nil || pass.Host == "" || strings.Contains(pass.String(), "$") {
		return ""
	}
	if up, ok := n.upstreams[pass.Host]; ok {
		server := last(up.block, "server")
		if pass.Host = server.arg(1); pass.Host == "" || strings.HasPrefix(pass.Host, "unix:") {
			return ""
		}
	}
	if pass.Path == "" {
		pass.Path = path
	} else {
		pass.Path += strings.TrimPrefix(path, l.path)
	}
	return pass.String()
}

// decisions returns the headers of a decision that variables stand for.
func decisions(in scope) map[string]string {
	told := map[string]string{}
	for _, block := range in {
		for _, d := range block {
			if name, ok := strings.CutPrefix(d.arg(2), "$upstream_http_"); ok && d.is("auth_request_set") {
				told[d.arg(1)] = http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
			}
		}
	}
	return told
}

// login returns the address to which an error_page sends visitors who must log in; empty if it does not.
func (n *nginx) login(d directive) string {
	to := d.arg(len(d.words) - 1)
	if !d.is("error_page", "401") || len(d.words) > 4 {
		return ""
	}
	for _, s := range n.servers {
		for _, l := range s.block {
			if l.is("location", to) && strings.HasPrefix(to, "@") {
				if to = last(l.block, "return").arg(2); last(l.block, "return").arg(1) != "302" {
					return ""
				}
			}
		}
	}
	if strings.HasPrefix(to, "/oauth2/") && !strings.Contains(to, "?") { // the page of oauth2-proxy, which returns to the address of the request
		to += "?rd=$request_uri"
	}
	if to = locationVariables.Replace(to); strings.ContainsAny(to, "$@") {
		return ""
	}
	return to
}
