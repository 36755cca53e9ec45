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

// source is the parsed URL of the Redis server to migrate from.
type source struct {
	hosts          []string // host:port of the server, or of its Sentinels
	master         string   // the name of the master in Sentinel; empty without Sentinel
	user, password string
	tls            bool
}

// sourceSchemes lists the accepted URL schemes, and whether each implies Sentinel or TLS.
var sourceSchemes = map[string]struct{ sentinel, tls bool }{
	"redis": {}, "valkey": {}, "tcp": {}, "rediss": {tls: true}, "valkeys": {tls: true},
	"redis+sentinel": {sentinel: true}, "redis-sentinel": {sentinel: true}, "sentinel": {sentinel: true},
	"valkey+sentinel": {sentinel: true}, "rediss+sentinel": {sentinel: true, tls: true}, "rediss-sentinel": {sentinel: true, tls: true},
}

const urlHint = "\nhint: redis://[USER:PASSWORD@]HOST:6379, rediss:// for TLS, or redis+sentinel://HOST:26379,HOST:26379/MASTER"

// parseSource parses the URL forms that Redis client libraries accept. It does not use net/url,
// because a password may contain unescaped special characters and a Sentinel URL has several hosts.
func parseSource(text string) (source, error) {
	scheme, rest, ok := strings.Cut(strings.TrimSpace(text), "://")
	if !ok {
		scheme, rest = "redis", scheme
	}
	kind, ok := sourceSchemes[strings.ToLower(scheme)]
	if !ok {
		return source{}, fmt.Errorf("unsupported URL scheme %s://%s", scheme, urlHint)
	}
	s := source{tls: kind.tls}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		s.user, s.password, ok = strings.Cut(rest[:at], ":")
		if !ok { // redis://PASSWORD@HOST
			s.user, s.password = "", s.user
		}
		s.user, s.password = unescape(s.user), unescape(s.password)
		rest = rest[at+1:]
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
		return s, errors.New("the address has no host" + urlHint)
	}
	// Libraries put the master's name into the path, the fragment or a query parameter.
	for _, word := range strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune("/?#&", r) }) {
		name, value, isOption := strings.Cut(word, "=")
		_, err := strconv.Atoi(word)
		isDatabase := err == nil
		switch {
		case isOption && strings.Contains(strings.ToLower(name), "master"):
			s.master = unescape(value)
		case isOption: // other options are ignored
		case isDatabase && word != "0":
			return s, fmt.Errorf("a migration copies all databases: leave out /%s", word)
		case !isDatabase && s.master == "":
			s.master = unescape(word)
		}
	}
	switch {
	case kind.sentinel && s.master == "":
		return s, errors.New("the name of the master is missing: SENTINEL MASTERS lists it" + urlHint)
	case !kind.sentinel && s.master != "":
		return s, fmt.Errorf("%q is not a database number%s", s.master, urlHint)
	case !kind.sentinel && len(s.hosts) > 1:
		return s, errors.New("the address has several hosts: give only the master" + urlHint)
	}
	return s, nil
}

// unescape decodes percent escapes. It returns s unchanged if s is not validly escaped.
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
	requestTimeout = 5 * time.Second // for connecting, and for each command
	maxReplyBytes  = 4 << 20         // does not apply to the snapshot or the replication stream
)

// sourceConn is a connection to the source or to one of its Sentinels.
type sourceConn struct {
	net.Conn
	addr              string
	in                *bufio.Reader
	stopCloseOnCancel func() bool
}

