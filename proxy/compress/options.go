package compress

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Options configure a Compressor. Zero fields take their defaults.
type Options struct {
	// Codings are the codings on offer, in order of preference (default gzip).
	Codings []Coding
	// MinSize is the smallest Content-Length that is compressed (default 1024 bytes).
	MinSize int64
	// Types are the media types to compress, in lower case (default: text and similar types). An
	// entry is type/subtype, or type/* for all subtypes. text/* does not include text/event-stream.
	Types []string
	// Level is the compression level of gzip, 1 to 9 (default 5).
	Level int
	// Streams is the number of responses that may be compressed concurrently with gzip (default
	// 256). A response with another coding counts as several, because its encoder needs more
	// memory.
	Streams int
}

const (
	defaultMinSize = 1 << 10
	defaultLevel   = 5
	defaultStreams = 256
)

// defaultTypes are the text types and other types that compress well.
var defaultTypes = []string{
	"text/*",
	"application/javascript", "application/json", "application/ld+json", "application/manifest+json", "application/problem+json",
	"application/atom+xml", "application/rss+xml", "application/xhtml+xml", "application/xml", "application/wasm",
	"font/otf", "font/ttf", "image/bmp", "image/svg+xml",
}

// Parse parses a list of gzip, br and zstd, optionally followed by min=BYTES, types=TYPE,...,
// level=N and streams=N.
func Parse(text string) (o Options, err error) {
	words := strings.Fields(text)
	for len(words) > 0 && !strings.Contains(words[0], "=") {
		for name := range strings.SplitSeq(strings.TrimSuffix(words[0], ","), ",") {
			c := codingOf([]byte(name))
			if c == 0 {
				return Options{}, fmt.Errorf("%q is not gzip, br or zstd", name)
			}
			if slices.Contains(o.Codings, c) {
				return Options{}, fmt.Errorf("%s is given twice", c)
			}
			o.Codings = append(o.Codings, c)
		}
		words = words[1:]
	}
	if len(o.Codings) == 0 {
		return Options{}, fmt.Errorf("%q must be off, or a list of gzip, br or zstd, optionally followed by min=BYTES, types=TYPE,..., level=N or streams=N", text)
	}
	seen := map[string]bool{}
	for _, w := range words {
		key, value, _ := strings.Cut(w, "=")
		if seen[key] {
			return Options{}, fmt.Errorf("%s= is given twice", key)
		}
		seen[key] = true
		if err := o.set(key, value); err != nil {
			return Options{}, err
		}
	}
	if seen["level"] && !slices.Contains(o.Codings, Gzip) {
		return Options{}, errors.New("level= applies only to gzip, which is not listed")
	}
	return o.withDefaults(), nil
}

func (o *Options) set(key, value string) error {
	number := func(limit int) (int, error) {
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 || n > limit {
			return 0, fmt.Errorf("%s=%s is not a number from 1 to %d", key, value, limit)
		}
		return n, nil
	}
	var n int
	var err error
	switch key {
	case "min":
		n, err = number(1 << 30)
		o.MinSize = int64(n)
	case "level":
		o.Level, err = number(9)
	case "streams":
		o.Streams, err = number(1 << 20)
	case "types":
		for t := range strings.SplitSeq(value, ",") {
			t = strings.ToLower(t)
			if !validType(t) {
				return fmt.Errorf("%q in types= is not a media type such as text/html, or text/* for all subtypes", t)
			}
			o.Types = append(o.Types, t)
		}
	default:
		return fmt.Errorf("%q is not an option; use min=BYTES, types=TYPE,..., level=N or streams=N", key)
	}
	return err
}

func (o Options) withDefaults() Options {
	if len(o.Codings) == 0 {
		o.Codings = []Coding{Gzip}
	}
	if o.MinSize == 0 {
		o.MinSize = defaultMinSize
	}
	if len(o.Types) == 0 {
		o.Types = defaultTypes
	}
	if o.Level == 0 {
		o.Level = defaultLevel
	}
	if o.Streams == 0 {
		o.Streams = defaultStreams
	}
	return o
}
