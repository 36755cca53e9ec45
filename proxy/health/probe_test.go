package health

import (
	"flag"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases; a command-line flag overrides this
}

// parse returns the Check for options as they appear in a backend's description.
func parse(t testing.TB, options string) Check {
	t.Helper()
	var c Check
	for word := range strings.FieldsSeq(options) {
		key, value, _ := strings.Cut(word, "=")
		rule, known := c.Set(strings.TrimPrefix(strings.TrimPrefix(key, "check"), "-"), value)
		if rule != "" || !known {
			t.Fatalf("%s: %s, known %v", word, rule, known)
		}
	}
	if rule := c.Validate(); rule != "" {
		t.Fatalf("%s: %s", options, rule)
	}
	return c
}

// runProbe passes a response to a Probe in pieces of size bytes, and then ends the probe.
func runProbe(c *Check, response string, size int) Result {
	p, _ := c.Begin("10.0.0.1:80")
	for len(response) > 0 {
		n := min(size, len(response))
		if r, done := p.Receive([]byte(response[:n])); done {
			return r
		}
		response = response[n:]
	}
	return p.End()
}

// responseCases lists the options of a check, all that the backend sends, and the expected result
// in HAProxy's notation: L7OK for a pass, L7STS for an error status, and L7RSP for an invalid
// response.
var responseCases = []struct{ check, response, want string }{
	{"check=/", "HTTP/1.1 200 OK\r\n\r\n", "L7OK 200"},
	{"check=/", "HTTP/1.1 399 X\r\n\r\n", "L7OK 399"},
	{"check=/", "HTTP/1.0 302\r\n\r\n", "L7OK 302"},
	{"check=/", "HTTP/1.1 103 E\r\nLink: x\r\n\r\nHTTP/1.1 204 N\r\n\r\n", "L7OK 204"},
	{"check=/", "HTTP/1.1 101 S\r\n\r\n", "L7STS 101"},
	{"check=/", "HTTP/1.1 400 B\r\n\r\n", "L7STS 400"},
	{"check=/", "HTTP/1.1 503 B\r\n\r\n", "L7STS 503"},
	{"check=/", "HTTP/1.1 200 OK\r\nA", "L7RSP no response"},
	{"check=/", "", "L7RSP no response"},
	{"check=/", "SSH-2.0-x\r\n", "L7RSP bad response from the backend: malformed status line"},
	{"check=/ check-status=401,418-420", "HTTP/1.1 401 U\r\n\r\n", "L7OK 401"},
	{"check=/ check-status=401,418-420", "HTTP/1.1 419 U\r\n\r\n", "L7OK 419"},
	{"check=/ check-status=401,418-420", "HTTP/1.1 200 OK\r\n\r\n", "L7STS 200"},
	{"check=/ check-body=ready%20now", "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\nI ready now!", "L7OK 200"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nstart", "L7RSP the expected text is not in the body"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nstart", "L7RSP the response ended early"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nready", "L7RSP the expected text is not in the body"},
	{"check=/ check-body=ready", "HTTP/1.1 204 N\r\n\r\n", "L7RSP the expected text is not in the body"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\n\r\nrea", "L7RSP the expected text is not in the body"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\n\r\nall is ready", "L7OK 200"},
	{"check=/ check-body=ready", "HTTP/1.1 500 E\r\n\r\nready", "L7STS 500"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nrea\r\n2\r\ndy\r\n0\r\n\r\n", "L7OK 200"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nrea\r\n0\r\n\r\n", "L7RSP the expected text is not in the body"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx", "L7RSP bad response from the backend: invalid chunk size"},
	{"check=/ check-body=ready", "HTTP/1.1 200 OK\r\n\r\n" + strings.Repeat("x", maxBody) + "ready", "L7RSP the expected text is not in the body"},
	{"check=redis", "+PONG\r\n", "L7OK PONG"},
	{"check=redis", "-NOAUTH Authentication required.\r\n", "L7OK NOAUTH"},
	{"check=redis", "-LOADING Redis is loading the dataset in memory\r\n", "L7STS LOADING"},
	{"check=redis", "-MASTERDOWN\x1b[31m x\r\n", "L7STS MASTERDOWN?[31m"},
	{"check=redis", "HTTP/1.1 400 Bad\r\n", "L7RSP not a reply to PING"},
	{"check=redis", strings.Repeat("x", maxLine), "L7RSP not a reply to PING"},
	{"check=redis", "+PON", "L7RSP no response"},
	{"check=tls", "\x16\x03\x03", "L7OK"},
	{"check=tls", "HTTP/1.1 400", unexpectedResponse},
	{"check=tcp check-send=info%20replication%0D%0A check-expect=role:master check-send=QUIT%0D%0A check-expect=OK", "role:master\r\nx\r\n+OK\r\n", "L7OK"},
	{"check=tcp check-expect=SSH", "SSH-2.0", "L7OK"},
	{"check=tcp check-expect=a%20b check-expect=c", "a bc", "L7OK"},
	{"check=tcp check-send=x check-expect=ready", "not yet", "L7RSP no response"},
}

// Responses of real servers.
const (
	mariaGreeting = "d\x00\x00\x00\n5.5.5-10.11.19-MariaDB-0+deb12u1\x00\x9f\x07\x00\x00ZE*BK3[S\x00\xfe\xf7\x08\x02\x00\xff\x81\x15\x00\x00\x00\x00\x00\x00\x1d\x00\x00\x00lG[sT)nn]iv7\x00mysql_native_password\x00"
	mysql9Switch  = "I\x00\x00\x00\n9.6.0\x00@\a\x00\x00:}#\x19(P7g\x00\xff\xff\xe0\x02\x00\xff\xdf\x15\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\"vT[/\r\x12\x0e\x12&Yn\x00caching_sha2_password\x00" +
		",\x00\x00\x02\xfecaching_sha2_password\x00:}#\x19(P7g\"vT[/\r\x12\x0e\x12&Yn\x00"
	deniedText = "Access denied for user 'pingd'@'localhost' (using password: NO)"
)

// recorded holds responses of MariaDB 10.11, MySQL 9.6, PostgreSQL 15, OpenLDAP 2.5 and OpenSMTPD
// 6.8, and of Active Directory, whose lengths take five bytes.
var recorded = []struct{ check, response, want string }{
	{"check=mysql check-user=ha", mariaGreeting + "\a\x00\x00\x02\x00\x00\x00\x02\x00\x00\x00", "L7OK"},
	{"check=mysql", mariaGreeting + "H\x00\x00\x02\xff\x15\x04#28000" + deniedText, "L7OK"},
	{"check=mysql check-user=pingd", mariaGreeting + "H\x00\x00\x02\xff\x15\x04#28000" + deniedText, "L7STS 1045 " + deniedText},
	{"check=mysql", "\x1b\x00\x00\x00\xff\x10\x04Too many connections\r\n..", "L7STS 1040 Too many connections??.."},
	{"check=mysql check-user=ha", mysql9Switch + "\a\x00\x00\x04\x00\x00\x00\x02\x00\x00\x00", "L7OK"},
	{"check=mysql", mysql9Switch + "H\x00\x00\x04\xff\x15\x04#28000" + deniedText, "L7OK"},
	{"check=mysql", mysql9Switch, "L7RSP no response"},
	{"check=mysql", "SSH-2.0-OpenSSH_9.2\r\n", unexpectedResponse},
	{"check=pgsql", "R\x00\x00\x00\x08\x00\x00\x00\x00E\x00\x00\x00aSFATAL\x00VFATAL\x00C28000\x00Mrole \"pingd\" does not exist\x00", "L7OK"},
	{"check=pgsql", "E\x00\x00\x00USFATAL\x00VFATAL\x00C53300\x00Msorry, too many clients already\x00Fproc.c\x00L357\x00RInitProcess\x00\x00", "L7STS 53300 sorry, too many clients already"},
	{"check=pgsql", "E\x00\x00\x00\x01", unexpectedResponse},
	{"check=pgsql", "HTTP/1.1 400 Bad Request\r\n", unexpectedResponse},
	{"check=ldap", "0\x0c\x02\x01\x01a\a\n\x01\x00\x04\x00\x04\x00", "L7OK"},
	{"check=ldap", "0\x84\x00\x00\x00\x10\x02\x01\x01a\x84\x00\x00\x00\a\n\x01\x00\x04\x00\x04\x00", "L7OK"},
	{"check=ldap", "0%\x02\x01\x01a \n\x010\x04\x00\x04\x19anonymous bind disallowed", "L7STS 48 anonymous bind disallowed"},
	{"check=ldap", "0\x03\x02\x01\x01", unexpectedResponse},
	{"check=ldap", "0\x85\x00\x00\x00\x00\x00", unexpectedResponse},
	{"check=smtp", "220 mail.example.org ESMTP OpenSMTPD\r\n250-mail.example.org Hello pingd [127.0.0.1], pleased to meet you\r\n250-8BITMIME\r\n250 HELP\r\n", "L7OK"},
	{"check=smtp", "554 5.7.1 You are not\x1b[1m welcome\r\n", "L7STS 554 5.7.1 You are not?[1m welcome"},
	{"check=smtp", "HTTP/1.1 400 Bad Request\r\n", unexpectedResponse},
}

func init() { responseCases = append(responseCases, recorded...) }

// TestResponses runs each of responseCases, with the response split into pieces of several sizes.
func TestResponses(t *testing.T) {
	for _, a := range responseCases {
		c := parse(t, a.check)
		for _, size := range []int{1, 7, 1 << 20} {
			got := runProbe(&c, a.response, size)
			// A response that arrives in one piece is searched even beyond maxBody.
			beyondLimit := size > maxBody && len(a.response) > maxBody
			if (got.Text != a.want && !beyondLimit) || got.Passed != strings.HasPrefix(got.Text, "L7OK") {
				t.Errorf("%s, in pieces of %d: %q gives %+v, want %s", a.check, size, a.response[:min(80, len(a.response))], got, a.want)
			}
		}
	}
}

// The check ends its MySQL session properly, because MySQL blocks hosts that only read its
// greeting.
func TestMySQLSession(t *testing.T) {
	c := parse(t, "check=mysql check-user=ha")
	p, _ := c.Begin("h:3306")
	greeting, other, _ := strings.Cut(mysql9Switch, ",\x00\x00\x02") // split at the header of the second packet
	for _, step := range []struct{ response, sent string }{
		{greeting, mysqlLogin("ha")},
		{",\x00\x00\x02" + other, "\x00\x00\x00\x03"},
		{"\a\x00\x00\x04\x00\x00\x00\x02\x00\x00\x00", mysqlQuit},
	} {
		if _, done := p.Receive([]byte(step.response)); done != (step.sent == mysqlQuit) {
			t.Errorf("%q: done %v", step.response, done)
		}
		if got := string(p.Next()); got != step.sent {
			t.Errorf("after %q it sends %q, want %q", step.response, got, step.sent)
		}
	}
}

// TestRequests checks the first bytes that each kind of check sends.
func TestRequests(t *testing.T) {
	for check, want := range map[string]string{
		"check=/up?x=1":                       "GET /up?x=1 HTTP/1.1\r\nHost: 10.0.0.1:80\r\nUser-Agent: pingd-check\r\nConnection: close\r\n\r\n",
		"check=/ check-host=shop.example.org": "GET / HTTP/1.1\r\nHost: shop.example.org\r\nUser-Agent: pingd-check\r\nConnection: close\r\n\r\n",
		"check=redis":                         "*1\r\n$4\r\nPING\r\n",
		"check=tcp":                           "",
		"":                                    "",
		"check=tcp check-send=a%0D%0A check-send=b": "a\r\nb",
		"check=pgsql check-user=ha":                 "\x00\x00\x00\x11\x00\x03\x00\x00user\x00ha\x00\x00",
		"check=mysql check-user=ha":                 "",
		"check=ldap":                                ldapBind,
	} {
		c := parse(t, check)
		if _, got := c.Begin("10.0.0.1:80"); string(got) != want {
			t.Errorf("%s sends %q", check, got)
		}
	}
	if r := Connected(); !r.Passed || r.Text != "L4OK" {
		t.Errorf("%+v", r)
	}
}

// TestInvalidOptions: invalid values and combinations are rejected. Each word is an option without
// its prefix "check" or "check-".
func TestInvalidOptions(t *testing.T) {
	for _, word := range []string{
		"=ping", "=", "=/a b", "=/a#b", "=/\x7f", "host=", "host=a b", "host=a/b", "host=ä",
		"status=", "status=99", "status=600", "status=300-200", "status=2xx", "status=200,", "body=", "body=%zz",
		"send=", "expect=%zz", "user=", "user=a b",
	} {
		var c Check
		key, value, _ := strings.Cut(word, "=")
		if rule, known := c.Set(key, value); rule == "" || !known {
			t.Errorf("%q is accepted: %+v", word, c)
		}
	}
	if _, known := (&Check{}).Set("interval", "2s"); known {
		t.Error("an option of another group is accepted")
	}
	for _, c := range []Check{{Kind: CheckRedis, Body: "x"}, {Host: "a"}, {Expect: defaultStatuses}, {Kind: CheckRedis, Dialog: "send=x"}, {User: "x"}} {
		if c.Validate() == "" {
			t.Errorf("%+v passes validation", c)
		}
	}
}

// TestString: String returns the value of check= from which the Check was parsed.
func TestString(t *testing.T) {
	for _, s := range []string{"tcp", "redis", "mysql", "/healthz"} {
		if c := parse(t, "check="+s); c.String() != s {
			t.Errorf("%s became %s", s, c)
		}
	}
}

// TestStatuses: a set of status codes contains exactly the range that was added.
func TestStatuses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		from := rapid.IntRange(100, 599).Draw(t, "from")
		to := rapid.IntRange(from, 599).Draw(t, "to")
		var s Statuses
		s.add(from, to)
		for code := -10; code < 1000; code++ {
			if s.Has(code) != (code >= from && code <= to) {
				t.Fatalf("%d in %d-%d: %v", code, from, to, s.Has(code))
			}
		}
	})
}

