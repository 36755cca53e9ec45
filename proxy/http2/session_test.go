package http2

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// These tests play the event loop of a Session. They build the client's input with frame(type, flags,
// stream, payload) and settingsFrame(identifier, value). get and post are header blocks, the second
// with a Content-Length of 4, and u32 encodes a 4-byte payload.

// newSession returns a session that has received p, and counts how often it asks the loop to write.
func newSession(t *testing.T, p []byte) (s *Session, wakeups *int) {
	t.Helper()
	a, b := net.Pipe()
	t.Cleanup(func() { _, _ = a.Close(), b.Close() })
	wakeups = new(int)
	s = NewSession(a, ServerConfig{}, func() { *wakeups++ })
	if err := s.Receive(p); err != nil {
		t.Fatal(err)
	}
	return s, wakeups
}

// dataPayloads returns the concatenated payloads of the DATA frames in frames.
func dataPayloads(t *testing.T, frames []byte) string {
	t.Helper()
	var b strings.Builder
	fr := http2.NewFramer(io.Discard, bytes.NewReader(frames))
	for {
		f, err := fr.ReadFrame()
		if err != nil {
			return b.String()
		}
		if d, ok := f.(*http2.DataFrame); ok {
			b.Write(d.Data())
		}
	}
}

// TestSessionWindows: output that flow control has blocked is sent when the windows open, in each
// of the ways in which they can.
func TestSessionWindows(t *testing.T) {
	s, _ := newSession(t, append(append([]byte(clientPreface), settingsFrame(setWindow, 0)...), frame(frameHeaders, endHeadersAndStream, 1, get)...))
	st := s.NextReady()
	if st == nil || st.Owner() != nil || s.NextReady() != nil {
		t.Fatal("not one new stream")
	}
	if text := string(st.Input()); !strings.HasPrefix(text, "GET / HTTP/1.1\r\n") {
		t.Fatalf("%q", text)
	}
	st.Consume(len(st.Input()))
	rest := []byte("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nbody-text")
	send := func(want string) {
		t.Helper()
		n, err := st.Send(rest)
		rest = rest[n:]
		if err != nil || string(rest) != want {
			t.Errorf("%q is left, want %q: %v", rest, want, err)
		}
	}
	send("body-text")
	frames := bytes.Clone(s.Output())
	s.Sent()
	if s.NextReady() != nil {
		t.Error("the stream is ready although its window is closed")
	}
	for _, c := range []struct {
		opens []byte // a frame that opens the stream's window further
		left  string // the part of the body that is then still unsent
	}{
		{settingsFrame(setWindow, 2), "dy-text"},
		{frame(frameWindowUpdate, 0, 1, u32(3)), "text"},
		{frame(frameWindowUpdate, 0, 1, u32(100)), ""},
	} {
		if err := s.Receive(c.opens); err != nil || s.NextReady() != st {
			t.Fatalf("the stream is not ready after %q: %v", c.opens, err)
		}
		send(c.left)
	}
	frames = append(frames, s.Output()...)
	if dataPayloads(t, frames) != "body-text" {
		t.Errorf("sent %q", dataPayloads(t, frames))
	}
	s.Close(st)
	if since, err := s.CheckIdle(); since == 0 || err != nil || s.NextReady() != nil {
		t.Errorf("not idle: %v, %v", since, err)
	}
}

// TestSessionLimitsOutput: unwritten output is limited, and the stream continues once it has been
// written.
func TestSessionLimitsOutput(t *testing.T) {
	s, _ := newSession(t, append(append([]byte(clientPreface), settingsFrame(setWindow, maxWindow)...), append(frame(frameWindowUpdate, 0, 0, u32(1<<30)), frame(frameHeaders, endHeadersAndStream, 1, get)...)...))
	st := s.NextReady()
	const size = 3 * outputLimit
	rest := append([]byte("HTTP/1.1 200 OK\r\nContent-Length: 393216\r\n\r\n"), make([]byte, size)...)
	got := 0
	for range 5 {
		n, err := st.Send(rest)
		if err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
		out := s.Output()
		if len(out) > outputLimit+1024 {
			t.Errorf("%d bytes of output", len(out))
		}
		got += len(dataPayloads(t, out))
		s.Sent()
		if len(rest) == 0 {
			break
		}
		if s.NextReady() != st {
			t.Fatal("the stream is not ready after the output was written")
		}
	}
	if got != size {
		t.Errorf("sent %d bytes, want %d", got, size)
	}
}

