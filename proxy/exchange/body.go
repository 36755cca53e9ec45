package exchange

import "pingd/proxy/http1"

// maxReplayBody is how much of a request body is saved for a retry, in addition to the part that
// arrived with the headers.
const maxReplayBody = 64 << 10

// requestBody is the state of a request body that is being forwarded to a backend.
type requestBody struct {
	kind       http1.BodyKind
	left       int64 // bytes that remain of a body with a Content-Length
	chunked    http1.Chunked
	done       bool   // the end of the body has been read from the client
	replayable bool   // the request may be retried, so the body is saved
	dropped    bool   // a part was forwarded without being saved, so no retry is possible
	saved      []byte // the parts that arrived after the read that completed the headers
}

// begin prepares b for the body of req, whose headers have just been parsed.
func (b *requestBody) begin(req *http1.Request) {
	b.kind, b.left = req.Body()
	b.done = b.kind == http1.NoBody
	b.dropped, b.replayable = false, false
	b.saved = b.saved[:0]
	if b.kind == http1.ChunkedBody {
		b.chunked.Reset(false /* response */)
	}
}

// consume advances over p and returns how many of its bytes belong to the body.
func (b *requestBody) consume(p []byte) (int, *http1.Error) {
	switch {
	case b.done:
		return 0, nil
	case b.kind == http1.Length:
		n := min(int64(len(p)), b.left)
		b.left -= n
		b.done = b.left == 0
		return int(n), nil
	}
	n, done, err := b.chunked.Scan(p)
	b.done = done
	return n, err
}

// save records that p is being forwarded, and keeps a copy if a retry may need it.
func (b *requestBody) save(p []byte) {
	if !b.replayable || b.dropped || len(b.saved)+len(p) > maxReplayBody {
		b.dropped, b.saved = true, b.saved[:0]
		return
	}
	b.saved = append(b.saved, p...)
}
