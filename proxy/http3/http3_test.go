package http3

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"
	quicsim "github.com/quic-go/quic-go/testutils/simnet"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// h3Frame returns a frame.
func h3Frame(kind uint64, payload string) string {
	return string(appendFrameHeader(nil, kind, len(payload))) + payload
}

// h3Head returns a HEADERS frame.
func h3Head(pairs ...string) string {
	var h headersBuilder
	for i := 0; i < len(pairs); i += 2 {
		h.add(pairs[i], pairs[i+1])
	}
	return string(h.appendTo(nil))
}

// h3Get and h3Post are the beginning of requests.
func h3Get(more ...string) string {
	return h3Head(append([]string{":method", "GET", ":scheme", "https", ":authority", "h", ":path", "/"}, more...)...)
}

func h3Post(more ...string) string {
	return h3Head(append([]string{":method", "POST", ":scheme", "https", ":authority", "h", ":path", "/"}, more...)...)
}

// dialH3 connects over a simulated network to a server whose handler answers with the text of the request. A request with x-wait gets no
// answer, and its body is not read.
func dialH3(t *testing.T) *quic.Conn {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	router := new(quicsim.PerfectRouter)
	endpoint := func(port int) *quic.Transport {
		socket := quicsim.NewSimConn(&net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}, router)
		transport := &quic.Transport{Conn: socket}
		t.Cleanup(func() { _, _ = transport.Close(), socket.Close() })
		return transport
	}
	ln, err := endpoint(443).Listen(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, NextProtos: []string{"h3"}},
		QUICConfig(time.Minute, func() error { return nil }))
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			conn, err := ln.Accept(context.Background())
			if err != nil {
				return
			}
			Serve(context.Background(), conn, ServerConfig{Handle: func(c net.Conn) {
				head := make([]byte, 4096)
				n, err := c.Read(head)
				if bytes.Contains(head[:n], []byte("x-wait: ")) {
					<-conn.Context().Done()
					return
				}
				text, err2 := io.ReadAll(c)
				if errors.Join(err, err2) != nil {
					return
				}
				text = append(head[:n], text...)
				_, _ = fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
				_ = c.Close()
			}})
		}
	}()
	t.Cleanup(func() { _ = ln.Close(); <-served })
	conn, err := endpoint(50000).Dial(t.Context(), ln.Addr(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h3"}}, nil) //nolint:gosec // of this test
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.CloseWithError(codeNoError, "")
		synctest.Wait() // the server gets the packet before the endpoint is closed
	})
	return conn
}

// TestHTTP3Limits: a client whose data nobody reads can send no more than over HTTP/2, and one connection
// takes any number of requests, one after the other.
func TestHTTP3Limits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		conn := dialH3(t)
		for i := range 250 {
			st, err := conn.OpenStreamSync(t.Context())
			if err != nil {
				t.Fatalf("request %d: %v", i+1, err)
			}
			_ = st.SetDeadline(time.Now().Add(testkit.Patience))
			if i%2 == 0 { // canceled
				_, _ = io.WriteString(st, h3Post()+h3Frame(frameData, "x"))
				st.CancelWrite(streamErrorCode(codeNoError))
				st.CancelRead(streamErrorCode(codeNoError))
				continue
			}
			_, _ = io.WriteString(st, h3Get())
			_ = st.Close()
			if text, err := io.ReadAll(st); err != nil || len(text) == 0 {
				t.Fatalf("request %d: %q, %v", i+1, text, err)
			}
		}
		st, err := conn.OpenStreamSync(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(st, h3Post("x-wait", "yes"))
		_ = st.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		body := h3Frame(frameData, strings.Repeat("x", 8*streamWindow))
		if n, err := io.WriteString(st, body); err == nil || n > 2*streamWindow {
			t.Errorf("sent %d bytes that nobody read, %v", n, err)
		}
	})
}

