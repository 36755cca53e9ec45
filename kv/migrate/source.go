package migrate

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"pingd/kv/resp"
)

// source is the server whose data and writes a cluster copies, as its URL names it.
type source struct {
	hosts          []string // host:port of the server, or of its Sentinels
	master         string   // the name that the Sentinels know; empty: hosts has the server
	user, password string
	tls            bool
}

// sourceSchemes maps the beginning of a URL to whether it means Sentinels, and whether TLS.
var sourceSchemes = map[string]struct{ sentinel, tls bool }{
	"redis": {}, "valkey": {}, "tcp": {}, "rediss": {tls: true}, "valkeys": {tls: true},
	"redis+sentinel": {sentinel: true}, "redis-sentinel": {sentinel: true}, "sentinel": {sentinel: true},
	"valkey+sentinel": {sentinel: true}, "rediss+sentinel": {sentinel: true, tls: true}, "rediss-sentinel": {sentinel: true, tls: true},
}

const sourceForms = "\nhint: redis://[USER:PASSWORD@]HOST:6379, rediss:// for TLS, or redis+sentinel://HOST:26379,HOST:26379/MASTER"

// parseSource reads a URL as client libraries take them. A password may have any characters.
func parseSource(text string) (source, error) {
	scheme, rest, ok := strings.Cut(strings.TrimSpace(text), "://")
	if !ok {
		scheme, rest = "redis", scheme
	}
	kind, ok := sourceSchemes[strings.ToLower(scheme)]
	if !ok {
		return source{}, fmt.Errorf("%s:// is no address of a Redis server%s", scheme, sourceForms)
	}
	s := source{tls: kind.tls}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		s.user, s.password, ok = strings.Cut(rest[:at], ":")
		if !ok { // redis://PASSWORD@HOST
			s.user, s.password = "", s.user
		}
		s.user, s.password, rest = unescape(s.user), unescape(s.password), rest[at+1:]
	}
	hosts, path := rest, ""
	if at := strings.IndexAny(rest, "/?#"); at >= 0 {
		hosts, path = rest[:at], rest[at:]
	}
	port := "6379"
	if kind.sentinel {
		port = "26379"
	}
	for _, host := range strings.FieldsFunc(hosts, func(r rune) bool { return r == ',' || r == ';' }) {
		if _, _, err := net.SplitHostPort(host); err != nil {
			host = net.JoinHostPort(strings.Trim(host, "[]"), port)
		}
		s.hosts = append(s.hosts, host)
	}
	if len(s.hosts) == 0 {
		return s, errors.New("the address has no host" + sourceForms)
	}
	for _, word := range strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune("/?#&", r) }) {
		name, value, option := strings.Cut(word, "=")
		_, err := strconv.Atoi(word)
		switch {
		case option && strings.Contains(strings.ToLower(name), "master"):
			s.master = unescape(value)
		case option:
		case err == nil && word != "0":
			return s, fmt.Errorf("a copy has all databases: leave out /%s", word)
		case err != nil && s.master == "":
			s.master = unescape(word)
		}
	}
	switch {
	case kind.sentinel && s.master == "":
		return s, errors.New("the name of the master is missing: SENTINEL MASTERS lists it" + sourceForms)
	case !kind.sentinel && s.master != "":
		return s, fmt.Errorf("%q is no database%s", s.master, sourceForms)
	case !kind.sentinel && len(s.hosts) > 1:
		return s, errors.New("name one server, the master" + sourceForms)
	}
	return s, nil
}

func unescape(s string) string {
	if plain, err := url.PathUnescape(s); err == nil {
		return plain
	}
	return s
}

// String returns the address without the password.
func (s source) String() string {
	text := strings.Join(s.hosts, ",")
	if s.master != "" {
		text = s.master + " (Sentinel " + text + ")"
	}
	return text
}

const (
	sourceWait    = 5 * time.Second
	sourceMaxText = 4 << 20 // of a reply other than the data
)

// sourceConn is a connection to the server.
type sourceConn struct {
	net.Conn
	addr string
	in   *bufio.Reader
	stop func() bool
}

