package fileserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	urlpath "path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/singleflight"

	"pingd/proxy/compress"
	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
)

// Config configures the static files of a route.
type Config struct {
	// Dir is the directory to serve.
	Dir string
	// Fallback, if not empty, is the path of the file that is sent when the requested file does not
	// exist. Single-page applications use /index.html.
	Fallback string
	// FullPath looks up the entire request path in Dir, like nginx's root. Otherwise the route's
	// path prefix is removed first, like nginx's alias.
	FullPath bool
	// Listing enables listings of directories that have no index.html.
	Listing bool
	// IndexScript, if not empty, is the name of a directory's default script, such as index.php.
	// Requests for such a directory, and for any file with the same extension, are left to the
	// route's backends.
	IndexScript string
}

// Check returns an error if the directory or the fallback file cannot be opened. c may be nil.
func (c *Config) Check() error {
	if c == nil {
		return nil
	}
	_, err := Open(c, 0)
	return err
}

const (
	// indexPage is the file that is sent for a directory.
	indexPage = "index.html"
	// maxInlineSize is the size of the largest uncompressed file whose contents are cached.
	maxInlineSize = 64 << 10
	// maxCacheEntries and maxCacheBytes limit the cache of one Server.
	maxCacheEntries = 4096
	maxCacheBytes   = 16 << 20
	// Files from minCompressSize to maxCompressSize bytes are compressed if their type is suitable.
	minCompressSize, maxCompressSize = 1 << 10, 2 << 20
	// validFor is how long a cache entry may be used after it was last validated. idleExpiry is how
	// long an entry stays in the cache without being used.
	validFor   = 3 * time.Second
	idleExpiry = time.Minute
)

// Server serves the static files of one route. It is safe for concurrent use.
type Server struct {
	*Config
	prefixLen int // number of bytes to remove from the front of request paths
	root      atomic.Pointer[os.Root]

	mu sync.RWMutex // protects cache and cachedBytes
	// The key of cache is the undecoded path followed by one byte, the set of content codings that
	// the client accepts (a codingSet).
	cache       map[string]*entry
	cachedBytes int64 // total size of the bodies in cache

	lookups singleflight.Group // merges concurrent lookups of one key
}

// entry is the result of looking up a path for a client with a given set of codings. Once it is in
// the cache, only its atomic fields change.
type entry struct {
	name     string // file to send, relative to the root; empty if there is none
	redirect bool   // the path names a directory but lacks the trailing slash
	listing  bool   // name is a directory, and body is its listing

	info               fs.FileInfo // describes name, which may be a precompressed file
	modified           time.Time   // modification time of the uncompressed file
	contentType        string
	coding             string // value of Content-Encoding, or empty
	compressible       bool   // other clients may receive another coding
	compressionSkipped bool   // body is uncompressed only because all compressors were busy

	size         int64  // length of the response body
	body         []byte // nil if the file must be read for each request
	etag         string
	lastModified string // value of Last-Modified; empty for a listing
	headers      []byte // response header lines

	// These times are on the clock of exchange.Query.Now.
	validatedAt atomic.Int64
	usedAt      atomic.Int64
}

// Open returns a Server for a route whose path prefix is prefixLen bytes long.
func Open(cfg *Config, prefixLen int) (*Server, error) {
	if cfg.FullPath {
		prefixLen = 0
	}
	server := &Server{Config: cfg, prefixLen: prefixLen, cache: map[string]*entry{}}
	if err := server.openRoot(); err != nil {
		return nil, err
	}
	if cfg.Fallback != "" && server.lookup(cfg.Fallback, 0 /* no codings */).name == "" {
		return nil, fmt.Errorf("%s does not contain the fallback file %s", cfg.Dir, cfg.Fallback)
	}
	return server, nil
}

func (s *Server) openRoot() error {
	root, err := os.OpenRoot(s.Dir)
	if err != nil {
		return fmt.Errorf("%w; specify a directory, such as files=/srv/www", err)
	}
	s.root.Store(root) // the garbage collector closes the previous root
	return nil
}

// Run revalidates the cache once a second until ctx is done. Run each Server in its own goroutine,
// so that a hung file system does not affect other routes.
func (s *Server) Run(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.revalidate(log, time.Duration(rawconn.Now()))
		case <-ctx.Done():
			return
		}
	}
}

