package respclient

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"
)

// ErrProtocol means that the received data is not a RESP reply.
var ErrProtocol = errors.New("not a RESP reply")

// Error is an error reply, without the leading minus.
type Error string

// Error returns the reply's text.
func (e Error) Error() string { return string(e) }

// Reply is one reply. Nil is set for every kind of null. In the Items of a map, keys and values
// alternate.
type Reply struct {
	Kind  byte // the first byte of the reply: '+', '-', ':', '$', '*', and those of RESP3
	Text  string
	Int   int64
	Items []Reply
	Nil   bool
}

// AppendCommand appends an encoded command.
func AppendCommand(dst []byte, args ...string) []byte {
	dst = append(dst, '*')
	dst = strconv.AppendInt(dst, int64(len(args)), 10)
	dst = append(dst, '\r', '\n')
	for _, arg := range args {
		dst = append(dst, '$')
		dst = strconv.AppendInt(dst, int64(len(arg)), 10)
		dst = append(dst, '\r', '\n')
		dst = append(dst, arg...)
		dst = append(dst, '\r', '\n')
	}
	return dst
}

// Limits of one reply, so that a faulty server cannot exhaust a test's memory.
const (
	maxDepth = 8
	maxItems = 1 << 20
	maxBulk  = 64 << 20
)

// Conn is a connection. It is not safe for concurrent use.
type Conn struct {
	net net.Conn
	in  *bufio.Reader
}

type tlsConfigKey struct{} // context key for a *tls.Config

// WithTLS returns a context with which Dial and Ask use TLS, so that callers in between need
// no parameter for it. A nil cfg changes nothing.
func WithTLS(ctx context.Context, cfg *tls.Config) context.Context {
	if cfg == nil {
		return ctx
	}
	return context.WithValue(ctx, tlsConfigKey{}, cfg)
}

// TLSOf returns the configuration of WithTLS, nil without one.
func TLSOf(ctx context.Context) *tls.Config {
	cfg, _ := ctx.Value(tlsConfigKey{}).(*tls.Config)
	return cfg
}

// Dial connects to addr.
func Dial(ctx context.Context, addr string) (*Conn, error) {
	var d interface {
		DialContext(ctx context.Context, network, addr string) (net.Conn, error)
	} = &net.Dialer{}
	if cfg := TLSOf(ctx); cfg != nil {
		d = &tls.Dialer{Config: cfg}
	}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return NewConn(conn), nil
}

// NewConn returns a Conn over conn, which its Close closes.
func NewConn(conn net.Conn) *Conn {
	return &Conn{net: conn, in: bufio.NewReaderSize(conn, 16<<10)}
}

// Close closes the connection.
func (c *Conn) Close() error { return c.net.Close() }

// SetDeadline sets the deadline for all further reads and writes. The zero time removes it.
func (c *Conn) SetDeadline(t time.Time) error { return c.net.SetDeadline(t) }

// Send writes encoded commands.
func (c *Conn) Send(encoded []byte) error {
	_, err := c.net.Write(encoded)
	return err
}

// ReadInt reads an integer reply without an allocation. For an error reply it returns an
// Error, and the connection remains usable.
func (c *Conn) ReadInt() (int64, error) {
	line, err := c.readLine()
	if err != nil {
		return 0, err
	}
	switch line[0] {
	case ':':
		return parseInt(line[1:])
	case '-':
		return 0, Error(line[1:])
	default:
		return 0, fmt.Errorf("read integer: %w: %.40q", ErrProtocol, line)
	}
}

// readLine reads a line and returns it without its CRLF. It has at least one byte.
func (c *Conn) readLine() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	if len(line) < 3 || line[len(line)-2] != '\r' {
		return nil, fmt.Errorf("read line: %w: %.40q", ErrProtocol, line)
	}
	return line[:len(line)-2], nil
}

func parseInt(digits []byte) (int64, error) {
	n, err := strconv.ParseInt(string(digits), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read number: %w: %.40q", ErrProtocol, digits)
	}
	return n, nil
}

// Read reads a reply of any kind. It returns an error reply as a Reply of kind '-', not as an
// error.
func (c *Conn) Read() (Reply, error) { return c.read(0) }

func (c *Conn) read(depth int) (Reply, error) {
	line, err := c.readLine()
	if err != nil {
		return Reply{}, err
	}
	r := Reply{Kind: line[0]}
	switch r.Kind {
	case '+', '-', ',', '#', '(': // status, error, double, boolean, big number
		r.Text = string(line[1:])
		return r, nil
	case '_': // null
		r.Nil = true
		return r, nil
	case ':':
		r.Int, err = parseInt(line[1:])
		return r, err
	case '$', '=', '*', '~', '>', '%': // bulk string, verbatim string, array, set, push, map
		n, err := parseInt(line[1:])
		if err != nil {
			return Reply{}, err
		}
		return c.readBody(r, n, depth)
	default:
		return Reply{}, fmt.Errorf("read reply: %w: %.40q", ErrProtocol, line)
	}
}

// readBody reads the content of a string or aggregate whose header announced the length n.
func (c *Conn) readBody(r Reply, n int64, depth int) (Reply, error) {
	bulk := r.Kind == '$' || r.Kind == '='
	switch {
	case n == -1:
		r.Nil = true
		return r, nil
	case n < 0, bulk && n > maxBulk, !bulk && (n > maxItems || depth == maxDepth):
		return Reply{}, fmt.Errorf("read length %d: %w", n, ErrProtocol)
	case bulk:
		text := make([]byte, n+2) // with the CRLF
		if _, err := io.ReadFull(c.in, text); err != nil {
			return Reply{}, err
		}
		r.Text = string(text[:n])
		return r, nil
	}
	if r.Kind == '%' {
		n *= 2 // a map's length counts pairs
	}
	for range n {
		item, err := c.read(depth + 1)
		if err != nil {
			return Reply{}, err
		}
		r.Items = append(r.Items, item)
	}
	return r, nil
}

// Ask connects to addr, sends one command and reads its reply. It returns an error reply as
// an Error.
func Ask(ctx context.Context, addr string, args ...string) (Reply, error) {
	return AskAs(ctx, addr, "", args...)
}

// AskAs is Ask with AUTH before the command, unless password is empty.
func AskAs(ctx context.Context, addr, password string, args ...string) (Reply, error) {
	c, err := Dial(ctx, addr)
	if err != nil {
		return Reply{}, err
	}
	defer c.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := c.SetDeadline(deadline); err != nil {
			return Reply{}, fmt.Errorf("set the deadline of %s: %w", args[0], err)
		}
	}
	if password != "" {
		if _, err := c.Call("AUTH", password); err != nil {
			return Reply{}, err
		}
	}
	return c.Call(args...)
}

// Call sends one command and reads its reply. It returns an error reply as an Error.
func (c *Conn) Call(args ...string) (Reply, error) {
	if err := c.Send(AppendCommand(nil, args...)); err != nil {
		return Reply{}, fmt.Errorf("send %s: %w", args[0], err)
	}
	r, err := c.Read()
	if err != nil {
		return Reply{}, fmt.Errorf("read reply to %s: %w", args[0], err)
	}
	if r.Kind == '-' {
		return Reply{}, Error(r.Text)
	}
	return r, nil
}