// FuzzProbe: a check ends with one line of text, however the response is split.
func FuzzProbe(f *testing.F) {
	for i, a := range responseCases {
		f.Add(byte(i), a.response, 5)
	}
	f.Fuzz(func(t *testing.T, which byte, response string, size int) {
		if len(response) > maxBody/2 {
			return // beyond the limit the result depends on the pieces
		}
		c := parse(t, responseCases[int(which)%len(responseCases)].check)
		whole := runProbe(&c, response, max(len(response), 1))
		if strings.ContainsAny(whole.Text, "\r\n\x1b") || whole.Text == "" {
			t.Fatalf("result %q", whole.Text)
		}
		if parts := runProbe(&c, response, max(size, 1)); parts != whole {
			t.Fatalf("whole %+v, in pieces of %d %+v", whole, size, parts)
		}
	})
}

// A backend asks for pipelined requests with a header in its response to the check, and in no other
// way.
func TestPipelining(t *testing.T) {
	for head, want := range map[string]bool{
		"Pingd-Pipelining: yes\r\n":      true,
		"PINGD-PIPELINING:yes \r\n":      true,
		"Pingd-Pipelining: no\r\n":       false,
		"X: Pingd-Pipelining: yes\r\n":   false,
		"":                               false,
		"Content-Type: a\r\nDate: b\r\n": false,
	} {
		c := Check{Kind: CheckHTTP, Path: "/"}
		p, _ := c.Begin("h:1")
		if r, done := p.Receive([]byte("HTTP/1.1 200 OK\r\n" + head + "\r\nPingd-Pipelining: yes\r\n")); !done || !r.Passed || p.Pipelining() != want {
			t.Errorf("%q: %+v, done %v, pipelining %v", head, r, done, p.Pipelining())
		}
	}
}
