package fileserver

import (
	"bytes"
	"mime"
	"strings"

	"pingd/proxy/compress"
	"pingd/proxy/exchange"
)

// fileTypes maps common file extensions, without the dot, to their content types. In the table
// below, a + marks the extensions of files that are worth compressing.
var fileTypes = map[string]fileType{}

type fileType struct {
	name         string
	compressible bool
}

func init() {
	for contentType, extensions := range map[string]string{
		"text/html; charset=utf-8":       "+html +htm",
		"text/css; charset=utf-8":        "+css",
		"text/javascript; charset=utf-8": "+js +mjs",
		"text/plain; charset=utf-8":      "+txt +log +conf +ini",
		"text/markdown; charset=utf-8":   "+md",
		"text/csv; charset=utf-8":        "+csv",
		"text/calendar; charset=utf-8":   "+ics",
		"text/vtt; charset=utf-8":        "+vtt",
		"application/json":               "+json +map +geojson",
		"application/manifest+json":      "+webmanifest",
		"application/ld+json":            "+jsonld",
		"application/xml":                "+xml +xsl",
		"application/rss+xml":            "+rss",
		"application/atom+xml":           "+atom",
		"application/wasm":               "+wasm",
		"application/pdf":                "pdf",
		"application/zip":                "zip",
		"application/gzip":               "gz tgz",
		"application/zstd":               "zst",
		"application/x-tar":              "tar",
		"application/x-7z-compressed":    "7z",
		"application/java-archive":       "jar",
		"application/yaml":               "+yaml +yml",
		"application/octet-stream":       "bin exe dll deb rpm iso img dmg msi br",
		"image/svg+xml":                  "+svg",
		"image/png":                      "png",
		"image/jpeg":                     "jpg jpeg",
		"image/gif":                      "gif",
		"image/webp":                     "webp",
		"image/avif":                     "avif",
		"image/x-icon":                   "+ico",
		"image/bmp":                      "+bmp",
		"image/tiff":                     "tif tiff",
		"font/woff":                      "woff",
		"font/woff2":                     "woff2",
		"font/ttf":                       "+ttf",
		"font/otf":                       "+otf",
		"audio/mpeg":                     "mp3",
		"audio/mp4":                      "m4a",
		"audio/ogg":                      "ogg oga opus",
		"audio/wav":                      "wav",
		"audio/flac":                     "flac",
		"video/mp4":                      "mp4 m4v",
		"video/webm":                     "webm",
		"video/quicktime":                "mov",
		"video/mp2t":                     "ts",
		"application/vnd.apple.mpegurl":  "+m3u8",
		"application/dash+xml":           "+mpd",
		"application/vnd.openxmlformats-officedocument.wordprocessingml.document":   "docx",
		"application/vnd.openxmlformats-officedocument.spreadsheetml.sheet":         "xlsx",
		"application/vnd.openxmlformats-officedocument.presentationml.presentation": "pptx",
	} {
		for ext := range strings.FieldsSeq(extensions) {
			bare, compressible := strings.CutPrefix(ext, "+")
			fileTypes[bare] = fileType{name: contentType, compressible: compressible}
		}
	}
}

// contentTypeOf returns the content type of a file and whether the file is worth compressing. For
// extensions that are not in fileTypes, it consults the system's MIME table.
func contentTypeOf(name string) (contentType string, compressible bool) {
	ext := strings.ToLower(name[strings.LastIndexByte(name, '.')+1:])
	if t, ok := fileTypes[ext]; ok {
		return t.name, t.compressible
	}
	contentType = mime.TypeByExtension("." + ext)
	if contentType == "" {
		contentType = "application/octet-stream"
	}
	return contentType, strings.HasPrefix(contentType, "text/")
}

// isAsset reports whether name has a known extension other than HTML, such as .js or .png. A
// missing asset must not be replaced by the fallback page.
func isAsset(name string) bool {
	dot := strings.LastIndexByte(name, '.')
	t, known := fileTypes[strings.ToLower(name[dot+1:])]
	return dot > strings.LastIndexByte(name, '/') && known && !strings.HasPrefix(t.name, "text/html")
}

// codingSet is a bit set of content codings.
type codingSet uint8

// contentCodings lists the supported content codings, with the best compression first.
var contentCodings = []struct {
	name      string // in Accept-Encoding and Content-Encoding
	extension string // of a precompressed file
	bit       codingSet
	coding    compress.Coding
}{
	{name: "br", extension: ".br", bit: 1 << 0, coding: compress.Brotli},
	{name: "zstd", extension: ".zst", bit: 1 << 1, coding: compress.Zstd},
	{name: "gzip", extension: ".gz", bit: 1 << 2, coding: compress.Gzip},
}

// acceptedCodings returns the codings that the client accepts. It returns the empty set for file
// types that are never compressed, so that such files have only one cache entry.
func acceptedCodings(q *exchange.Query, path []byte) (all codingSet) {
	last := path[bytes.LastIndexByte(path, '/')+1:]
	ext := last[bytes.LastIndexByte(last, '.')+1:]
	if t, known := fileTypes[string(ext)]; known && !t.compressible {
		return 0
	}
	rest := q.Request.Value(q.Buf, "accept-encoding")
	for more := len(rest) > 0; more; {
		var item []byte
		item, rest, more = bytes.Cut(rest, []byte(","))
		name, weight, _ := bytes.Cut(item, []byte(";"))
		weight = bytes.TrimSpace(weight)
		refused := bytes.HasPrefix(weight, []byte("q=0")) && len(bytes.Trim(weight[3:], ".0")) == 0 // q=0, q=0.0, ...
		if refused {
			continue
		}
		for _, c := range contentCodings {
			if bytes.EqualFold(bytes.TrimSpace(name), []byte(c.name)) {
				all |= c.bit
			}
		}
	}
	return all
}
