package compress

import (
	"strings"
	"testing"
)

// The weights, wildcards and syntax errors in Accept-Encoding decide whether a client gets gzip.
func TestAcceptEncoding(t *testing.T) {
	for _, c := range []struct {
		lines string // values of Accept-Encoding headers, separated by |
		want  bool   // whether the response is compressed
	}{
		{"gzip", true},
		{"GZIP", true},
		{"x-gzip", true},
		{"br, gzip, deflate", true},
		{"gzip;q=1", true},
		{"gzip;q=0.001", true},
		{"gzip ; q=0.5", true},
		{"gzip;\tQ=1.000", true},
		{",, gzip ,", true},
		{"*", true},
		{"gzip;q=1,0", true}, // parsed as a second coding named 0
		{"*;q=0.5", true},
		{"br|gzip", true},
		{"identity;q=0, gzip", true},
		{"identity;q=0.5, gzip;q=1.0", true},
		{"gzip;q=0.5, identity;q=0.5", true},
		{"*, identity;q=0", true},
		{"br;q=1, gzip;q=0.1", true},

		{"", false},
		{"br", false},
		{"identity", false},
		{"gzipx", false},
		{"gzip;q=0", false},
		{"gzip;q=0.000", false},
		{"*;q=0", false},
		{"*, gzip;q=0", false},
		{"gzip;q=0, *", false},
		{"gzip, gzip;q=0", false},
		{"gzip|gzip;q=0", false},
		{"identity;q=0", false},
		{"identity, gzip;q=0.5", false},
		{"*, gzip;q=0.2", false},
		// Malformed: not compressed.
		{"gzip;q=1.001", false},
		{"gzip;q=2", false},
		{"gzip;q=0.0001", false},
		{"gzip;q=.5", false},
		{"gzip;q=-1", false},
		{"gzip;q=0x1", false},
		{"gzip;q=", false},
		{"gzip;q", false},
		{"gzip;", false},
		{"gzip;q =1", false},
		{"gzip;q=1;q=1", false},
		{"gzip;level=9", false},
		{"gzip deflate", false},
		{"gzip, br;q=x", false},
		{"\"gzip\"", false},
		{";q=1, gzip", false},
	} {
		var p acceptEncoding
		for line := range strings.SplitSeq(c.lines, "|") {
			p.parse([]byte(line))
		}
		if got := p.best([]Coding{Gzip}) == Gzip; got != c.want {
			t.Errorf("%q: %v", c.lines, got)
		}
	}
}

// Browsers give all codings the same weight, so the configured order decides.
func TestBestCoding(t *testing.T) {
	for _, c := range []struct {
		accept string
		want   [3]Coding // the choice for three configurations: "br zstd gzip", "gzip br" and "br"; 0 is none
	}{
		{"gzip, deflate, br, zstd", [3]Coding{Brotli, Gzip, Brotli}},
		{"gzip, deflate, br", [3]Coding{Brotli, Gzip, Brotli}},
		{"gzip, deflate", [3]Coding{Gzip, Gzip, 0}},
		{"zstd;q=1, br;q=0.9, gzip;q=0.8", [3]Coding{Zstd, Brotli, Brotli}},
		{"gzip, br;q=0.5", [3]Coding{Gzip, Gzip, Brotli}},
		{"br;q=0, *", [3]Coding{Zstd, Gzip, 0}},
		{"br;q=0.3, identity;q=0.5", [3]Coding{}},
		{"ZSTD, identity", [3]Coding{Zstd, 0, 0}},
		{"deflate, compress", [3]Coding{}},
		{"brotli", [3]Coding{}},
	} {
		var p acceptEncoding
		p.parse([]byte(c.accept))
		got := [3]Coding{p.best([]Coding{Brotli, Zstd, Gzip}), p.best([]Coding{Gzip, Brotli}), p.best([]Coding{Brotli})}
		if got != c.want {
			t.Errorf("%q: %v, want %v", c.accept, got, c.want)
		}
	}
}

// A weight is the quality value in thousandths plus 1, because 0 stands for a coding that is not
// listed.
func TestWeights(t *testing.T) {
	for text, want := range map[string]weight{
		"q=0": 1, "q=1": 1001, "q=0.": 1, "q=1.": 1001, "q=0.5": 501, "q=0.25": 251, "q=0.999": 1000, "Q=0.001": 2, "q=1.000": 1001,
	} {
		if got, ok := parseWeight([]byte(text)); got != want || !ok {
			t.Errorf("%q: %d, %v", text, got, ok)
		}
	}
}
