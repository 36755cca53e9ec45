package importer

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// protocolChecks are the options for checks by a protocol.
var protocolChecks = map[string]string{
	"redis-check": "redis", "mysql-check": "mysql", "pgsql-check": "pgsql", "smtpchk": "smtp", "ldap-check": "ldap", "ssl-hello-chk": "tls",
}

// check returns the options for the health checks of a backend: of the last line that sets their kind, and
// of the lines that say more about that kind.
func (h *haproxy) check(s *section) (options []string) {
	kind := directive{}
	for _, d := range slices.Concat(s.defaults, s.own) {
		if d.is("option") && (protocolChecks[d.arg(1)] != "" || d.arg(1) == "httpchk" || d.arg(1) == "tcp-check") {
			kind = d
		}
	}
	switch name := protocolChecks[kind.arg(1)]; {
	case name != "":
		options = []string{"check=" + name}
		if i := slices.Index(kind.words, "user"); i > 0 && (name == "mysql" || name == "pgsql") {
			options = append(options, "check-user="+kind.arg(i+1))
		}
		return options
	case kind.arg(1) == "httpchk":
		return h.httpCheck(s, kind)
	}
	return h.tcpCheck(s)
}

// httpCheck translates "option httpchk" and the lines with http-check.
func (h *haproxy) httpCheck(s *section, kind directive) (options []string) {
	path := "/"
	for _, w := range kind.from(2) {
		if strings.HasPrefix(w, "/") {
			path = w
			break
		}
	}
	if _, host, ok := strings.Cut(kind.text(), "Host: "); ok && strings.TrimSpace(host) != "" {
		options = append(options, "check-host="+strings.Fields(host)[0])
	}
	for _, d := range slices.Concat(s.defaults, s.own) {
		switch {
		case !d.is("http-check") || d.is("http-check", "disable-on-404") || d.is("http-check", "send-state") || d.is("http-check", "connect"):
		case d.is("http-check", "send"):
			for i, w := range d.words {
				if w == "uri" {
					path = d.arg(i + 1)
				}
				if w == "hdr" && strings.EqualFold(d.arg(i+1), "host") {
					options = append(options, "check-host="+d.arg(i+2))
				}
			}
		case d.is("http-check", "expect", "status"):
			options = append(options, "check-status="+d.arg(3))
		case d.is("http-check", "expect", "rstatus") && statuses(d.arg(3)) != "":
			options = append(options, "check-status="+statuses(d.arg(3)))
		case d.is("http-check", "expect", "string"):
			options = append(options, "check-body="+value(d.arg(3)))
		default:
			h.miss(d.place, d.text(), "checks compare the status or a part of the text: check-status=200 check-body=ok")
		}
	}
	return append(options, "check="+path)
}

// statuses returns the codes that a regular expression is for, empty if there are none.
func statuses(expr string) string {
	re, err := regexp.Compile(expr)
	if err != nil {
		return ""
	}
	var list []string
	for from := http.StatusContinue; from < 600; from++ {
		to := from
		for to < 600 && re.MatchString(fmt.Sprint(to)) {
			to++
		}
		if to > from {
			list = append(list, fmt.Sprintf("%d-%d", from, to-1))
			from = to
		}
	}
	return strings.Join(list, ",")
}

// tcpCheck translates the lines with tcp-check.
func (h *haproxy) tcpCheck(s *section) (options []string) {
	for _, d := range slices.Concat(s.defaults, s.own) {
		if !d.is("tcp-check") {
			continue
		}
		what, words := d.arg(1), d.from(2)
		if i := slices.Index(words, "comment"); i >= 0 {
			words = words[:i]
		}
		text := strings.Join(words[max(0, len(words)-1):], "")
		switch {
		case what == "connect" && len(words) == 2 && words[0] == "port":
			options = append(options, "check-port="+text)
		case what == "connect" && len(words) == 0, what == "comment":
		case what == "send" && len(words) == 1:
			options = append(options, "check-send="+bytesOf(text))
		case what == "send-binary" && len(words) == 1 && binary(text) != "":
			options = append(options, "check-send="+binary(text))
		case what == "expect" && len(words) == 2 && words[0] == "string" && text != "":
			options = append(options, "check-expect="+bytesOf(text))
		case what == "expect" && len(words) == 2 && words[0] == "binary" && binary(text) != "":
			options = append(options, "check-expect="+binary(text))
		case what == "expect" && len(words) == 2 && words[0] == "rstring" && literal(text) != "":
			options = append(options, "check-expect="+bytesOf(literal(text)))
		default:
			h.miss(d.place, d.text(), "checks send texts and wait for others: check=tcp check-send=PING%0D%0A check-expect=PONG")
		}
	}
	return options
}

// literal returns the text that a regular expression is for, if it is only one.
func literal(expr string) string {
	re, err := syntax.Parse(strings.TrimPrefix(expr, "^"), syntax.Perl)
	if err != nil || re.Op != syntax.OpLiteral || re.Flags&syntax.FoldCase != 0 {
		return ""
	}
	return string(re.Rune)
}

// binary converts digits such as 0D0A.
func binary(digits string) string {
	b, err := hex.DecodeString(digits)
	if err != nil {
		return ""
	}
	return bytesOf(string(b))
}

// bytesOf escapes a text in which any byte may be.
func bytesOf(text string) string {
	var b strings.Builder
	for _, c := range []byte(text) {
		if c > ' ' && c < 0x7f && !strings.ContainsRune("%;,\"#", rune(c)) {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}
