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
		_ = f.WriteData(1, false, make([]byte, min(n, 16<<10)))
	}
	return b.Bytes()
}

// TestWindowIsReturned: once a slow backend has accepted a part of an upload, the client gets a
// WINDOW_UPDATE, even though it sends nothing that would make the loop write.
func TestWindowIsReturned(t *testing.T) {
	x := &h2Conn{Session: http2.NewSession(nil, http2.ServerConfig{}, func() {}), owner: &client{loop: new(loop)}}
	if err := x.Receive(uploadFrames(100 << 10)); err != nil {
		t.Fatal(err)
	}
	p := &h2Request{conn: x, stream: x.NextReady()}
	x.Output()
	x.Sent()
	for _, c := range []struct {
		consumed   int
		wantUpdate bool
	}{{1000, false}, {99 << 10, true}} {
		p.inputInUse = c.consumed
		p.consumeUsedInput()
		if x.flushQueued != c.wantUpdate || (len(x.Output()) > 0) != c.wantUpdate {
			t.Errorf("after %d bytes: flushQueued is %v", c.consumed, x.flushQueued)
		}
	}
}