// DialFunc has the signature of net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// dial connects to the source, asking its Sentinels for the address if there are any. The
// connection is closed when ctx is done.
func (s source) dial(ctx context.Context, dial DialFunc) (*sourceConn, error) {
	if s.master == "" {
		return s.connect(ctx, dial, s.hosts[0])
	}
	var failures []error
	for _, host := range s.hosts {
		c, err := s.connect(ctx, dial, host)
		if err != nil && strings.Contains(err.Error(), "password") {
			// The password is meant for the master. The Sentinel may not require one.
			c, err = source{tls: s.tls}.connect(ctx, dial, host)
		}
		if err == nil {
			var list []string
			list, err = c.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.master)
			_ = c.Close()
			if err == nil && len(list) == 2 {
				return s.connect(ctx, dial, net.JoinHostPort(list[0], list[1]))
			}
			if err == nil {
				err = fmt.Errorf("the Sentinel at %s does not monitor a master named %q: SENTINEL MASTERS lists the names", host, s.master)
			}
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

// connect opens a connection to addr, authenticates, and checks that the server responds.
func (s source) connect(ctx context.Context, dial DialFunc, addr string) (*sourceConn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	nc, err := dial(dialCtx, "tcp", addr)
	if err == nil && s.tls {
		host, _, _ := net.SplitHostPort(addr)
		secure := tls.Client(nc, &tls.Config{ServerName: host})
		if err = secure.HandshakeContext(dialCtx); err != nil {
			_ = nc.Close()
		}
		nc = secure
	}
	if err != nil {
		return nil, fmt.Errorf("cannot connect to %s: %w", addr, err)
	}
	c := &sourceConn{Conn: nc, addr: addr, in: bufio.NewReaderSize(nc, 64<<10)}
	c.stopCloseOnCancel = context.AfterFunc(ctx, func() { _ = nc.Close() })
	if s.password != "" {
		words := []string{"AUTH", s.user, s.password}
		if s.user == "" {
			words = []string{"AUTH", s.password}
		}
		if _, err := c.call(words...); err != nil && !strings.Contains(err.Error(), "no password") {
			_ = c.Close()
			return nil, fmt.Errorf("%s rejected the password: %w", addr, err)
		}
	}
	if _, err := c.call("PING"); err != nil {
		_ = c.Close()
		if strings.Contains(err.Error(), "NOAUTH") {
			return nil, fmt.Errorf("%s needs a password: redis://USER:PASSWORD@%[1]s", addr)
		}
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

// Close closes the connection.
func (c *sourceConn) Close() error {
	c.stopCloseOnCancel()
	return c.Conn.Close()
}

// send writes a command without waiting for a reply.
func (c *sourceConn) send(words ...string) error {
	buf := resp.AppendArray(nil, len(words))
	for _, w := range words {
		buf = resp.AppendBulkString(buf, w)
	}
	if err := c.SetWriteDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	_, err := c.Write(buf)
	return err
}

// call sends a command and returns the strings and numbers of its reply as a flat list. An error
// reply is returned as a resp.ReplyError.
func (c *sourceConn) call(words ...string) ([]string, error) {
	if err := c.send(words...); err != nil {
		return nil, err
	}
	if err := c.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, err
	}
	reply, err := resp.ReadReply(c.in, maxReplyBytes)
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

// readLine reads one line and strips the line ending.
func (c *sourceConn) readLine() (string, error) {
	line, err := c.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", errors.New("not a Redis server: the reply line is too long")
	}
	if errors.Is(err, io.EOF) {
		return "", fmt.Errorf("%s closed the connection", c.addr)
	}
	return strings.TrimRight(string(line), "\r\n"), err
}

// readNonEmptyLine skips the empty lines that a master sends as keepalives while it prepares a
// snapshot, and returns the next line.
func (c *sourceConn) readNonEmptyLine() (string, error) {
	for {
		if err := c.SetReadDeadline(time.Now().Add(silenceTimeout)); err != nil {
			return "", err
		}
		if line, err := c.readLine(); line != "" || err != nil {
			return line, err
		}
	}
}

// checkIsMaster returns an error if the server cannot be a source. A Redis replica cannot, because
// the switch has to stop writes at the master. A pingd store cannot, because it does not support
// Redis replication.
func (c *sourceConn) checkIsMaster() error {
	if _, err := c.call("PINGD", "PEER"); err == nil {
		return fmt.Errorf("%s is a pingd store: use pingd backup and pingd restore to copy its data", c.addr)
	}
	role, err := c.call("ROLE")
	if err != nil || len(role) < 3 || role[0] != "slave" { // the user may lack the permission for ROLE
		return nil
	}
	return fmt.Errorf("%s is a replica of %s: migrate from that master instead", c.addr, net.JoinHostPort(role[1], role[2]))
}

// rejectWrites makes the source reject all further writes, and returns the replication offset of
// its last write. It does so by requiring more replicas than the source can ever have, which leaves
// reads and replication working.
func (s source) rejectWrites(ctx context.Context, dial DialFunc) (lastOffset int64, err error) {
	c, err := s.dial(ctx, dial)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if _, err := c.call("CONFIG", "SET", "min-replicas-max-lag", "10"); err != nil { // 0 would disable the rule
		return 0, err
	}
	if _, err := c.call("CONFIG", "SET", "min-replicas-to-write", "1000000"); err != nil {
		return 0, err
	}
	info, err := c.call("INFO", "replication")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(strings.Join(info, ""), "master_repl_offset:")
	offset, _, _ := strings.Cut(rest, "\r\n")
	return strconv.ParseInt(offset, 10, 64)
}
