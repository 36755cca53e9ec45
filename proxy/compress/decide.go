package compress

import (
	"bytes"
	"strings"

	"pingd/proxy/http1"
)

// Decision says how to treat one response.
type Decision struct {
	// Coding is the coding to compress the body with, or 0 for none.
	Coding Coding
	// Vary means that "Vary: Accept-Encoding" must be added, because the response depends on that
	// header and does not say so yet (RFC 9110 section 12.5.5).
	Vary bool
	// Weak means that the strong ETag must be made weak, because it describes the uncompressed
	// bytes (RFC 9110 section 8.8.3.3).
	Weak bool
}

// responseTraits summarizes the response headers that affect compression.
type responseTraits struct {
	contentTypes int    // number of Content-Type headers
	mediaType    []byte // from the last Content-Type header
	etag         []byte
	noTransform  bool // the body must not be changed
	hasVary      bool // a Vary header covers Accept-Encoding
}

// Decide returns how to treat a response. req was parsed from reqBuf, and resp from respBuf.
func (c *Compressor) Decide(req *http1.Request, reqBuf []byte, resp *http1.Response, respBuf []byte) Decision {
	var t responseTraits
	resp.Each(respBuf, func(name, value []byte) bool { t.addHeader(name, value); return true })
	if resp.Status == 304 {
		// A 304 refers to the response in the client's cache. That response was compressed if the
		// client sent the weak form of this ETag (RFC 9110 section 15.4.5).
		clientTags := req.Value(reqBuf, "if-none-match")
		return Decision{Vary: !t.hasVary, Weak: isStrongETag(t.etag) && bytes.Contains(clientTags, append([]byte("W/"), t.etag...))}
	}
	kind, size := resp.Body(req.Method)
	switch {
	case resp.Status < 200, resp.Status == 204, resp.Status == 205, resp.Status == 206: // no content, or only a range of it
		return Decision{}
	case kind == http1.Length && size < c.options.MinSize, kind == http1.NoBody && req.Method != http1.HEAD: // too small
		return Decision{}
	case t.noTransform || t.contentTypes != 1 || !c.isCompressible(t.mediaType):
		return Decision{}
	}
	d := Decision{Vary: !t.hasVary}
	// HTTP/1.0 has no chunked encoding, so the client could not distinguish the end of a compressed
	// body from a lost connection.
	if req.Method != http1.HEAD && req.Minor() > 0 {
		d.Coding = c.chooseCoding(req, reqBuf)
		d.Weak = d.Coding != 0 && isStrongETag(t.etag)
	}
	return d
}

// addHeader records one response header. A body must not be changed if it is already encoded, is a
// range, has a checksum, or is marked no-transform. The switch on the length of the name avoids
// most comparisons; names of equal length share a case.
func (t *responseTraits) addHeader(name, value []byte) {
	switch len(name) {
	case len("vary"):
		switch {
		case foldEqual(name, "vary"):
			t.hasVary = t.hasVary || listContains(value, "accept-encoding") || listContains(value, "*")
		case foldEqual(name, "etag"):
			t.etag = value
		}
	case len("digest"):
		t.noTransform = t.noTransform || foldEqual(name, "digest")
	case len("trailer"):
		// A digest in the trailers describes the uncompressed body.
		t.noTransform = t.noTransform || (foldEqual(name, "trailer") && containsFold(value, "digest"))
	case len("content-md5"):
		t.noTransform = t.noTransform || foldEqual(name, "content-md5") || foldEqual(name, "repr-digest")
	case len("content-type"):
		if foldEqual(name, "content-type") {
			media, _, _ := bytes.Cut(value, []byte(";"))
			t.contentTypes++
			t.mediaType = trimSpace(media)
		}
	case len("content-range"):
		t.noTransform = t.noTransform || foldEqual(name, "content-range") || (foldEqual(name, "cache-control") && containsFold(value, "no-transform"))
	case len("content-digest"):
		t.noTransform = t.noTransform || foldEqual(name, "content-digest")
	case len("content-encoding"):
		t.noTransform = t.noTransform || foldEqual(name, "content-encoding")
	}
}

// chooseCoding returns the best coding that the client accepts. It returns 0 for a range request
// and for a request with Cache-Control: no-transform.
func (c *Compressor) chooseCoding(req *http1.Request, buf []byte) Coding {
	var accept acceptEncoding
	allowed := true
	req.Each(buf, func(name, value []byte) bool {
		switch {
		case foldEqual(name, "accept-encoding"):
			accept.parse(value)
		case foldEqual(name, "range"), foldEqual(name, "cache-control") && containsFold(value, "no-transform"):
			allowed = false
		}
		return allowed
	})
	if !allowed {
		return 0
	}
	return accept.best(c.options.Codings)
}

// isCompressible reports whether Options.Types includes a media type.
func (c *Compressor) isCompressible(media []byte) bool {
	for _, t := range c.options.Types {
		prefix, wildcard := strings.CutSuffix(t, "*")
		switch {
		case foldEqual(media, t):
			return true
		case wildcard && len(media) > len(prefix) && foldEqual(media[:len(prefix)], prefix) && !foldEqual(media, "text/event-stream"):
			return true
		}
	}
	return false
}

// validType reports whether t is type/subtype or type/*.
func validType(t string) bool {
	kind, sub, ok := strings.Cut(t, "/")
	return ok && http1.IsToken(kind) && kind != "*" && http1.IsToken(sub)
}

// isStrongETag reports whether etag is a strong entity tag.
func isStrongETag(etag []byte) bool { return len(etag) > 1 && etag[0] == '"' }

// listContains reports whether a comma-separated list contains item, ignoring case. item must be in
// lower case.
func listContains(list []byte, item string) bool {
	for more := true; more; {
		var element []byte
		element, list, more = bytes.Cut(list, []byte(","))
		if foldEqual(trimSpace(element), item) {
			return true
		}
	}
	return false
}

// containsFold reports whether b contains s, ignoring case. s must be in lower case.
func containsFold(b []byte, s string) bool {
	for i := range len(b) - len(s) + 1 {
		if foldEqual(b[i:i+len(s)], s) {
			return true
		}
	}
	return false
}
