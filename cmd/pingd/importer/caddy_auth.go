package importer

import (
	"cmp"
	"strings"
)

// asked translates forward_auth: a program decides about each request.
func (c *caddy) asked(d directive) []string {
	at, path := d.arg(1), ""
	var copies []string
	for _, o := range d.block {
		switch o.arg(0) {
		case "uri":
			path = o.arg(1)
		case "to":
			at = cmp.Or(at, o.arg(1))
		case "copy_headers":
			copies = append(copies, o.from(1)...)
			for _, more := range o.block {
				copies = append(copies, strings.Join(more.words, ">"))
			}
		case "trusted_proxies", "transport", "header_up", "lb_policy", "health_uri", "health_interval":
			if o.is("header_up") && !strings.HasPrefix(strings.ToLower(o.arg(1)), "x-forwarded-") && !strings.EqualFold(o.arg(1), "host") && !strings.EqualFold(o.arg(1), "x-real-ip") {
				c.miss(o.place, o.text(), "the program gets the visitor's headers, X-Forwarded-* and X-Original-*")
			}
		default:
			c.miss(o.place, o.text(), "there is no such setting for the program that decides")
		}
	}
	if !strings.Contains(at, "://") {
		at = "http://" + at
	}
	if strings.Contains(at, "unix/") || len(d.words) > 2 || strings.ContainsAny(at+path, "{}") || at == "http://" {
		c.miss(d.place, d.text(), "auth=http://HOST:PORT/PATH of a route asks one program, so that the route answers 403 until that is there")
		return []string{closed}
	}
	options := []string{"auth=" + value(strings.TrimSuffix(at, "/")+cmp.Or(path, "/"))}
	if copies != nil {
		options = append(options, "auth-copy="+strings.Join(copies, ","))
	}
	return options
}
