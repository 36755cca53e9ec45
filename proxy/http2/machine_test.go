package http2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"pingd/proxy/httpconv"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"pgregory.net/rapid"
)

// recorder records the events of a machine and consumes all bytes.
type recorder struct {
	m      *machine
	log    []string
	hold   bool // do not consume
	bodies map[uint32]*bytes.Buffer
	ended  map[uint32]bool
}

func (w *recorder) note(format string, a ...any) { w.log = append(w.log, fmt.Sprintf(format, a...)) }

func (w *recorder) Headers(s *streamState, fields []headerField, end, tooLong bool) {
	var b strings.Builder
	for _, f := range fields {
		fmt.Fprintf(&b, " %s=%s", f.Name, f.Value)
	}
	if tooLong {
		b.Reset()
		b.WriteString(" too long")
	}
	w.note("headers %d end=%v%s", s.ID, end, b.String())
	w.ended[s.ID] = w.ended[s.ID] || end
}

func (w *recorder) Data(s *streamState, p []byte, end bool) {
	if w.bodies[s.ID] == nil {
		w.bodies[s.ID] = &bytes.Buffer{}
	}
	w.bodies[s.ID].Write(p)
	w.note("data %d %q end=%v", s.ID, p[:min(len(p), 20)], end)
	w.ended[s.ID] = w.ended[s.ID] || end
	if !w.hold {
		w.m.Consume(s, len(p))
	}
}

func (w *recorder) Reset(s *streamState, code errorCode) { w.note("reset %d %v", s.ID, code) }
func (w *recorder) Window(*streamState)                  {}
func (w *recorder) GoAway(last uint32, code errorCode)   { w.note("goaway %d %v", last, code) }
func (w *recorder) events() string                       { return strings.Join(w.log, "\n") }
func newRecorder() *recorder {
	return &recorder{bodies: map[uint32]*bytes.Buffer{}, ended: map[uint32]bool{}}
}

// newRecordedServer returns a server machine that allows 10 streams, and the recorder of its
// events.
func newRecordedServer() (*recorder, *machine) {
	w := newRecorder()
	w.m = newServerMachine(w, 10)
	return w, w.m
}

// serverAfterPreface is newRecordedServer after the client's preface and settings, with the output
// discarded. Swap(nil) takes a machine's output, so these tests call it to play a peer that reads
// everything.
func serverAfterPreface() (*recorder, *machine) {
	w, m := newRecordedServer()
	must(m.Receive(prefaceAndSettings()))
	m.Swap(nil)
	return w, m
}

func prefaceAndSettings() []byte { return append([]byte(clientPreface), settingsFrame()...) }

// settingsFrame returns a SETTINGS frame. pairs alternates between identifiers and values.
func settingsFrame(pairs ...uint32) []byte {
	b := frameHeader{size: settingLen * len(pairs) / 2, kind: frameSettings}.append(nil)
	for i := 0; i < len(pairs); i += 2 {
		b = binary.BigEndian.AppendUint16(b, uint16(pairs[i]))
		b = binary.BigEndian.AppendUint32(b, pairs[i+1])
	}
	return b
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// frame returns a frame.
func frame(k frameType, flags uint8, stream uint32, payload string) []byte {
	return append(frameHeader{size: len(payload), kind: k, flags: flags, stream: stream}.append(nil), payload...)
}

// headerBlock encodes "name=value" words without using the dynamic table, so that it can be
// repeated.
func headerBlock(words string) string {
	var b bytes.Buffer
	e := hpack.NewEncoder(&b)
	for w := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(w, "=")
		must(e.WriteField(headerField{Name: name, Value: value, Sensitive: true}))
	}
	return b.String()
}

// The header blocks of two requests, and the flags of a HEADERS frame that is a complete request.
var (
	get                 = headerBlock(":method=GET :scheme=http :path=/ :authority=a")
	post                = headerBlock(":method=POST :scheme=http :path=/ :authority=a content-length=4")
	endHeadersAndStream = uint8(flagEndHeaders | flagEndStream)
)

// u32 returns n as a 4-byte payload: an error code (7 is REFUSED_STREAM, 8 is CANCEL), a stream ID
// or a window increment.
func u32(n uint32) string { return string(binary.BigEndian.AppendUint32(nil, n)) }

