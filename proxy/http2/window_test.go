package http2

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"pingd/proxy/httpconv"

	"golang.org/x/net/http2"
)

// uploader is a client that sends as much as the server's windows allow.
type uploader struct {
	server        *machine
	connWindow    int
	streamWindows map[uint32]int
}

// begin begins an upload.
func (u *uploader) begin(id uint32) {
	must(u.server.Receive(frame(frameHeaders, flagEndHeaders, id, headerBlock(":method=POST :scheme=http :path=/ :authority=a"))))
	u.streamWindows[id] = httpconv.StreamWindow
}

// round simulates a round trip: the server receives all that the windows allow, and then the client
// processes the server's output.
func (u *uploader) round(id uint32) int {
	sent := 0
	for n := min(maxFrame, u.streamWindows[id], u.connWindow); n > 0; n = min(maxFrame, u.streamWindows[id], u.connWindow) {
		must(u.server.Receive(frame(frameData, 0, id, strings.Repeat("x", n))))
		u.streamWindows[id], u.connWindow, sent = u.streamWindows[id]-n, u.connWindow-n, sent+n
	}
	fr := http2.NewFramer(io.Discard, bytes.NewReader(u.server.Swap(nil)))
	for f, err := fr.ReadFrame(); err == nil; f, err = fr.ReadFrame() {
		if w, ok := f.(*http2.WindowUpdateFrame); ok && w.StreamID == 0 {
			u.connWindow += int(w.Increment)
		} else if ok {
			u.streamWindows[w.StreamID] += int(w.Increment)
		}
	}
	return sent
}

// TestWindowsGrow: an upload that is consumed promptly may send more in a round trip than a stalled
// upload, and all uploads together stay within the limit.
func TestWindowsGrow(t *testing.T) {
	w, m := serverAfterPreface() // w is the handler, which consumes all data at once
	u := &uploader{server: m, connWindow: httpconv.ConnWindow, streamWindows: map[uint32]int{}}
	id := uint32(1)
	// Four uploads in sequence each reach the largest window, so the growth is given back at their end.
	for range 4 {
		u.begin(id)
		for range 10 {
			u.round(id)
		}
		if n := u.round(id); n < httpconv.StreamWindow+httpconv.MaxWindowGrowth-maxFrame {
			t.Fatalf("stream %d: %d bytes in a round trip", id, n)
		}
		must(m.Receive(append(frame(frameData, flagEndStream, id, ""), frame(frameReset, 0, id, u32(uint32(codeCancel)))...)))
		id += 2
	}
	// Let one window grow, then stop consuming, and fill the windows of nine streams.
	u.begin(id)
	for range 10 {
		u.round(id)
	}
	w.hold = true
	held := 0
	for range 9 {
		held += u.round(id) + u.round(id)
		id += 2
		u.begin(id)
	}
	if held < httpconv.ConnWindow/2 || held > httpconv.ConnWindow+httpconv.MaxWindowGrowth {
		t.Errorf("the server holds %d bytes", held)
	}
}

// TestBodyBuffer: the buffer of an upload stays small even if the reader never quite catches up.
func TestBodyBuffer(t *testing.T) {
	s, _ := newSession(t, append(prefaceAndSettings(), frame(frameHeaders, flagEndHeaders, 1, headerBlock(":method=POST :scheme=http :path=/ :authority=a"))...))
	st := s.NextReady()
	st.Consume(len(st.Input()))
	part := frame(frameData, 0, 1, strings.Repeat("x", maxFrame))
	must(s.Receive(part))
	for range 1000 {
		must(s.Receive(part))
		st.Consume(maxFrame)
		s.Output()
		s.Sent()
	}
	if n := cap(st.in); n > 16*maxFrame {
		t.Errorf("a buffer of %d bytes for %d unread bytes", n, len(st.Input()))
	}
}