// revalidate reopens the root if Dir now names another directory, as it does after a deployment
// switches a symbolic link. It then evicts idle entries, and compares the entries that were used
// since their last validation with the file system.
func (s *Server) revalidate(log *slog.Logger, now time.Duration) {
	opened, openedErr := s.root.Load().Stat(".")
	current, currentErr := os.Stat(s.Dir)
	if currentErr == nil && (openedErr != nil || !os.SameFile(opened, current)) {
		if err := s.openRoot(); err != nil {
			log.Error("could not reopen the directory of a route; serving the previous directory", "err", err)
		}
	}
	s.mu.RLock()
	keys := make([]string, 0, len(s.cache))
	for key := range s.cache {
		keys = append(keys, key)
	}
	s.mu.RUnlock()
	for _, key := range keys {
		s.mu.RLock()
		old := s.cache[key]
		s.mu.RUnlock()
		if old == nil {
			continue
		}
		switch used := time.Duration(old.usedAt.Load()); {
		case now-used > idleExpiry:
			s.setCached(key, nil)
		case used > time.Duration(old.validatedAt.Load()):
			path, accepted := key[:len(key)-1], codingSet(key[len(key)-1])
			fresh := s.lookup(path, accepted)
			// Listings, and files that are still to be compressed, are always rebuilt.
			unchanged := fresh.redirect == old.redirect && fresh.sameFile(old)
			if unchanged && !old.compressionSkipped && !old.listing {
				old.validatedAt.Store(int64(now))
				continue
			}
			s.setCached(key, nil)
		}
	}
}

// setCached replaces the cache entry for key with e. If e is nil or the cache is full, it only
// removes the old entry.
func (s *Server) setCached(key string, e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.cache[key]; old != nil {
		s.cachedBytes -= int64(len(old.body))
		delete(s.cache, key)
	}
	if e != nil && len(s.cache) < maxCacheEntries && s.cachedBytes+int64(len(e.body)) <= maxCacheBytes {
		s.cache[key] = e
		s.cachedBytes += int64(len(e.body))
	}
}

// fileName converts a request path to a file name relative to the root. ok is false if the path is
// malformed or has a segment that begins with a dot. That excludes both ".." and hidden files. A
// leading .well-known is allowed.
func (s *Server) fileName(path string) (name string, ok bool) {
	name, err := url.PathUnescape(path)
	if err != nil || strings.ContainsAny(name, "\x00\\") {
		return "", false
	}
	for i, part := range strings.Split(strings.Trim(name, "/"), "/") {
		if strings.HasPrefix(part, ".") && (i > 0 || part != ".well-known") {
			return "", false
		}
	}
	return strings.Trim(urlpath.Clean(name), "/"), true
}

// lookup determines what to send for a path, without reading any file. It may block.
func (s *Server) lookup(path string, accepted codingSet) *entry {
	e := &entry{}
	name, ok := s.fileName(path)
	if !ok {
		return e
	}
	if s.IsScript(name) {
		return e
	}
	info, err := s.stat(name)
	isDir := err == nil && info.IsDir()
	hasIndexScript := isDir && s.IndexScript != "" && s.exists(urlpath.Join(name, s.IndexScript))
	switch {
	case isDir && s.prefixLen+len(path) > 0 && !strings.HasSuffix(path, "/"): // the trailing slash is missing
		e.redirect = hasIndexScript || s.Listing || s.exists(urlpath.Join(name, indexPage))
		if e.redirect {
			return e
		}
	case hasIndexScript: // the backends run the script
		return e
	case isDir && s.Listing && !s.exists(urlpath.Join(name, indexPage)):
		e.name, e.info, e.listing = cmp.Or(name, "."), info, true
		return e
	case isDir:
		name = urlpath.Join(name, indexPage)
		info, err = s.stat(name)
	case err == nil && strings.HasSuffix(path, "/"): // a file was requested as a directory
		err = fs.ErrNotExist
	}
	missing := err != nil || !info.Mode().IsRegular()
	if missing && s.Fallback != "" && !isAsset(name) {
		name = strings.Trim(s.Fallback, "/")
		info, err = s.stat(name)
	}
	if err != nil || !info.Mode().IsRegular() {
		return e
	}
	e.selectVariant(s, name, info, accepted)
	return e
}

func (s *Server) stat(name string) (fs.FileInfo, error) {
	if name == "" {
		name = "."
	}
	return s.root.Load().Stat(name)
}

func (s *Server) exists(name string) bool {
	_, err := s.stat(name)
	return err == nil
}