// DialFunc has the signature of net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// dial connects to the server and logs in. The end of ctx closes the connection.
func (s source) dial(ctx context.Context, dial DialFunc) (*sourceConn, error) {
	if s.master == "" {
		return s.connect(ctx, dial, s.hosts[0])
	}
	var failures []error
	for _, host := range s.hosts {
		c, err := s.connect(ctx, dial, host)
		if err != nil && strings.Contains(err.Error(), "password") { // that of the master is no use to Sentinels without one
			c, err = source{tls: s.tls}.connect(ctx, dial, host)
		}
		if err == nil {
			var list []string
			list, err = c.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.master)
			_ = c.Close()
			if err == nil && len(list) == 2 {
				return s.connect(ctx, dial, net.JoinHostPort(list[0], list[1]))
			}
			if err == nil {
				err = fmt.Errorf("the Sentinel %s knows no master %q: SENTINEL MASTERS lists them", host, s.master)
			}
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

func (s source) connect(ctx context.Context, dial DialFunc, addr string) (*sourceConn, error) {
	limited, cancel := context.WithTimeout(ctx, sourceWait)
	defer cancel()
	nc, err := dial(limited, "tcp", addr)
	if err == nil && s.tls {
		host, _, _ := net.SplitHostPort(addr)
		secure := tls.Client(nc, &tls.Config{ServerName: host})
		if err = secure.HandshakeContext(limited); err != nil {
			_ = nc.Close()
		}
		nc = secure
	}
	if err != nil {
		return nil, fmt.Errorf("cannot connect to %s: %w", addr, err)
	}
	c := &sourceConn{Conn: nc, addr: addr, in: bufio.NewReaderSize(nc, 64<<10)}
	c.stop = context.AfterFunc(ctx, func() { _ = nc.Close() })
	if s.password != "" {
		words := []string{"AUTH", s.user, s.password}
		if s.user == "" {
			words = []string{"AUTH", s.password}
		}
		if _, err := c.ask(words...); err != nil && !strings.Contains(err.Error(), "no password") {
			_ = c.Close()
			return nil, fmt.Errorf("%s refuses the password: %w", addr, err)
		}
	}
	if _, err := c.ask("PING"); err != nil {
		_ = c.Close()
		if strings.Contains(err.Error(), "NOAUTH") {
			return nil, fmt.Errorf("%s needs a password: redis://USER:PASSWORD@%[1]s", addr)
		}
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

// Close ends the connection.
func (c *sourceConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// send writes a command.
func (c *sourceConn) send(words ...string) error {
	buf := resp.AppendArray(nil, len(words))
	for _, w := range words {
		buf = resp.AppendBulkString(buf, w)
	}
	if err := c.SetWriteDeadline(time.Now().Add(sourceWait)); err != nil {
		return err
	}
	_, err := c.Write(buf)
	return err
}

// ask sends a command and returns its reply: strings and numbers, those of arrays one after the
// other. An error reply is a resp.ReplyError.
func (c *sourceConn) ask(words ...string) ([]string, error) {
	if err := c.send(words...); err != nil {
		return nil, err
	}
	if err := c.SetReadDeadline(time.Now().Add(sourceWait)); err != nil {
		return nil, err
	}
	reply, err := resp.ReadReply(c.in, sourceMaxText)
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s closed the connection", c.addr)
	}
	if err != nil {
		return nil, err
	}
	return appendScalars(nil, reply)
}

// appendScalars appends the strings and numbers in reply to list, flattening arrays and leaving out
// nulls. It stops at an error reply.
func appendScalars(list []string, reply resp.Reply) (_ []string, err error) {
	switch reply.Kind {
	case '-':
		return nil, resp.ReplyError(reply.Text)
	case '_':
		return list, nil
	case '*':
		for _, child := range reply.List {
			if list, err = appendScalars(list, child); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	return append(list, reply.Text), nil
}

// line reads a line without its end.
func (c *sourceConn) line() (string, error) {
	line, err := c.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", errors.New("it is no Redis server: its reply has no end")
	}
	if errors.Is(err, io.EOF) {
		return "", fmt.Errorf("%s closed the connection", c.addr)
	}
	return strings.TrimRight(string(line), "\r\n"), err
}

// lineAfterBlanks is line for the replies that a master delays: until then it sends empty lines.
func (c *sourceConn) lineAfterBlanks() (string, error) {
	for {
		if err := c.SetReadDeadline(time.Now().Add(sourceSilence)); err != nil {
			return "", err
		}
		if line, err := c.line(); line != "" || err != nil {
			return line, err
		}
	}
}

// masterOnly returns an error if the server is a replica, since the writes that the switch has to stop go to
// its master, or a store of pingd, which has no replicas of this kind.
func (c *sourceConn) masterOnly() error {
	if _, err := c.ask("PINGD", "PEER"); err == nil {
		return fmt.Errorf("%s is a store of pingd: pingd backup and pingd restore copy its data", c.addr)
	}
	role, err := c.ask("ROLE")
	if err != nil || len(role) < 3 || role[0] != "slave" { // a user may lack the right to ask
		return nil
	}
	return fmt.Errorf("%s is a replica of %s: copy that one", c.addr, net.JoinHostPort(role[1], role[2]))
}