// errorFrames returns the RST_STREAM and GOAWAY frames in a machine's output, read by
// x/net/http2.
func errorFrames(t testing.TB, out []byte) string {
	t.Helper()
	var b strings.Builder
	fr := http2.NewFramer(io.Discard, bytes.NewReader(out))
	for {
		f, err := fr.ReadFrame()
		if errors.Is(err, io.EOF) {
			return strings.TrimSpace(b.String())
		}
		if err != nil {
			t.Fatalf("output cannot be read: %v", err)
		}
		switch f := f.(type) {
		case *http2.RSTStreamFrame:
			fmt.Fprintf(&b, " reset %d %v", f.StreamID, f.ErrCode)
		case *http2.GoAwayFrame:
			fmt.Fprintf(&b, " goaway %d %v", f.LastStreamID, f.ErrCode)
		}
	}
}

// TestFaults sends invalid frames after valid ones and checks the errors that RFC 9113 demands.
// Names begin with the section. The arguments of frame are the type, the flags, the stream and the
// payload. want is the server's reaction: "reset STREAM CODE", "goaway LAST-STREAM CODE", or
// nothing.
func TestFaults(t *testing.T) {
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	open := func(id uint32) []byte {
		return frame(frameHeaders, flagEndHeaders, id, headerBlock(":method=POST :scheme=http :path=/ :authority=a"))
	}
	for _, c := range []struct {
		name string
		send []byte
		want string
	}{
		{"4.1 unknown frames are ignored", frame(99, 0xff, 7, "what"), ""},
		{"4.1 extensions are ignored, CVE-2026-27141", join(frame(10, 0, 0, "a"), frame(11, 0, 1, "a"), frame(12, 0, 0, "a"), frame(13, 0, 1, ""), frame(14, 0, 0, ""), frame(15, 0, 0, ""), frame(16, 0, 0, "a")), ""},
		{"4.2 too large", frameHeader{size: maxFrame + 1, kind: frameData, stream: 1}.append(nil), "goaway 0 FRAME_SIZE_ERROR"},
		{"4.3 broken block", frame(frameHeaders, endHeadersAndStream, 1, "\x80"), "goaway 0 COMPRESSION_ERROR"},
		{"4.3 block ends early", frame(frameHeaders, endHeadersAndStream, 1, "\x00\x05ab"), "goaway 0 COMPRESSION_ERROR"},
		{"5.1 DATA on an idle stream", frame(frameData, 0, 1, "x"), "goaway 0 PROTOCOL_ERROR"},
		{"5.1 RST_STREAM on an idle stream", frame(frameReset, 0, 1, u32(8)), "goaway 0 PROTOCOL_ERROR"},
		{"5.1 WINDOW_UPDATE on an idle stream", frame(frameWindowUpdate, 0, 1, u32(8)), "goaway 0 PROTOCOL_ERROR"},
		{"5.1 DATA after the end", join(frame(frameHeaders, endHeadersAndStream, 1, get), frame(frameData, 0, 1, "x")), "reset 1 STREAM_CLOSED"},
		{"5.1 HEADERS after the end", join(frame(frameHeaders, endHeadersAndStream, 1, get), frame(frameHeaders, endHeadersAndStream, 1, get)), "reset 1 STREAM_CLOSED"},
		{"5.1 DATA after a reset", join(open(1), frame(frameReset, 0, 1, u32(8)), frame(frameData, 0, 1, "x")), "reset 1 STREAM_CLOSED"},
		{"5.1 HEADERS after a reset", join(open(1), frame(frameReset, 0, 1, u32(8)), frame(frameHeaders, endHeadersAndStream, 1, get)), "goaway 1 STREAM_CLOSED"},
		{"5.1 late updates are ignored", join(open(1), frame(frameReset, 0, 1, u32(8)), frame(frameWindowUpdate, 0, 1, u32(8)), frame(frameReset, 0, 1, u32(8))), ""},
		{"5.1.1 even stream ID", frame(frameHeaders, endHeadersAndStream, 2, get), "goaway 0 PROTOCOL_ERROR"},
		{"5.1.1 decreasing stream ID", join(frame(frameHeaders, endHeadersAndStream, 5, get), frame(frameHeaders, endHeadersAndStream, 3, get)), "goaway 5 PROTOCOL_ERROR"},
		{"5.3.1 HEADERS that depend on themselves", frame(frameHeaders, endHeadersAndStream|flagPriority, 1, u32(1)+"\x00"+get), "reset 1 PROTOCOL_ERROR"},
		{"5.3.1 PRIORITY that depends on itself", join(open(1), frame(framePriority, 0, 1, u32(1)+"\x00")), "reset 1 PROTOCOL_ERROR"},
		{"5.3.1 PRIORITY of an idle stream", frame(framePriority, 0, 9, u32(3)+"\x00"), ""},
		{"6.1 DATA on 0", frame(frameData, 0, 0, "x"), "goaway 0 PROTOCOL_ERROR"},
		{"6.1 padding", join(open(1), frame(frameData, flagPadded, 1, "\x05abc")), "goaway 1 PROTOCOL_ERROR"},
		{"6.1 padding without length", join(open(1), frame(frameData, flagPadded, 1, "")), "goaway 1 FRAME_SIZE_ERROR"},
		{"6.2 HEADERS on 0", frame(frameHeaders, endHeadersAndStream, 0, get), "goaway 0 PROTOCOL_ERROR"},
		{"6.2 priority missing", frame(frameHeaders, endHeadersAndStream|flagPriority, 1, "abc"), "goaway 0 FRAME_SIZE_ERROR"},
		{"6.3 PRIORITY on 0", frame(framePriority, 0, 0, "12345"), "goaway 0 PROTOCOL_ERROR"},
		{"6.3 PRIORITY size", join(open(1), frame(framePriority, 0, 1, "1234")), "reset 1 FRAME_SIZE_ERROR"},
		{"6.4 RST_STREAM on 0", frame(frameReset, 0, 0, u32(8)), "goaway 0 PROTOCOL_ERROR"},
		{"6.4 RST_STREAM size", join(open(1), frame(frameReset, 0, 1, "x")), "goaway 1 FRAME_SIZE_ERROR"},
		{"6.5 SETTINGS on a stream", frame(frameSettings, 0, 1, ""), "goaway 0 PROTOCOL_ERROR"},
		{"6.5 SETTINGS size", frame(frameSettings, 0, 0, "x"), "goaway 0 FRAME_SIZE_ERROR"},
		{"6.5 acknowledged with content", frame(frameSettings, flagAck, 0, "123456"), "goaway 0 FRAME_SIZE_ERROR"},
		{"6.5.2 push", settingsFrame(setPush, 2), "goaway 0 PROTOCOL_ERROR"},
		{"6.5.2 window", settingsFrame(setWindow, 1<<31), "goaway 0 FLOW_CONTROL_ERROR"},
		{"6.5.2 frame", settingsFrame(setFrame, 1<<24), "goaway 0 PROTOCOL_ERROR"},
		{"6.5.2 frame, small", settingsFrame(setFrame, 100), "goaway 0 PROTOCOL_ERROR"},
		{"6.5.2 frame of 0 bytes, CVE-2026-33814", settingsFrame(setFrame, 0), "goaway 0 PROTOCOL_ERROR"},
		{"6.5.2 unknown", settingsFrame(0xff, 100), ""},
		{"RFC 8441 section 3", settingsFrame(setConnect, 2), "goaway 0 PROTOCOL_ERROR"},
		{"6.6 PUSH_PROMISE", join(open(1), frame(framePush, flagEndHeaders, 1, u32(2))), "goaway 1 PROTOCOL_ERROR"},
		{"6.7 PING on a stream", frame(framePing, 0, 1, "12345678"), "goaway 0 PROTOCOL_ERROR"},
		{"6.7 PING size", frame(framePing, 0, 0, "1234"), "goaway 0 FRAME_SIZE_ERROR"},
		{"6.8 GOAWAY on a stream", frame(frameGoAway, 0, 1, "12345678"), "goaway 0 PROTOCOL_ERROR"},
		{"6.8 GOAWAY size", frame(frameGoAway, 0, 0, "1234"), "goaway 0 FRAME_SIZE_ERROR"},
		{"6.9 zero increment for the connection", frame(frameWindowUpdate, 0, 0, u32(0)), "goaway 0 PROTOCOL_ERROR"},
		{"6.9 zero increment for a stream", join(open(1), frame(frameWindowUpdate, 0, 1, u32(0))), "reset 1 PROTOCOL_ERROR"},
		{"6.9 size", frame(frameWindowUpdate, 0, 0, "123"), "goaway 0 FRAME_SIZE_ERROR"},
		{"6.9.1 the connection's window", frame(frameWindowUpdate, 0, 0, u32(maxWindow)), "goaway 0 FLOW_CONTROL_ERROR"},
		{"6.9.1 a stream's window", join(open(1), frame(frameWindowUpdate, 0, 1, u32(maxWindow))), "reset 1 FLOW_CONTROL_ERROR"},
		{"6.9.2 all windows", join(open(1), frame(frameWindowUpdate, 0, 1, u32(1)), settingsFrame(setWindow, maxWindow)), "goaway 1 FLOW_CONTROL_ERROR"},
		{"6.10 CONTINUATION alone", frame(frameContinuation, flagEndHeaders, 1, get), "goaway 0 PROTOCOL_ERROR"},
		{"6.10 interrupted", join(frame(frameHeaders, flagEndStream, 1, get[:2]), frame(framePing, 0, 0, "12345678")), "goaway 0 PROTOCOL_ERROR"},
		{"6.10 another stream", join(frame(frameHeaders, flagEndStream, 1, get[:2]), frame(frameContinuation, flagEndHeaders, 3, get[2:])), "goaway 0 PROTOCOL_ERROR"},
		{"8.1 trailers without an end", join(open(1), frame(frameHeaders, flagEndHeaders, 1, headerBlock("a=b"))), "reset 1 PROTOCOL_ERROR"},
		{"8.1 pseudo in trailers", join(open(1), frame(frameHeaders, endHeadersAndStream, 1, get)), "reset 1 PROTOCOL_ERROR"},
		{"8.1.1 more than announced", join(frame(frameHeaders, flagEndHeaders, 1, post), frame(frameData, 0, 1, "12345")), "reset 1 PROTOCOL_ERROR"},
		{"8.1.1 less than announced", join(frame(frameHeaders, flagEndHeaders, 1, post), frame(frameData, flagEndStream, 1, "123")), "reset 1 PROTOCOL_ERROR"},
		{"8.1.1 less, with trailers", join(frame(frameHeaders, flagEndHeaders, 1, post), frame(frameHeaders, endHeadersAndStream, 1, headerBlock("a=b"))), "reset 1 PROTOCOL_ERROR"},
		{"8.1.1 announced body is missing", frame(frameHeaders, endHeadersAndStream, 1, post), "reset 1 PROTOCOL_ERROR"},
		{"8.1.1 two lengths", frame(frameHeaders, flagEndHeaders, 1, post+headerBlock("content-length=5")), "reset 1 PROTOCOL_ERROR"},
		{"8.1.1 odd length", frame(frameHeaders, flagEndHeaders, 1, get+headerBlock("content-length=+5")), "reset 1 PROTOCOL_ERROR"},
	} {
		for _, size := range []int{1 << 20, 1} { // in one piece and byte by byte
			_, m := serverAfterPreface()
			var err error
			for rest := c.send; len(rest) > 0 && err == nil; {
				n := min(size, len(rest))
				err = m.Receive(rest[:n])
				rest = rest[n:]
			}
			if got := errorFrames(t, m.Output()); got != c.want || (err != nil) != strings.HasPrefix(c.want, "goaway") {
				t.Errorf("%s: got %q, %v, want %q", c.name, got, err, c.want)
			}
			if err != nil && m.Receive([]byte("more")) != err {
				t.Errorf("%s: the machine continues after an error", c.name)
			}
		}
	}
}

