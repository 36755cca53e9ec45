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
	"pingd/proxy/httpconv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// frame returns a frame.
func frame(kind uint64, payload string) string {
	return string(appendFrameHeader(nil, kind, len(payload))) + payload
}

// headersFrame returns a HEADERS frame. pairs alternates between names and values.
func headersFrame(pairs ...string) string {
	var h headersBuilder
	for i := 0; i < len(pairs); i += 2 {
		h.add(pairs[i], pairs[i+1])
	}
	return string(h.appendTo(nil))
}

// getHeaders and postHeaders return the HEADERS frame of a request.
func getHeaders(more ...string) string {
	return headersFrame(append([]string{":method", "GET", ":scheme", "https", ":authority", "h", ":path", "/"}, more...)...)
}

func postHeaders(more ...string) string {
	return headersFrame(append([]string{":method", "POST", ":scheme", "https", ":authority", "h", ":path", "/"}, more...)...)
}

// dial connects over a simulated network to a server whose handler responds with the text of the
// request. A request with the header x-wait gets no response, and its body is not read.
func dial(t *testing.T) *quic.Conn {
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

// TestHTTP3Limits: a client can send no more unread data than over HTTP/2, and one connection
// serves any number of requests in sequence.
func TestHTTP3Limits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		conn := dial(t)
		for i := range 250 {
			st, err := conn.OpenStreamSync(t.Context())
			if err != nil {
				t.Fatalf("request %d: %v", i+1, err)
			}
			_ = st.SetDeadline(time.Now().Add(testkit.Patience))
			if i%2 == 0 { // canceled
				_, _ = io.WriteString(st, postHeaders()+frame(frameData, "x"))
				st.CancelWrite(streamErrorCode(codeNoError))
				st.CancelRead(streamErrorCode(codeNoError))
				continue
			}
			_, _ = io.WriteString(st, getHeaders())
			_ = st.Close()
			if text, err := io.ReadAll(st); err != nil || len(text) == 0 {
				t.Fatalf("request %d: %q, %v", i+1, text, err)
			}
		}
		st, err := conn.OpenStreamSync(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(st, postHeaders("x-wait", "yes"))
		_ = st.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		body := frame(frameData, strings.Repeat("x", 8*httpconv.StreamWindow))
		if n, err := io.WriteString(st, body); err == nil || n > 2*httpconv.StreamWindow {
			t.Errorf("sent %d bytes that nobody read, %v", n, err)
		}
	})
}

