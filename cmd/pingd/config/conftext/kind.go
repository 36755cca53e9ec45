// Package conftext holds what the settings loader and the importer both need to know about the text of
// a configuration file: which program it is for, and how to undo the damage of copying it from a web page.
package conftext

import "regexp"

// Kind is whose configuration a file is.
type Kind string

// The kinds that File translates.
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

// kinds are told apart by lines that the others do not have.
var kinds = []struct {
	kind Kind
	has  *regexp.Regexp
}{
	{Compose, regexp.MustCompile(`(?m)^services:[ \t]*(#.*)?\r?$`)}, // which may hold files of others
	{Sentinel, regexp.MustCompile(`(?mi)^[ \t]*sentinel[ \t]+(monitor|announce-ip|resolve-hostnames)[ \t]`)},
	{Nginx, regexp.MustCompile(`(?m)^[ \t]*(server|http|events|upstream[ \t]+\S+|location[ \t]+[^{};]+|stream)[ \t\r\n]*\{([^{]|$)`)},
	{Traefik, regexp.MustCompile(`(?mi)^(entryPoints|certificatesResolvers):|^(http|tcp|udp):[ \t]*(#.*)?\n([ \t]*(#.*)?\n)*[ \t]+(routers|services|middlewares|serversTransports):|^tls:[ \t]*(#.*)?\n([ \t]*(#.*)?\n)*[ \t]+(certificates|options|stores):|` + TraefikTOMLTable)},
	{Confd, regexp.MustCompile(`(?m)^[ \t]*\[template\][ \t]*\r?$`)},
	{Caddy, regexp.MustCompile(`(?m)^[ \t]*(reverse_proxy|file_server|php_fastcgi|handle|handle_path|forward_auth|respond|redir|basic_auth|encode|(proxy|fastcgi)[ \t]+/\S*|rewrite)([ \t{][^;]*)?\r?$`)},
	{HAProxy, regexp.MustCompile(`(?m)^[ \t]*(global|defaults|(frontend|backend|listen)[ \t]+[^\s=]\S*)([ \t][^={}]*)?\r?$`)},
	{Redis, regexp.MustCompile(`(?mi)^[ \t]*(appendonly[ \t]+(yes|no)|save[ \t]+(""|\d+[ \t]+\d+)|requirepass[ \t]+\S|protected-mode[ \t]+(yes|no)|(replicaof|slaveof)[ \t]+\S+[ \t]+\d+|maxmemory-policy[ \t]+\S|tcp-keepalive[ \t]+\d)`)},
}

// TraefikTOMLTable is a table in a file of Traefik.
const TraefikTOMLTable = `^[ \t]*\[+(entryPoints|certificatesResolvers|(http|tcp|udp)\.(routers|services|middlewares|serversTransports)|tls\.(certificates|options|stores))\b`

// KindOf returns whose configuration text is; empty if it is none of these.
func KindOf(text string) Kind {
	for _, k := range kinds {
		if k.has.MatchString(text) {
			return k.kind
		}
	}
	return ""
}