// TestSessionCancel: the loop learns that a client has canceled its request, or that the connection has ended.
func TestSessionCancel(t *testing.T) {
	s, _ := newSession(t, append(prefaceAndSettings(), append(frame(frameHeaders, endHeadersAndStream, 1, get), frame(frameHeaders, endHeadersAndStream, 3, get)...)...))
	first, second := s.NextReady(), s.NextReady()
	must(s.Receive(frame(frameReset, 0, 1, u32(uint32(codeCancel)))))
	if s.NextReady() != first || !first.Lost() || second.Lost() {
		t.Error("the canceled request is not lost")
	}
	s.Close(first)
	s.End()
	if s.NextReady() != second || !second.Lost() {
		t.Error("the other request is not lost with the connection")
	}
	if n, err := second.Send([]byte("HTTP/1.1 200 OK\r\n\r\n")); err == nil {
		t.Errorf("sent %d bytes on a lost stream", n)
	}
	s.Close(second)
}

// TestSessionDetach: the goroutine of a detached stream first reads the input that the loop has
// already consumed, and then the rest. Its response wakes the loop.
func TestSessionDetach(t *testing.T) {
	s, wakeups := newSession(t, append(prefaceAndSettings(), frame(frameHeaders, flagEndHeaders, 1, post)...))
	st := s.NextReady()
	early := bytes.Clone(st.Input())
	st.Consume(len(early))
	must(s.Receive(frame(frameData, 0, 1, "bo")))
	s.Output()
	conn := s.Detach(st, early)
	must(s.Receive(frame(frameData, flagEndStream, 1, "dy")))
	if s.NextReady() != nil {
		t.Error("NextReady returned a detached stream")
	}
	text, err := io.ReadAll(io.LimitReader(conn, int64(len(early)+4)))
	if want := string(early) + "body"; err != nil || string(text) != want {
		t.Errorf("%v, read %q, want %q", err, text, want)
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"); err != nil || *wakeups != 1 {
		t.Errorf("%v, the loop was woken %d times", err, *wakeups)
	}
	if got := dataPayloads(t, s.Output()); got != "ok" {
		t.Errorf("sent %q", got)
	}
	s.GoAway(RefuseNewStreams)
	_ = conn.SetReadDeadline(time.Now())
	if _, err := conn.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
		t.Errorf("read after the end of the request: %v", err)
	}
	if s.Drained() {
		t.Error("drained before the request has ended")
	}
	_ = conn.Close()
	if !s.Drained() || *wakeups != 2 {
		t.Errorf("drained: %v, the loop was woken %d times", s.Drained(), *wakeups)
	}
}

// BenchmarkSession measures a small request, whose headers the client has sent before, and its
// response.
func BenchmarkSession(b *testing.B) {
	var text bytes.Buffer
	e := hpack.NewEncoder(&text)
	request := func() string {
		text.Reset()
		for _, f := range [][2]string{{":method", "GET"}, {":path", "/"}, {":scheme", "https"}, {":authority", "127.0.0.1:8443"}, {"user-agent", "h2load nghttp2/1.52.0"}} {
			must(e.WriteField(headerField{Name: f[0], Value: f[1]}))
		}
		return text.String()
	}
	s := NewSession(nil, ServerConfig{}, func() {})
	must(s.Receive(append(prefaceAndSettings(), frame(frameWindowUpdate, 0, 0, u32(1<<30))...)))
	must(s.Receive(frame(frameHeaders, endHeadersAndStream, 1, request())))
	s.Close(s.NextReady())
	requestFrame := frame(frameHeaders, endHeadersAndStream, 1, request())
	response := []byte("HTTP/1.1 200 OK\r\nServer: nginx\r\nDate: Thu, 24 Dec 2026 08:00:00 GMT\r\nContent-Type: text/plain\r\nContent-Length: 5\r\nX-Request-Id: 551cefcbd62a1a4e\r\n\r\nhello")
	id := uint32(1)
	b.ReportAllocs()
	for b.Loop() {
		id += 2
		binary.BigEndian.PutUint32(requestFrame[5:], id) // the stream ID in the frame header
		must(s.Receive(requestFrame))
		st := s.NextReady()
		st.Consume(len(st.Input()))
		if n, err := st.Send(response); n < len(response) || err != nil {
			b.Fatal(n, err)
		}
		s.Close(st)
		s.Output()
		s.Sent()
		if id%1000 == 1 { // keep the connection's window open
			must(s.Receive(frame(frameWindowUpdate, 0, 0, u32(1000*5))))
		}
	}
}