// TestHTTP3Faults: each protocol violation ends the stream or the connection with the code that RFC
// 9114 prescribes.
func TestHTTP3Faults(t *testing.T) {
	settings := string([]byte{streamTypeControl}) + frame(frameSettings, "")
	for name, c := range map[string]struct {
		uniStream string // on a unidirectional stream
		request   string
		stream    uint64 // the code that ends the stream
		conn      uint64 // the code that ends the connection
	}{
		"data first":                {request: frame(frameData, "x"), conn: codeFrameUnexpected},
		"settings on a request":     {request: frame(frameSettings, ""), conn: codeFrameUnexpected},
		"a frame of HTTP/2":         {request: getHeaders() + frame(8, ""), conn: codeFrameUnexpected}, // 8 is WINDOW_UPDATE
		"headers after trailers":    {request: postHeaders() + headersFrame("a", "b") + headersFrame("a", "b"), conn: codeFrameUnexpected},
		"truncated frame":           {request: postHeaders() + string(appendFrameHeader(nil, frameData, 5)) + "x", conn: codeFrameError},
		"dynamic table":             {request: frame(frameHeaders, "\x01\x00\x80"), conn: codeDecompressionFailed},
		"no path":                   {request: headersFrame(":method", "GET", ":scheme", "https"), stream: codeMessageError},
		"a line break in a value":   {request: getHeaders("a", "b\r\nc: d"), stream: codeMessageError},
		"capitals in a name":        {request: getHeaders("A", "b"), stream: codeMessageError},
		"transfer-encoding":         {request: postHeaders("transfer-encoding", "chunked"), stream: codeMessageError},
		"two lengths":               {request: postHeaders("content-length", "1", "content-length", "2") + frame(frameData, "x"), stream: codeMessageError},
		"more than the length":      {request: postHeaders("content-length", "1") + frame(frameData, "xGET / HTTP/1.1\r\n"), stream: codeMessageError},
		"less than the length":      {request: postHeaders("content-length", "9") + frame(frameData, "x"), stream: codeMessageError},
		"pseudo-header in trailers": {request: postHeaders() + headersFrame(":path", "/"), stream: codeMessageError},
		"headers too large":         {request: string(appendFrameHeader(nil, frameHeaders, 1<<20)), stream: codeExcessiveLoad},
		"no headers":                {request: frame(0x21, "grease"), stream: codeRequestIncomplete},
		"control without settings":  {uniStream: string([]byte{streamTypeControl}) + frame(frameGoAway, "\x00"), conn: codeMissingSettings},
		"settings again":            {uniStream: settings + frame(frameSettings, ""), conn: codeFrameUnexpected},
		"control stream ends":       {uniStream: settings, conn: codeClosedCriticalStream},
		"push by a client":          {uniStream: string([]byte{streamTypePush}), conn: codeStreamCreation},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				conn := dial(t)
				var err error
				if c.uniStream != "" {
					s, err := conn.OpenUniStream()
					if err != nil {
						t.Fatal(err)
					}
					_, _ = io.WriteString(s, c.uniStream)
					_ = s.Close()
				} else {
					s, err2 := conn.OpenStream()
					if err2 != nil {
						t.Fatal(err2)
					}
					_, _ = io.WriteString(s, c.request)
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

// TestHTTP3Text checks the HTTP/1.1 text for a sequence of frames. Unknown frames are ignored
// everywhere, and frames may be of any size.
func TestHTTP3Text(t *testing.T) {
	grease := frame(0x21, "grease") // a frame type that is reserved for testing that unknown types are ignored
	for text, want := range map[string]string{
		grease + getHeaders("cookie", "a=1", "cookie", "b=2") + grease:                                    "GET / HTTP/1.1\r\nhost: h\r\ncookie: a=1; b=2\r\n\r\n",
		postHeaders("content-length", "3") + frame(frameData, "a") + grease + frame(frameData, "bc"):      "POST / HTTP/1.1\r\nhost: h\r\ncontent-length: 3\r\n\r\nabc",
		postHeaders() + frame(frameData, "") + frame(frameData, "ab") + headersFrame("sum", "7") + grease: "POST / HTTP/1.1\r\nhost: h\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nsum: 7\r\n\r\n",
		postHeaders("content-length", "0"):                                                                "POST / HTTP/1.1\r\nhost: h\r\ncontent-length: 0\r\n\r\n",
	} {
		for _, piece := range []int{1, 7, 1 << 20} {
			if strings.Contains(want, "chunked") && piece == 1 {
				continue // a chunk for each piece
			}
			if got, err := readRequest(text, piece); err != nil || got != want {
				t.Errorf("pieces of %d: %v\ngot  %q\nwant %q", piece, err, got, want)
			}
		}
	}
}

// fakeQUICStream is a stream from which text can be read in pieces of the given size.
type fakeQUICStream struct {
	quicStream
	text []byte
	size int
}

func (p *fakeQUICStream) Read(b []byte) (int, error) {
	if len(p.text) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), p.size)], p.text)
	p.text = p.text[n:]
	return n, nil
}

func (p *fakeQUICStream) Write(b []byte) (int, error)      { return len(b), nil }
func (p *fakeQUICStream) Close() error                     { return nil }
func (p *fakeQUICStream) CancelRead(quic.StreamErrorCode)  {}
func (p *fakeQUICStream) CancelWrite(quic.StreamErrorCode) {}
func (p *fakeQUICStream) SetReadDeadline(time.Time) error  { return nil }
func (p *fakeQUICStream) SetWriteDeadline(time.Time) error { return nil }

// readRequest converts a request that arrives in pieces of the given size to HTTP/1.1 text.
func readRequest(text string, size int) (string, error) {
	st := &stream{conn: &clientConn{}, quic: &fakeQUICStream{text: []byte(text), size: size}}
	if err := st.readRequestHeaders(); err != nil {
		return "", err
	}
	got, err := io.ReadAll(st)
	return string(got), err
}

// FuzzHTTP3: no input crashes the server, and the result does not depend on how the input is split.
func FuzzHTTP3(f *testing.F) {
	f.Add([]byte(getHeaders()), uint8(1))
	f.Add([]byte(postHeaders()+frame(frameData, "abc")+headersFrame("a", "b")), uint8(3))
	f.Add([]byte(postHeaders("content-length", "3")+frame(frameData, "abc")), uint8(9))
	f.Add(append(quicvarint.Append(nil, 1<<60), 0xff), uint8(2))
	f.Fuzz(func(t *testing.T, text []byte, size uint8) {
		whole, err := readRequest(string(text), 1<<20)
		parts, err2 := readRequest(string(text), int(size)+1)
		differ := err == nil && whole != parts && !strings.Contains(whole, "chunked") // chunks follow the pieces
		if (err == nil) != (err2 == nil) || differ {
			t.Errorf("%q, %v\n%q, %v", whole, err, parts, err2)
		}
	})
}