// precompressedSlack is how much older than the original a precompressed file may be before it
// counts as outdated. Copying a site gives the files new times in arbitrary order.
const precompressedSlack = 10 * time.Second

// sameFile reports whether e and o refer to the same unchanged file, or both to no file.
func (e *entry) sameFile(o *entry) bool {
	if e.info == nil || o.info == nil {
		return e.info == o.info
	}
	return os.SameFile(e.info, o.info) && e.info.ModTime().Equal(o.info.ModTime()) && e.info.Size() == o.info.Size()
}

// selectVariant points e to the best precompressed version of the file that the client accepts, or
// else to the file itself.
func (e *entry) selectVariant(s *Server, name string, info fs.FileInfo, accepted codingSet) {
	e.name, e.modified, e.info = name, info.ModTime(), info
	e.contentType, e.compressible = contentTypeOf(name)
	for _, c := range contentCodings {
		if !e.compressible || accepted&c.bit == 0 {
			continue
		}
		variant, err := s.stat(name + c.extension)
		if err == nil && variant.Mode().IsRegular() && variant.ModTime().After(info.ModTime().Add(-precompressedSlack)) {
			e.name, e.info, e.coding = name+c.extension, variant, c.name
			break
		}
	}
	e.size = e.info.Size()
}

// loadFile reads the file if it is small or can be compressed, and builds the response headers. The
// ETag of a file in memory is a hash of its contents, because many deployment tools give all files
// the same modification time.
func (e *entry) loadFile(s *Server, accepted codingSet) {
	version := uint64(e.info.ModTime().UnixNano())
	shouldCompress := e.compressible && e.coding == "" && accepted != 0 && e.size >= minCompressSize && e.size <= maxCompressSize
	if e.size <= maxInlineSize || shouldCompress {
		if file, err := s.openFile(e, 0 /* offset */, false /* allowModified */); err == nil {
			body := make([]byte, e.size)
			if _, err := io.ReadFull(file, body); err == nil {
				if shouldCompress {
					body = e.compressBody(body, accepted)
				}
				if len(body) <= maxInlineSize || e.coding != "" {
					e.body, e.size = body, int64(len(body))
					version = xxhash.Sum64(body)
				}
			}
			_ = file.Close()
		}
	}
	e.lastModified = e.modified.UTC().Format(http.TimeFormat)
	e.buildHeaders(version)
}

// loadListing renders the listing of a directory. The response has no Last-Modified header, because
// the modification time of a directory does not change when a file in it does.
func (e *entry) loadListing(s *Server, accepted codingSet) {
	body := s.renderListing(e.name)
	if body == nil {
		e.name = ""
		return
	}
	e.contentType, e.compressible = contentTypeOf(indexPage)
	if accepted != 0 && len(body) >= minCompressSize && len(body) <= maxCompressSize {
		body = e.compressBody(body, accepted)
	}
	e.body, e.size = body, int64(len(body))
	e.modified = time.Now()
	e.buildHeaders(xxhash.Sum64(body))
}

// buildHeaders sets e.etag and e.headers. version is a number that changes with the contents.
func (e *entry) buildHeaders(version uint64) {
	e.etag = `"` + strconv.FormatUint(version, 36) + "-" + strconv.FormatInt(e.size, 36) + e.coding + `"`
	add := func(name, value string) { e.headers = append(e.headers, name+": "+value+"\r\n"...) }
	add("Content-Type", e.contentType)
	if e.compressible {
		add("Vary", "Accept-Encoding")
	}
	if e.coding != "" {
		add("Content-Encoding", e.coding)
	}
	add("Accept-Ranges", "bytes")
	add("ETag", e.etag)
	if e.lastModified != "" {
		add("Last-Modified", e.lastModified)
	}
}

// compressor compresses files for the caches of all Servers. New cannot fail with these options.
var compressor, _ = compress.New(compress.Options{Codings: []compress.Coding{compress.Brotli, compress.Zstd, compress.Gzip}, Streams: 16})

// compressBody returns body in the best coding that the client accepts, and sets e.coding. It
// returns body unchanged if compression does not shrink it or no compressor is free.
func (e *entry) compressBody(body []byte, accepted codingSet) []byte {
	for _, c := range contentCodings {
		if accepted&c.bit == 0 {
			continue
		}
		w := compressor.Writer(c.coding)
		if w == nil {
			e.compressionSkipped = true
			return body
		}
		defer w.Release()
		w.Write(body)
		w.Close()
		if compressed := w.Take(); len(compressed) < len(body) {
			e.coding = c.name
			return bytes.Clone(compressed)
		}
		return body
	}
	return body
}

