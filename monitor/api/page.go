package api

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"net/http"
	"path"
	"strings"
)

//go:embed page
var pageFiles embed.FS

// pageSource lists the files that are served together at one URL.
type pageSource struct {
	url   string
	files []string
}

// pageSources lists the URLs of the page. The script consists of several files but is served as one
// module, because each request costs a round trip. The last file starts the page.
var pageSources = []pageSource{
	{"/", []string{"index.html"}},
	{"/app.css", []string{"app.css"}},
	{"/app.js", []string{"js/format.js", "js/data.js", "js/chart.js", "js/pointer.js", "js/map.js", "js/details.js", "js/tables.js", "js/alerts.js", "js/app.js"}},
}

func (s pageSource) read() []byte {
	var all []byte
	for _, name := range s.files {
		raw, err := pageFiles.ReadFile("page/" + name)
		if err != nil {
			panic(fmt.Sprintf("embedded %s: %v", name, err)) // cannot happen: the files are embedded
		}
		all = append(all, minify(raw)...)
	}
	return all
}

// minify removes indentation, empty lines and comment lines, which make up a sixth of the
// transferred size. That is safe because no string in the page spans several lines.
func minify(raw []byte) []byte {
	var out []byte
	for line := range bytes.Lines(raw) {
		line = bytes.TrimLeft(line, " ")
		if len(line) > 1 && !bytes.HasPrefix(line, []byte("//")) {
			out = append(out, line...)
		}
	}
	return out
}

// pageTypes are the content types by extension.
var pageTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
}

// pageAsset is a file with its compressed form.
type pageAsset struct {
	raw, zipped []byte
	etag        string
	contentType string
}

// pageHandler serves "/", "/app.js" and "/app.css". It compresses them if the client accepts gzip,
// and responds with 304 if the client has the current version.
func pageHandler() http.Handler {
	parts := map[string]pageAsset{}
	for _, s := range pageSources {
		raw := s.read()
		sum := sha256.Sum256(raw)
		parts[s.url] = pageAsset{
			raw: raw, zipped: gzipBytes(raw), contentType: pageTypes[path.Ext(s.files[0])],
			etag: `"` + hex.EncodeToString(sum[:8]) + `"`,
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, ok := parts[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		p.send(w, r)
	})
}

func (p pageAsset) send(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", p.contentType)
	h.Set("Cache-Control", "no-cache") // revalidate: a new binary has a new page
	h.Set("ETag", p.etag)
	h.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("If-None-Match"), p.etag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	body := p.raw
	if acceptsGzip(r) {
		h.Set("Content-Encoding", "gzip")
		body = p.zipped
	}
	h.Set("Content-Length", fmt.Sprint(len(body)))
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // fails if the client is gone
	}
}

func gzipBytes(raw []byte) []byte {
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		panic(err) // fails only for an invalid level
	}
	_, _ = z.Write(raw) // writes to a bytes.Buffer do not fail
	_ = z.Close()
	return b.Bytes()
}