// TestHTTP3Faults: what a client must not send ends its stream or its connection with the code that RFC
// 9114 names.
func TestHTTP3Faults(t *testing.T) {
	settings := string([]byte{streamTypeControl}) + h3Frame(frameSettings, "")
	for name, c := range map[string]struct {
		other  string // on a unidirectional stream
		text   string
		stream uint64 // the code that ends the stream
		conn   uint64 // the code that ends the connection
	}{
		"data first":                   {text: h3Frame(frameData, "x"), conn: codeFrameUnexpected},
		"settings on a request":        {text: h3Frame(frameSettings, ""), conn: codeFrameUnexpected},
		"a frame of HTTP/2":            {text: h3Get() + h3Frame(8, ""), conn: codeFrameUnexpected},
		"headers behind trailers":      {text: h3Post() + h3Head("a", "b") + h3Head("a", "b"), conn: codeFrameUnexpected},
		"cut frame":                    {text: h3Post() + string(appendFrameHeader(nil, frameData, 5)) + "x", conn: codeFrameError},
		"dynamic table":                {text: h3Frame(frameHeaders, "\x01\x00\x80"), conn: codeDecompressionFailed},
		"no path":                      {text: h3Head(":method", "GET", ":scheme", "https"), stream: codeMessageError},
		"a line break in a value":      {text: h3Get("a", "b\r\nc: d"), stream: codeMessageError},
		"capitals in a name":           {text: h3Get("A", "b"), stream: codeMessageError},
		"transfer-encoding":            {text: h3Post("transfer-encoding", "chunked"), stream: codeMessageError},
		"two lengths":                  {text: h3Post("content-length", "1", "content-length", "2") + h3Frame(frameData, "x"), stream: codeMessageError},
		"more than the length":         {text: h3Post("content-length", "1") + h3Frame(frameData, "xGET / HTTP/1.1\r\n"), stream: codeMessageError},
		"less than the length":         {text: h3Post("content-length", "9") + h3Frame(frameData, "x"), stream: codeMessageError},
		"pseudo-header field in a end": {text: h3Post() + h3Head(":path", "/"), stream: codeMessageError},
		"too large a head":             {text: string(appendFrameHeader(nil, frameHeaders, 1<<20)), stream: codeExcessiveLoad},
		"no head":                      {text: h3Frame(0x21, "grease"), stream: codeRequestIncomplete},
		"control without settings":     {other: string([]byte{streamTypeControl}) + h3Frame(frameGoAway, "\x00"), conn: codeMissingSettings},
		"settings again":               {other: settings + h3Frame(frameSettings, ""), conn: codeFrameUnexpected},
		"control stream ends":          {other: settings, conn: codeClosedCriticalStream},
		"push by a client":             {other: string([]byte{streamTypePush}), conn: codeStreamCreation},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				conn := dialH3(t)
				var err error
				if c.other != "" {
					s, err := conn.OpenUniStream()
					if err != nil {
						t.Fatal(err)
					}
					_, _ = io.WriteString(s, c.other)
					_ = s.Close()
				} else {
					s, err2 := conn.OpenStream()
					if err2 != nil {
						t.Fatal(err2)
					}
					_, _ = io.WriteString(s, c.text)
					_ = s.Close()
					_ = s.SetReadDeadline(time.Now().Add(testkit.Patience))
					_, err = io.ReadAll(s)
				}
				if c.stream != 0 {
					if e, ok := errors.AsType[*quic.StreamError](err); !ok || uint64(e.ErrorCode) != c.stream {
						t.Errorf("got %v, want %#x", err, c.stream)
					}
					return
				}
				select {
				case <-conn.Context().Done():
				case <-time.After(10 * time.Second):
				}
				if e, ok := errors.AsType[*quic.ApplicationError](context.Cause(conn.Context())); !ok || uint64(e.ErrorCode) != c.conn {
					t.Errorf("got %v, want %#x", context.Cause(conn.Context()), c.conn)
				}
			})
		})
	}
}

// TestHTTP3Text: unknown frames are ignored everywhere, and frames may be of any size.
func TestHTTP3Text(t *testing.T) {
	grease := h3Frame(0x21, "grease")
	for text, want := range map[string]string{
		grease + h3Get("cookie", "a=1", "cookie", "b=2") + grease:                                   "GET / HTTP/1.1\r\nhost: h\r\ncookie: a=1; b=2\r\n\r\n",
		h3Post("content-length", "3") + h3Frame(frameData, "a") + grease + h3Frame(frameData, "bc"): "POST / HTTP/1.1\r\nhost: h\r\ncontent-length: 3\r\n\r\nabc",
		h3Post() + h3Frame(frameData, "") + h3Frame(frameData, "ab") + h3Head("sum", "7") + grease:  "POST / HTTP/1.1\r\nhost: h\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nsum: 7\r\n\r\n",
		h3Post("content-length", "0"): "POST / HTTP/1.1\r\nhost: h\r\ncontent-length: 0\r\n\r\n",
	} {
		for _, piece := range []int{1, 7, 1 << 20} {
			if strings.Contains(want, "chunked") && piece == 1 {
				continue // a chunk for each piece
			}
			if got, err := readH3(text, piece); err != nil || got != want {
				t.Errorf("pieces of %d: %v\ngot  %q\nwant %q", piece, err, got, want)
			}
		}
	}
}

// pieces is a stream whose client has sent text.
type pieces struct {
	quicStream
	text []byte
	size int
}

func (p *pieces) Read(b []byte) (int, error) {
	if len(p.text) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), p.size)], p.text)
	p.text = p.text[n:]
	return n, nil
}

func (p *pieces) Write(b []byte) (int, error)      { return len(b), nil }
func (p *pieces) Close() error                     { return nil }
func (p *pieces) CancelRead(quic.StreamErrorCode)  {}
func (p *pieces) CancelWrite(quic.StreamErrorCode) {}
func (p *pieces) SetReadDeadline(time.Time) error  { return nil }
func (p *pieces) SetWriteDeadline(time.Time) error { return nil }

// readH3 returns the text of a request that comes in pieces of a size.
func readH3(text string, size int) (string, error) {
	st := &stream{c: &clientConn{}, qs: &pieces{text: []byte(text), size: size}}
	if err := st.readRequestHeaders(); err != nil {
		return "", err
	}
	got, err := io.ReadAll(st)
	return string(got), err
}

// FuzzHTTP3: no bytes of a client break the server, and how they are divided does not matter.
func FuzzHTTP3(f *testing.F) {
	f.Add([]byte(h3Get()), uint8(1))
	f.Add([]byte(h3Post()+h3Frame(frameData, "abc")+h3Head("a", "b")), uint8(3))
	f.Add([]byte(h3Post("content-length", "3")+h3Frame(frameData, "abc")), uint8(9))
	f.Add(append(quicvarint.Append(nil, 1<<60), 0xff), uint8(2))
	f.Fuzz(func(t *testing.T, text []byte, size uint8) {
		whole, err := readH3(string(text), 1<<20)
		parts, err2 := readH3(string(text), int(size)+1)
		if (err == nil) != (err2 == nil) || err == nil && !bytes.Equal([]byte(whole), []byte(parts)) && !bytes.Contains([]byte(whole), []byte("chunked")) {
			t.Errorf("%q, %v\n%q, %v", whole, err, parts, err2)
		}
	})
}
