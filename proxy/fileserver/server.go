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

// Config serves the files of a directory. A request without a file goes to the servers of its route.
type Config struct {
	// Dir is the directory.
	Dir string
	// Fallback is the path of the file for requests without one (empty: none), for applications
	// whose pages are made in the browser.
	Fallback string
	// Whole looks for the whole path in Dir, not for what follows that of the route.
	Whole bool
	// Listing shows what is in directories without a page.
	Listing bool
	// Index is the script that a directory may have in place of a page, such as index.php (empty: there are no
	// scripts). The servers of the route run it, and no file with its extension is sent.
	Index string
}

// Check returns what is wrong with the directory.
func (f *Config) Check() error {
	if f == nil {
		return nil
	}
	_, err := Open(f, 0)
	return err
}

const (
	// index is the file for a directory.
	index = "index.html"
	// small is the largest file that is kept in memory, so that event loops can send it.
	small = 64 << 10
	// mostKept bounds the answers that are kept for one route, mostBytes their files.
	mostKept  = 4096
	mostBytes = 16 << 20
	// Texts of leastPacked to mostPacked bytes are compressed for clients that accept it.
	leastPacked, mostPacked = 1 << 10, 2 << 20
	// fresh is how long a kept answer counts after its last check, unused how long it is kept
	// without a request.
	fresh  = 3 * time.Second
	unused = time.Minute
)

// Server is a Config at work. Looking for a file may block, so event loops use only answers that are
// kept; run checks those that are in use once a second.
type Server struct {
	*Config
	cut  int // length of the route's path
	root atomic.Pointer[os.Root]

	mu    sync.RWMutex
	kept  map[string]*found // by path as received, and accepted codings
	bytes int64             // of files in kept
	looks singleflight.Group
}

// found is what there is for a path.
type found struct {
	name     string      // of the file; empty: there is none
	redirect bool        // it is a directory whose path needs a slash at its end
	modified time.Time   // of the file without coding
	info     fs.FileInfo // of the file that is sent
	kind     string      // its content type
	coding   string      // its content coding (empty: none)
	varies   bool        // other clients may get another coding
	size     int64
	tag      string
	since    string // Last-Modified
	fields   []byte
	body     []byte // nil: too large, or not read
	rushed   bool   // it was not compressed because too much was at the same time
	listing  bool   // name is a directory, whose entries are the answer

	checked atomic.Int64 // exchange.Query.Now
	used    atomic.Int64
}

// Open opens the directory of f for a route whose path has cut bytes.
func Open(f *Config, cut int) (*Server, error) {
	if f.Whole {
		cut = 0
	}
	w := &Server{Config: f, cut: cut, kept: map[string]*found{}}
	if err := w.open(); err != nil {
		return nil, err
	}
	if f.Fallback != "" && w.look(f.Fallback, 0).name == "" {
		return nil, fmt.Errorf("%s has no file %s", f.Dir, f.Fallback)
	}
	return w, nil
}

func (f *Server) open() error {
	root, err := os.OpenRoot(f.Dir)
	if err != nil {
		return fmt.Errorf("%w; files=/srv/www names a directory", err)
	}
	f.root.Store(root) // the previous one is closed once it is unused
	return nil
}

// Run keeps f up to date until ctx ends. Each has a goroutine: a file system may not answer.
func (f *Server) Run(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f.reload(log, time.Duration(rawconn.Now()))
		case <-ctx.Done():
			return
		}
	}
}

// reload follows the directory if its name has got another one, and checks what is in use.
func (f *Server) reload(log *slog.Logger, now time.Duration) {
	here, err := f.root.Load().Stat(".")
	there, err2 := os.Stat(f.Dir)
	if err2 == nil && (err != nil || !os.SameFile(here, there)) {
		if err := f.open(); err != nil {
			log.Error("could not open the files of a route; the previous ones stay", "err", err)
		}
	}
	f.mu.RLock()
	keys := make([]string, 0, len(f.kept))
	for key := range f.kept {
		keys = append(keys, key)
	}
	f.mu.RUnlock()
	for _, key := range keys {
		f.mu.RLock()
		old := f.kept[key]
		f.mu.RUnlock()
		if old == nil {
			continue
		}
		switch used := time.Duration(old.used.Load()); {
		case now-used > unused:
			f.keep(key, nil)
		case used > time.Duration(old.checked.Load()):
			again := f.look(key[:len(key)-1], codings(key[len(key)-1]))
			if again.redirect == old.redirect && again.same(old) && !old.rushed && !old.listing {
				old.checked.Store(int64(now))
				continue
			}
			f.keep(key, nil)
		}
	}
}

