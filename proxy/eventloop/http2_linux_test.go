//go:build amd64 || arm64

package eventloop

import (
	"bytes"
	"testing"

	xhttp2 "golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"pingd/proxy/http2"
)

// uploadFrames returns the frames with which a client opens a connection and sends the first n bytes of
// an upload.
func uploadFrames(n int) []byte {
	var b, block bytes.Buffer
	b.WriteString(xhttp2.ClientPreface)
	f, e := xhttp2.NewFramer(&b, nil), hpack.NewEncoder(&block)
	for _, h := range []hpack.HeaderField{{Name: ":method", Value: "PUT"}, {Name: ":path", Value: "/"}, {Name: ":scheme", Value: "https"}, {Name: ":authority", Value: "h"}, {Name: "content-length", Value: "1000000"}} {
		_ = e.WriteField(h)
	}
	_ = f.WriteSettings()
	_ = f.WriteHeaders(xhttp2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true})
	for ; n > 0; n -= 16 << 10 {
		_ = f.WriteData(1 /* stream */, false /* endStream */, make([]byte, min(n, 16<<10)))
	}
	return b.Bytes()
}

// TestWindowIsReturned: once a slow backend has accepted a part of an upload, the client gets a
// WINDOW_UPDATE, even though it sends nothing that would make the loop write.
func TestWindowIsReturned(t *testing.T) {
	h2 := &h2Conn{Session: http2.NewSession(nil, http2.ServerConfig{}, func() {}), owner: &client{loop: new(loop)}}
	if err := h2.Receive(uploadFrames(100 << 10)); err != nil {
		t.Fatal(err)
	}
	request := &h2Request{conn: h2, stream: h2.NextReady()}
	// Discard the server's first frames. An update is due once half of the stream's window of 128 KiB
	// has been consumed.
	h2.Output()
	h2.Sent()
	for _, c := range []struct {
		consumed   int
		wantUpdate bool
	}{{1000, false}, {99 << 10, true}} {
		request.inputInUse = c.consumed
		request.consumeUsedInput()
		if h2.flushQueued != c.wantUpdate || (len(h2.Output()) > 0) != c.wantUpdate {
			t.Errorf("after %d bytes: flushQueued is %v", c.consumed, h2.flushQueued)
		}
	}
}
