// Package conftext holds what the settings loader and the importer both need to know about the text
// of a configuration file: which program it is for, and how to replace the typographic characters
// that come with text copied from a web page.
package conftext

import "regexp"

// Kind identifies the program that a file configures.
type Kind string

// The kinds of files that "pingd import" converts.
const (
	HAProxy  Kind = "HAProxy"
	Nginx    Kind = "nginx"
	Caddy    Kind = "Caddy"
	Traefik  Kind = "Traefik"
	Confd    Kind = "confd"
	Compose  Kind = "Compose"
	Redis    Kind = "Redis"
	Sentinel Kind = "Redis Sentinel"
)

// signatures recognizes each kind by a line that the kinds after it do not have. The first match
// wins.
var signatures = []struct {
	kind    Kind
	pattern *regexp.Regexp
}{
	// first, because a compose file may embed files of the other kinds
	{Compose, regexp.MustCompile(`(?m)^services:[ \t]*(#.*)?\r?$`)},
	{Sentinel, regexp.MustCompile(`(?mi)^[ \t]*sentinel[ \t]+(monitor|announce-ip|resolve-hostnames)[ \t]`)},
	{Nginx, regexp.MustCompile(`(?m)^[ \t]*(server|http|events|upstream[ \t]+\S+|location[ \t]+[^{};]+|stream)[ \t\r\n]*\{([^{]|$)`)},
	{Traefik, regexp.MustCompile(`(?mi)^(entryPoints|certificatesResolvers):|^(http|tcp|udp):[ \t]*(#.*)?\n([ \t]*(#.*)?\n)*[ \t]+(routers|services|middlewares|serversTransports):|^tls:[ \t]*(#.*)?\n([ \t]*(#.*)?\n)*[ \t]+(certificates|options|stores):|` + TraefikTOMLTable)},
	{Confd, regexp.MustCompile(`(?m)^[ \t]*\[template\][ \t]*\r?$`)},
	{Caddy, regexp.MustCompile(`(?m)^[ \t]*(reverse_proxy|file_server|php_fastcgi|handle|handle_path|forward_auth|respond|redir|basic_auth|encode|(proxy|fastcgi)[ \t]+/\S*|rewrite)([ \t{][^;]*)?\r?$`)},
	{HAProxy, regexp.MustCompile(`(?m)^[ \t]*(global|defaults|(frontend|backend|listen)[ \t]+[^\s=]\S*)([ \t][^={}]*)?\r?$`)},
	{Redis, regexp.MustCompile(`(?mi)^[ \t]*(appendonly[ \t]+(yes|no)|save[ \t]+(""|\d+[ \t]+\d+)|requirepass[ \t]+\S|protected-mode[ \t]+(yes|no)|(replicaof|slaveof)[ \t]+\S+[ \t]+\d+|maxmemory-policy[ \t]+\S|tcp-keepalive[ \t]+\d)`)},
}

// TraefikTOMLTable is a regular expression that matches a table header in Traefik's TOML format.
const TraefikTOMLTable = `^[ \t]*\[+(entryPoints|certificatesResolvers|(http|tcp|udp)\.(routers|services|middlewares|serversTransports)|tls\.(certificates|options|stores))\b`

// KindOf returns the kind of a configuration file, or "" if the text matches no known kind.
func KindOf(text string) Kind {
	for _, k := range signatures {
		if k.pattern.MatchString(text) {
			return k.kind
		}
	}
	return ""
}