// keep replaces what is kept for a path; nil: nothing.
func (f *Server) keep(key string, e *found) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.kept[key]; old != nil {
		f.bytes -= int64(len(old.body))
		delete(f.kept, key)
	}
	if e != nil && len(f.kept) < mostKept && f.bytes+int64(len(e.body)) <= mostBytes {
		f.kept[key] = e
		f.bytes += int64(len(e.body))
	}
}

// name returns the file name that a path stands for, ok=false if no file may have it: outside the
// directory, or hidden by a dot.
func (f *Server) name(path string) (name string, ok bool) {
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

// look finds the file for a path. It may block.
func (f *Server) look(path string, accepted codings) *found {
	e := &found{}
	name, ok := f.name(path)
	if !ok {
		return e
	}
	if f.IsScript(name) {
		return e
	}
	info, err := f.stat(name)
	scripted := err == nil && info.IsDir() && f.Index != "" && f.exists(urlpath.Join(name, f.Index))
	switch {
	case err == nil && info.IsDir() && f.cut+len(path) > 0 && !strings.HasSuffix(path, "/"):
		e.redirect = scripted || f.Listing || f.exists(urlpath.Join(name, index))
		if e.redirect {
			return e
		}
	case scripted:
		return e
	case err == nil && info.IsDir() && f.Listing && !f.exists(urlpath.Join(name, index)):
		e.name, e.info, e.listing = cmp.Or(name, "."), info, true
		return e
	case err == nil && info.IsDir():
		name = urlpath.Join(name, index)
		info, err = f.stat(name)
	case err == nil && strings.HasSuffix(path, "/"):
		err = fs.ErrNotExist
	}
	if (err != nil || !info.Mode().IsRegular()) && f.Fallback != "" && !isAsset(name) {
		name = strings.Trim(f.Fallback, "/")
		info, err = f.stat(name)
	}
	if err != nil || !info.Mode().IsRegular() {
		return e
	}
	e.choose(f, name, info, accepted)
	return e
}

func (f *Server) stat(name string) (fs.FileInfo, error) {
	if name == "" {
		name = "."
	}
	return f.root.Load().Stat(name)
}

func (f *Server) exists(name string) bool {
	_, err := f.stat(name)
	return err == nil
}

// older is how much older than its file a compressed one may be: copying sets times anew.
const older = 10 * time.Second

// same reports whether both stand for the same unchanged file, or for none.
func (e *found) same(o *found) bool {
	if e.info == nil || o.info == nil {
		return e.info == o.info
	}
	return os.SameFile(e.info, o.info) && e.info.ModTime().Equal(o.info.ModTime()) && e.info.Size() == o.info.Size()
}

// choose takes a file, or a compressed one beside it.
func (e *found) choose(f *Server, name string, info fs.FileInfo, accepted codings) {
	e.name, e.modified, e.info = name, info.ModTime(), info
	if e.kind, e.varies = typeOf(name); e.varies {
		for _, c := range contentCodings {
			if accepted&c.bit == 0 {
				continue
			}
			if beside, err := f.stat(name + c.end); err == nil && beside.Mode().IsRegular() && beside.ModTime().After(info.ModTime().Add(-older)) {
				e.name, e.info, e.coding = name+c.end, beside, c.name
				break
			}
		}
	}
	e.size = e.info.Size()
}

// describe reads a small file, compresses a text, and makes the fields for a response. Files in memory
// are told apart by what they hold, because many ways to copy a site give all files the same time.
func (e *found) describe(f *Server, accepted codings) {
	version := uint64(e.info.ModTime().UnixNano())
	packs := e.varies && e.coding == "" && accepted != 0 && e.size >= leastPacked && e.size <= mostPacked
	if e.size <= small || packs {
		if file, err := f.source(e, 0, false); err == nil {
			body := make([]byte, e.size)
			if _, err := io.ReadFull(file, body); err == nil {
				if packs {
					body = e.pack(body, accepted)
				}
				if len(body) <= small || e.coding != "" {
					e.body, e.size, version = body, int64(len(body)), xxhash.Sum64(body)
				}
			}
			_ = file.Close()
		}
	}
	e.since = e.modified.UTC().Format(http.TimeFormat)
	e.addFields(version)
}

// describeListing makes the page for a directory. It has no time: that of the directory does not change with its files.
func (e *found) describeListing(f *Server, accepted codings) {
	body := f.list(e.name)
	if body == nil {
		e.name = ""
		return
	}
	e.kind, e.varies = typeOf(index)
	if accepted != 0 && len(body) >= leastPacked && len(body) <= mostPacked {
		body = e.pack(body, accepted)
	}
	e.body, e.size, e.modified = body, int64(len(body)), time.Now()
	e.addFields(xxhash.Sum64(body))
}

// addFields makes the fields for a response.
func (e *found) addFields(version uint64) {
	e.tag = `"` + strconv.FormatUint(version, 36) + "-" + strconv.FormatInt(e.size, 36) + e.coding + `"`
	add := func(name, value string) { e.fields = append(e.fields, name+": "+value+"\r\n"...) }
	add("Content-Type", e.kind)
	if e.varies {
		add("Vary", "Accept-Encoding")
	}
	if e.coding != "" {
		add("Content-Encoding", e.coding)
	}
	add("Accept-Ranges", "bytes")
	add("ETag", e.tag)
	if e.since != "" {
		add("Last-Modified", e.since)
	}
}

// packer compresses texts that are kept.
var packer, _ = compress.New(compress.Options{Codings: []compress.Coding{compress.Brotli, compress.Zstd, compress.Gzip}, Streams: 16}) // no error: these are valid

// pack returns body in the best coding that the client accepts, or as it is if that is no smaller.
func (e *found) pack(body []byte, accepted codings) []byte {
	for _, c := range contentCodings {
		if accepted&c.bit == 0 {
			continue
		}
		w := packer.Writer(c.coding)
		if w == nil {
			e.rushed = true
			return body
		}
		defer w.Release()
		w.Write(body)
		w.Close()
		if packed := w.Take(); len(packed) < len(body) {
			e.coding = c.name
			return bytes.Clone(packed)
		}
		return body
	}
	return body
}

var errChanged = errors.New("the file has changed")

// source opens the file at offset. It must still be the one that was found, unless that has happened
// before: a log grows all the time. O_NONBLOCK is for a pipe that has taken its place.
func (f *Server) source(e *found, offset int64, again bool) (*os.File, error) {
	file, err := f.root.Load().OpenFile(e.name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && (!info.Mode().IsRegular() || info.Size() < e.size || !again && !info.ModTime().Equal(e.info.ModTime())) {
		err = errChanged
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

// find returns what there is for a path: for an engine that may block always, else only if it is
// kept. With again it looks in any case.
func (f *Server) find(path []byte, accepted codings, q *exchange.Query, again bool) *found {
	var memory [256]byte
	key := append(append(memory[:0], path...), byte(accepted))
	f.mu.RLock()
	e := f.kept[string(key)]
	f.mu.RUnlock()
	now := int64(q.Now)
	if e != nil {
		e.used.Store(now)
		if !again && now-e.checked.Load() < int64(fresh) {
			return e
		}
	}
	if q.Plain {
		return nil
	}
	name := string(key)
	made, _, _ := f.looks.Do(name, func() (any, error) { // many may ask for a file that has just changed
		e := f.look(name[:len(name)-1], accepted)
		switch {
		case e.listing:
			e.describeListing(f, accepted)
		case e.name != "":
			e.describe(f, accepted)
		}
		e.checked.Store(now)
		e.used.Store(now)
		if len(name) <= len(memory) {
			f.keep(name, e)
		}
		return e, nil
	})
	return made.(*found)
}

// Serve answers the request if there is a file for it, or hands it over to an engine that can find
// out. It returns false if the request is for a server.
func (f *Server) Serve(q *exchange.Query, p *exchange.Plan, target []byte) bool {
	if m := q.Request.Method; m != http1.GET && m != http1.HEAD || len(target) < f.cut {
		return false
	}
	path, query, asked := bytes.Cut(target, []byte("?"))
	rest, accepted := path[f.cut:], acceptedCodings(q, path)
	for again := false; ; again = true {
		e := f.find(rest, accepted, q, again)
		switch {
		case e == nil:
			p.HandOver = true
			return true
		case e.redirect:
			p.Own, p.Location = addSlash, "/"+string(bytes.Trim(path, "/"))+"/"
			if asked {
				p.Location += "?" + string(query)
			}
			return true
		case e.name == "":
			return false
		}
		e.answer(q, &p.File)
		r := &p.File
		switch {
		case e.body != nil:
			r.Body = e.body[r.Offset : r.Offset+r.Size]
			return true
		case q.Request.Method == http1.HEAD || r.Size == 0:
			return true
		case q.Plain:
			p.File, p.HandOver = exchange.File{}, true
			return true
		}
		var err error
		if r.Source, err = f.source(e, r.Offset, again); err == nil {
			return true
		}
		if p.File = (exchange.File{}); again {
			p.Own = errUnreadable
			return true
		}
	}
}

var errUnreadable = &http1.Error{Status: 503, Reason: "the file cannot be read"}

var addSlash = &http1.Error{Status: 308, Reason: "this is at another address"}

// IsScript reports whether a name may be that of a script, or of a copy of one, such as config.php.bak.
func (f *Config) IsScript(name string) bool {
	return f.Index != "" && strings.Contains(strings.ToLower(name), strings.ToLower(urlpath.Ext(f.Index)))
}