// TestInvalidPreface: a connection must begin with the preface and a SETTINGS frame.
func TestInvalidPreface(t *testing.T) {
	_, m := newRecordedServer()
	if err := m.Receive([]byte("GET / HTTP/1.1\r\n")); err == nil || errorFrames(t, m.Output()) != "goaway 0 PROTOCOL_ERROR" {
		t.Error(err)
	}
	_, m = newRecordedServer()
	if err := m.Receive(append([]byte(clientPreface), frame(framePing, 0, 0, "12345678")...)); err == nil {
		t.Error("PING before SETTINGS is accepted")
	}
	_, m = newRecordedServer()
	if err := m.Receive(append([]byte(clientPreface), frame(frameSettings, flagAck, 0, "")...)); err == nil || m.HasSettings() {
		t.Error("a SETTINGS acknowledgment is accepted as the first frame")
	}
}

// TestLimits checks the bounds of memory and concurrency for a client.
func TestLimits(t *testing.T) {
	t.Run("streams", func(t *testing.T) {
		w, m := serverAfterPreface()
		for id := uint32(1); id < 23; id += 2 {
			must(m.Receive(frame(frameHeaders, endHeadersAndStream, id, get)))
		}
		if got := errorFrames(t, m.Output()); got != "reset 21 REFUSED_STREAM" || m.StreamCount() != 10 || len(w.log) != 10 {
			t.Errorf("%q, %d streams", got, m.StreamCount())
		}
	})
	t.Run("header block", func(t *testing.T) {
		_, m := serverAfterPreface()
		must(m.Receive(frame(frameHeaders, flagEndStream, 1, get)))
		var err error
		for i := 0; err == nil && i < 100; i++ {
			err = m.Receive(frame(frameContinuation, 0, 1, headerBlock("x="+strings.Repeat("y", 9000))))
		}
		var ce *connectionError
		if !errors.As(err, &ce) || ce.Code != codeEnhanceYourCalm {
			t.Error(err)
		}
	})
	t.Run("header list", func(t *testing.T) {
		w, m := serverAfterPreface()
		// References to a table entry: few bytes, many fields.
		var b bytes.Buffer
		e := hpack.NewEncoder(&b)
		for range 2000 {
			must(e.WriteField(headerField{Name: "x", Value: strings.Repeat("y", 100)}))
		}
		must(m.Receive(frame(frameHeaders, endHeadersAndStream, 1, get+b.String())))
		if w.events() != "headers 1 end=true too long" {
			t.Errorf("%.100s", w.events())
		}
		must(m.Receive(frame(frameHeaders, endHeadersAndStream, 3, get))) // the next request is not affected
		if len(w.log) != 2 || !strings.HasPrefix(w.log[1], "headers 3 end=true :method=GET") {
			t.Errorf("%.200s", w.events())
		}
	})
	t.Run("unread output", func(t *testing.T) {
		_, m := serverAfterPreface()
		var err error
		for i := 0; err == nil && i < 1<<17; i++ {
			err = m.Receive(frame(framePing, 0, 0, "12345678"))
		}
		if err == nil || len(m.Output()) > 2*maxOutput {
			t.Errorf("%d bytes of output, %v", len(m.Output()), err)
		}
	})
	t.Run("body that is not consumed", func(t *testing.T) {
		w, m := serverAfterPreface()
		w.hold = true
		must(m.Receive(frame(frameHeaders, flagEndHeaders, 1, headerBlock(":method=POST :scheme=http :path=/ :authority=a"))))
		part := frame(frameData, 0, 1, strings.Repeat("x", maxFrame))
		for range httpconv.StreamWindow / maxFrame {
			must(m.Receive(part))
		}
		must(m.Receive(part))
		if got := errorFrames(t, m.Output()); got != "reset 1 FLOW_CONTROL_ERROR" || w.bodies[1].Len() != httpconv.StreamWindow {
			t.Errorf("%q after %d bytes", got, w.bodies[1].Len())
		}
	})
}