var errChanged = errors.New("the file has changed")

// openFile opens the file of e and seeks to offset. It returns errChanged if the file no longer
// matches e. With allowModified, a changed modification time is accepted, so that a file that grows
// constantly, such as a log, can be served. O_NONBLOCK avoids hanging if the file was replaced by a
// named pipe.
func (s *Server) openFile(e *entry, offset int64, allowModified bool) (*os.File, error) {
	file, err := s.root.Load().OpenFile(e.name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil {
		modified := !info.ModTime().Equal(e.info.ModTime())
		if !info.Mode().IsRegular() || info.Size() < e.size || (modified && !allowModified) {
			err = errChanged
		}
	}
	if err == nil && offset > 0 {
		_, err = file.Seek(offset, io.SeekStart)
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// getEntry returns the entry for a path, from the cache if it has a valid entry and bypassCache is
// false. Otherwise it looks the path up and caches the result, unless the caller is an event loop,
// which must not block and gets nil.
func (s *Server) getEntry(path []byte, accepted codingSet, q *exchange.Query, bypassCache bool) *entry {
	var keyBuf [256]byte
	key := append(append(keyBuf[:0], path...), byte(accepted))
	s.mu.RLock()
	e := s.cache[string(key)]
	s.mu.RUnlock()
	now := int64(q.Now)
	if e != nil {
		e.usedAt.Store(now)
		if !bypassCache && now-e.validatedAt.Load() < int64(validFor) {
			return e
		}
	}
	if q.InEventLoop {
		return nil
	}
	name := string(key)
	// Many clients may miss the cache at once when a popular file changes, so they share one
	// lookup.
	result, _, _ := s.lookups.Do(name, func() (any, error) {
		e := s.lookup(name[:len(name)-1], accepted)
		switch {
		case e.listing:
			e.loadListing(s, accepted)
		case e.name != "":
			e.loadFile(s, accepted)
		}
		e.validatedAt.Store(now)
		e.usedAt.Store(now)
		if len(name) <= len(keyBuf) {
			s.setCached(name, e)
		}
		return e, nil
	})
	return result.(*entry)
}

// Serve responds to a GET or HEAD request for target with a file, or moves the request to the
// engine that may block. It returns false if there is no file, in which case the request is for the
// route's backends.
func (s *Server) Serve(q *exchange.Query, p *exchange.Plan, target []byte) bool {
	if m := q.Request.Method; (m != http1.GET && m != http1.HEAD) || len(target) < s.prefixLen {
		return false
	}
	path, query, hasQuery := bytes.Cut(target, []byte("?"))
	rest, accepted := path[s.prefixLen:], acceptedCodings(q, path)
	// If the file changes between the lookup and opening it, retry once with a new lookup.
	for retry := false; ; retry = true {
		e := s.getEntry(rest, accepted, q, retry)
		switch {
		case e == nil:
			p.SwitchEngine = true
			return true
		case e.redirect:
			p.Own, p.Location = redirectToDirectory, "/"+string(bytes.Trim(path, "/"))+"/"
			if hasQuery {
				p.Location += "?" + string(query)
			}
			return true
		case e.name == "":
			return false
		}
		e.prepareResponse(q, &p.File)
		r := &p.File
		switch {
		case e.body != nil:
			r.Body = e.body[r.Offset : r.Offset+r.Size]
			return true
		case q.Request.Method == http1.HEAD || r.Size == 0:
			return true
		case q.InEventLoop:
			p.File, p.SwitchEngine = exchange.File{}, true
			return true
		}
		var err error
		r.Source, err = s.openFile(e, r.Offset, retry)
		if err == nil {
			return true
		}
		p.File = exchange.File{}
		if retry {
			p.Own = errUnreadable
			return true
		}
	}
}

var errUnreadable = &http1.Error{Status: 503, Reason: "the file cannot be read"}

var redirectToDirectory = &http1.Error{Status: 308, Reason: "redirecting to another URL"}

// IsScript reports whether name may be a script or a copy of one, such as config.php.bak.
func (c *Config) IsScript(name string) bool {
	return c.IndexScript != "" && strings.Contains(strings.ToLower(name), strings.ToLower(urlpath.Ext(c.IndexScript)))
}
