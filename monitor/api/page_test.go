package api

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

// pageSize returns the compressed size of the whole page.
func pageSize() int {
	n := 0
	for _, s := range pageSources {
		n += len(gzipBytes(s.read()))
	}
	return n
}

// The page must load quickly on a slow connection, which limits its size and its number of
// requests.
func TestPageSize(t *testing.T) {
	if n := pageSize(); n > 40<<10 {
		t.Errorf("the page has %d bytes compressed, at most 40 KiB are allowed", n)
	} else {
		t.Logf("the page has %d bytes compressed", n)
	}
	if len(pageSources) > 3 {
		t.Errorf("%d parts and the stream are more than 4 requests", len(pageSources))
	}
}

// The page names no other origin, and has no code that turns text into markup or code.
func TestPageLoadsNothingForeign(t *testing.T) {
	forbidden := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|new Function|import\(|@import|url\(`)
	for _, s := range pageSources {
		text := string(s.read())
		if m := forbidden.FindString(text); m != "" {
			t.Errorf("%s holds %q", s.url, m)
		}
		for _, u := range regexp.MustCompile(`https?://[^\s"'<>)]*`).FindAllString(text, -1) {
			if u != "http://www.w3.org/2000/svg" { // the name of a namespace, never fetched
				t.Errorf("%s names another origin: %s", s.url, u)
			}
		}
	}
}

// Each file is served with its type, with or without gzip, and is not sent again for a matching
// ETag.
func TestPageHandler(t *testing.T) {
	h := pageHandler()
	get := func(path string, headers ...string) *http.Response {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		for i := 0; i+1 < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Result()
	}
	for path, want := range map[string]string{"/": "text/html", "/app.js": "text/javascript", "/app.css": "text/css"} {
		r := get(path)
		if r.StatusCode != 200 || !strings.HasPrefix(r.Header.Get("Content-Type"), want) {
			t.Errorf("%s: %d %s", path, r.StatusCode, r.Header.Get("Content-Type"))
		}
		plain, _ := io.ReadAll(r.Body)
		zipped := get(path, "Accept-Encoding", "gzip")
		z, err := gzip.NewReader(zipped.Body)
		if err != nil {
			t.Fatal(err)
		}
		if b, _ := io.ReadAll(z); string(b) != string(plain) {
			t.Errorf("%s differs when compressed", path)
		}
		if r := get(path, "If-None-Match", r.Header.Get("ETag")); r.StatusCode != http.StatusNotModified {
			t.Errorf("%s: %d for the current ETag, want 304", path, r.StatusCode)
		}
	}
	if r := get("/js/app.js"); r.StatusCode != 404 {
		t.Errorf("a source file is served: %d", r.StatusCode)
	}
}