// TestFloods sends frames that cost the client little, until the server ends the connection. Output
// is read at once: it is the work that must be bounded here, not memory.
//
// A client may send overheadAllowance frames without content in a minute, and overheadCredit more
// for each useful frame, such as the HEADERS of an upload.
func TestFloods(t *testing.T) {
	request := func(id uint32) []byte { return frame(frameHeaders, endHeadersAndStream, id, get) }
	upload := func(id uint32) []byte {
		return frame(frameHeaders, flagEndHeaders, id, headerBlock(":method=POST :scheme=http :path=/ :authority=a"))
	}
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	for _, c := range []struct {
		name        string
		before      []byte                 // sent once
		send        func(id uint32) []byte // sent until the end, with a new stream ID each time
		maxAccepted int                    // repetitions that may be accepted
	}{
		{"rapid reset, CVE-2023-44487", nil, func(id uint32) []byte { return join(request(id), frame(frameReset, 0, id, u32(8))) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset, CVE-2025-8671: empty WINDOW_UPDATE", nil, func(id uint32) []byte { return join(request(id), frame(frameWindowUpdate, 0, id, u32(0))) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset: window overflow", nil, func(id uint32) []byte { return join(request(id), frame(frameWindowUpdate, 0, id, u32(maxWindow))) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset: PRIORITY of 4 bytes", nil, func(id uint32) []byte { return join(request(id), frame(framePriority, 0, id, u32(0))) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset: PRIORITY on itself", nil, func(id uint32) []byte { return join(request(id), frame(framePriority, 0, id, u32(id)+"\x00")) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset: HEADERS after the end", nil, func(id uint32) []byte { return join(request(id), request(id)) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset: DATA after the end", nil, func(id uint32) []byte { return join(request(id), frame(frameData, 0, id, "x")) }, httpconv.ResetAllowance + 1},
		{"MadeYouReset: too much DATA", nil, func(id uint32) []byte {
			return join(frame(frameHeaders, flagEndHeaders, id, post), frame(frameData, 0, id, "12345"))
		}, httpconv.ResetAllowance + 1},
		{"reset flood, CVE-2019-9514: invalid requests", nil, func(id uint32) []byte { return frame(frameHeaders, endHeadersAndStream, id, post) }, httpconv.ResetAllowance + 1},
		{"CONTINUATION flood, CVE-2023-45288", frame(frameHeaders, flagEndStream, 1, get), func(uint32) []byte { return frame(frameContinuation, 0, 1, strings.Repeat("x", 1000)) }, maxHeaderBlock / 1000},
		{"CONTINUATION flood: empty frames", frame(frameHeaders, flagEndStream, 1, get), func(uint32) []byte { return frame(frameContinuation, 0, 1, "") }, overheadAllowance},
		{"PING flood, CVE-2019-9512", nil, func(uint32) []byte { return frame(framePing, 0, 0, "12345678") }, overheadAllowance},
		{"SETTINGS flood, CVE-2019-9515", nil, func(uint32) []byte { return settingsFrame(setWindow, 100) }, overheadAllowance},
		{"PRIORITY flood, CVE-2019-9513", upload(1), func(uint32) []byte { return frame(framePriority, 0, 1, u32(0)+"\x00") }, overheadAllowance + overheadCredit},
		{"WINDOW_UPDATE flood", upload(1), func(uint32) []byte { return frame(frameWindowUpdate, 0, 1, u32(1)) }, overheadAllowance + overheadCredit},
		{"empty frames flood, CVE-2019-9518", upload(1), func(uint32) []byte { return frame(frameData, 0, 1, "") }, overheadAllowance + overheadCredit},
		{"unknown frames", nil, func(uint32) []byte { return frame(99, 0, 0, "") }, overheadAllowance},
	} {
		_, m := serverAfterPreface()
		must(m.Receive(c.before))
		var err error
		n := 0
		for id := uint32(3); err == nil && n <= 2*c.maxAccepted; id += 2 {
			err = m.Receive(c.send(id))
			m.Swap(nil)
			n++
		}
		var ce *connectionError
		if !errors.As(err, &ce) || ce.Code != codeEnhanceYourCalm || n > c.maxAccepted+1 {
			t.Errorf("%s: %v after %d repetitions, want an end after %d", c.name, err, n, c.maxAccepted)
		}
	}
}

// TestDataDribble: a client that opens its window byte by byte makes the server send a
// frame for each (CVE-2019-9511).
func TestDataDribble(t *testing.T) {
	w, m := serverAfterPreface()
	must(m.Receive(append(settingsFrame(setWindow, 0), frame(frameHeaders, endHeadersAndStream, 1, get)...)))
	s := m.OpenStreams()[0]
	m.AddField(":status", "200", false)
	m.Headers(s, false)
	body, sent := make([]byte, 1<<20), 0
	var err error
	for err == nil && sent < 1<<15 {
		err = m.Receive(frame(frameWindowUpdate, 0, 1, u32(1)))
		sent += m.Data(s, body[sent:], true)
		m.Swap(nil)
	}
	if err == nil || sent > overheadAllowance+2*overheadCredit {
		t.Errorf("%v after %d frames of one byte\n%s", err, sent, w.events())
	}
}

// TestHonestOverhead: a client may acknowledge each frame of a long response, for the stream
// and the connection, and send a PING with it, as gRPC does.
func TestHonestOverhead(t *testing.T) {
	_, m := serverAfterPreface()
	must(m.Receive(frame(frameHeaders, endHeadersAndStream, 1, get)))
	s := m.OpenStreams()[0]
	m.AddField(":status", "200", false)
	m.Headers(s, false)
	for i := range 2 * overheadAllowance {
		if n := m.Data(s, []byte("0123456789"), false); n != 10 {
			t.Fatalf("frame %d: %d bytes sent", i, n)
		}
		m.Swap(nil)
		must(m.Receive(append(frame(frameWindowUpdate, 0, 0, u32(10)), frame(frameWindowUpdate, 0, 1, u32(10))...)))
		must(m.Receive(frame(framePing, 0, 0, "12345678")))
	}
	for range 3 { // minutes with nothing but PINGs
		m.ResetAbuseCounters()
		for range overheadAllowance - 1 {
			must(m.Receive(frame(framePing, 0, 0, "12345678")))
			m.Swap(nil)
		}
	}
}

// TestLegitimateCancels: a client keeps its connection if it cancels requests at a moderate rate,
// such as a browser that leaves pages with many slow images, or a client that cancels its long
// polls.
func TestLegitimateCancels(t *testing.T) {
	_, m := serverAfterPreface()
	id := uint32(1)
	for range 60 { // minutes
		for range httpconv.ResetAllowance {
			must(m.Receive(append(frame(frameHeaders, endHeadersAndStream, id, get), frame(frameReset, 0, id, u32(8))...)))
			m.Swap(nil)
			id += 2
		}
		m.ResetAbuseCounters()
	}
}

// TestGoAway: requests sent before GOAWAY are served, later ones are not, and the client
// can tell which.
func TestGoAway(t *testing.T) {
	w, m := serverAfterPreface()
	must(m.Receive(frame(frameHeaders, endHeadersAndStream, 1, get)))
	m.GoAway(AcceptStreamsInFlight)
	must(m.Receive(frame(frameHeaders, endHeadersAndStream, 3, get)))
	m.GoAway(RefuseNewStreams)
	must(m.Receive(frame(frameHeaders, endHeadersAndStream, 5, get)))
	if got, want := errorFrames(t, m.Output()), fmt.Sprintf("goaway %d NO_ERROR goaway 3 NO_ERROR", maxStreamID); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if len(w.log) != 2 || !m.SentFinalGoAway() || m.CanOpenEventually() {
		t.Error(w.events())
	}
	must(m.Receive(frame(frameGoAway, 0, 0, u32(0)+u32(0)))) // the client sends GOAWAY, too
	if w.log[2] != "goaway 0 NO_ERROR" {
		t.Error(w.events())
	}
}

// exchange passes output between two machines, in pieces.
func exchange(t *rapid.T, a, b *machine) {
	for len(a.Output()) > 0 || len(b.Output()) > 0 {
		for _, d := range []struct{ from, to *machine }{{a, b}, {b, a}} {
			for out := d.from.Swap(nil); len(out) > 0; {
				n := rapid.IntRange(1, len(out)).Draw(t, "piece")
				if err := d.to.Receive(out[:n]); err != nil {
					t.Fatalf("%v", err)
				}
				out = out[n:]
			}
		}
	}
}

// TestTwoMachines: bodies arrive complete and in order, however they are split, and both
// machines remove the streams.
func TestTwoMachines(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		client, server := newRecorder(), newRecorder()
		client.m, server.m = newClientMachine(client), newServerMachine(server, 10)
		exchange(t, client.m, server.m)
		n := rapid.IntRange(1, 5).Draw(t, "streams")
		sent := map[*streamState]string{}
		for i := range n {
			s := client.m.Open()
			if s == nil {
				t.Fatal("no stream")
			}
			client.m.AddField(":method", "POST", false)
			client.m.AddField(":path", fmt.Sprintf("/%d", i), false)
			client.m.AddField("x-long", strings.Repeat("v", rapid.IntRange(0, 30_000).Draw(t, "field")), false)
			client.m.Headers(s, false)
			sent[s] = strings.Repeat(string(rune('a'+i)), rapid.IntRange(0, 300_000).Draw(t, "body"))
		}
		left := map[*streamState]string{}
		for s, b := range sent {
			left[s] = b
		}
		for len(left) > 0 {
			for s, b := range left {
				k := client.m.Data(s, []byte(b), true)
				left[s] = b[k:]
				if left[s] == "" {
					delete(left, s)
				}
			}
			exchange(t, client.m, server.m)
		}
		for s, b := range sent {
			got := server.bodies[s.ID]
			bodyOK := (got == nil && b == "") || (got != nil && got.String() == b)
			if !bodyOK || !server.ended[s.ID] {
				t.Fatalf("stream %d: %d bytes arrived, ended %v", s.ID, got.Len(), server.ended[s.ID])
			}
		}
		for _, s := range server.m.OpenStreams() {
			server.m.AddField(":status", "200", false)
			server.m.Headers(s, false)
			server.m.AddField("trailer", "1", false)
			server.m.Headers(s, true)
		}
		exchange(t, client.m, server.m)
		if client.m.StreamCount() != 0 || server.m.StreamCount() != 0 {
			t.Fatalf("%d and %d streams remain", client.m.StreamCount(), server.m.StreamCount())
		}
	})
}

// TestResponses tests the events that only a client has.
func TestResponses(t *testing.T) {
	client := func() (*recorder, *machine, *streamState) {
		w := newRecorder()
		w.m = newClientMachine(w)
		must(w.m.Receive(settingsFrame()))
		s := w.m.Open()
		w.m.AddField(":method", "GET", false)
		w.m.Headers(s, true)
		w.m.Swap(nil)
		return w, w.m, s
	}
	ok := headerBlock(":status=200 content-length=3")
	for _, c := range []struct {
		name string
		send []byte
		log  string // the events that the handler gets
		want string // the error frames that the client sends
	}{
		{"interim", bytes.Join([][]byte{frame(frameHeaders, flagEndHeaders, 1, headerBlock(":status=103")), frame(frameHeaders, endHeadersAndStream, 1, headerBlock(":status=204"))}, nil), "headers 1 end=false :status=103\nheaders 1 end=true :status=204", ""},
		{"HEAD has a length and no body", frame(frameHeaders, endHeadersAndStream, 1, ok), "headers 1 end=true :status=200 content-length=3", ""},
		{"a body", append(frame(frameHeaders, flagEndHeaders, 1, ok), frame(frameData, flagEndStream, 1, "abc")...), "headers 1 end=false :status=200 content-length=3\ndata 1 \"abc\" end=true", ""},
		{"too short", append(frame(frameHeaders, flagEndHeaders, 1, ok), frame(frameData, flagEndStream, 1, "ab")...), "headers 1 end=false :status=200 content-length=3\nreset 1 PROTOCOL_ERROR", "reset 1 PROTOCOL_ERROR"},
		{"interim that ends", frame(frameHeaders, endHeadersAndStream, 1, headerBlock(":status=103")), "reset 1 PROTOCOL_ERROR", "reset 1 PROTOCOL_ERROR"},
		{"a body before the headers", frame(frameData, 0, 1, "x"), "reset 1 PROTOCOL_ERROR", "reset 1 PROTOCOL_ERROR"},
		{"a stream opened by the server", frame(frameHeaders, endHeadersAndStream, 2, ok), "", "goaway 0 PROTOCOL_ERROR"},
		{"a push", frame(framePush, flagEndHeaders, 1, u32(2)+get), "", "goaway 0 PROTOCOL_ERROR"},
		{"refused", frame(frameReset, 0, 1, u32(7)), "reset 1 REFUSED_STREAM", ""},
	} {
		w, m, _ := client()
		_ = m.Receive(c.send)
		if got := errorFrames(t, m.Output()); got != c.want || w.events() != c.log {
			t.Errorf("%s: got %q and\n%s\nwant %q", c.name, got, w.events(), c.want)
		}
	}
	_, m, s := client()
	m.Reset(s, codeCancel)
	must(m.Receive(frame(frameHeaders, endHeadersAndStream, 1, ok))) // sent before the reset arrived
	if got := errorFrames(t, m.Output()); got != "reset 1 CANCEL" {
		t.Error(got)
	}
	must(m.Receive(frame(frameGoAway, 0, 0, u32(1)+u32(0))))
	if m.Open() != nil || m.CanOpenEventually() {
		t.Error("opened a stream after GOAWAY")
	}
}

// FuzzServer: no input crashes a server or exceeds its memory limits, and x/net/http2 can
// read the output.
func FuzzServer(f *testing.F) {
	f.Add(frame(frameHeaders, endHeadersAndStream, 1, get))
	f.Add(append(frame(frameHeaders, flagEndHeaders, 1, post), frame(frameData, flagEndStream|flagPadded, 1, "\x00abcd")...))
	f.Add(append(frame(frameHeaders, flagEndStream, 1, get[:3]), frame(frameContinuation, flagEndHeaders, 1, get[3:])...))
	f.Add(settingsFrame(setWindow, 5, setTableSize, 0, setFrame, 20000))
	f.Fuzz(func(t *testing.T, b []byte) {
		w, m := serverAfterPreface()
		w.hold = true
		_ = m.Receive(b)
		for _, s := range m.OpenStreams() {
			m.AddField(":status", "200", false)
			m.Headers(s, false)
			m.Data(s, make([]byte, 100_000), true)
		}
		if len(m.in) > maxFrame+frameHeaderLen || len(m.block.bytes) > maxHeaderBlock || m.StreamCount() > 10 {
			t.Fatalf("buffers %d and %d bytes, %d streams", len(m.in), len(m.block.bytes), m.StreamCount())
		}
		held := 0
		for _, body := range w.bodies {
			held += body.Len()
		}
		if held > httpconv.ConnWindow {
			t.Fatalf("%d bytes of bodies", held)
		}
		errorFrames(t, m.Output())
	})
}
