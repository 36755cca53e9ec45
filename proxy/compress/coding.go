package compress

import (
	"io"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// Coding is a content coding (RFC 9110 section 8.4.1). The zero value is none.
type Coding uint8

// The codings that responses can be compressed with.
const (
	Gzip   Coding = iota + 1 // RFC 1952
	Brotli                   // RFC 7932
	Zstd                     // RFC 8878
)

// String returns the name of the coding in Content-Encoding.
func (c Coding) String() string { return codings[c].name }

// encoder is the interface that the compression libraries have in common.
type encoder interface {
	io.WriteCloser
	Flush() error
	Reset(w io.Writer)
}

// codings describes each Coding. The settings are chosen so that no coding needs more CPU time per
// byte than the standard library's gzip at level 4.
var codings = [...]struct {
	name       string
	memory     int64 // of one encoder, in multiples of a gzip encoder's 1.1 MiB
	newEncoder func(w io.Writer, level int) (encoder, error)
}{
	Gzip: {name: "gzip", memory: 1, newEncoder: func(w io.Writer, level int) (encoder, error) { return gzip.NewWriterLevel(w, level) }},
	Brotli: {name: "br", memory: 3, newEncoder: func(w io.Writer, _ int) (encoder, error) {
		// LGWin is the base-2 logarithm of the window size, here 256 KiB.
		return brotli.NewWriterOptions(w, brotli.WriterOptions{Quality: 4, LGWin: 18}), nil
	}},
	Zstd: {name: "zstd", memory: 2, newEncoder: func(w io.Writer, _ int) (encoder, error) {
		// WithZeroFrames encodes an empty body as well. A concurrency of 1 avoids goroutines.
		return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithWindowSize(128<<10), zstd.WithZeroFrames(true),
			zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true))
	}},
}

// codingOf returns the coding with the given name, or 0.
func codingOf(name []byte) Coding {
	for c := Gzip; int(c) < len(codings); c++ {
		if foldEqual(name, codings[c].name) {
			return c
		}
	}
	if foldEqual(name, "x-gzip") { // RFC 9110 section 8.4.1.3
		return Gzip
	}
	return 0
}
