package router

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"pingd/proxy/exchange"
)

// errorPages holds the custom error pages loaded from one path. The path is either a directory of
// files such as 404.html, 5xx.json and maintenance.html, or a single file, which serves as the 5xx
// page.
type errorPages struct {
	exchange.Pages
	path        string
	fingerprint string // names, times and sizes of the loaded files, or the last error that was logged
}

// maxPageSize limits the size of a page, because during an outage it may be sent to many slow
// clients at once.
const maxPageSize = 256 << 10

// pageTypes maps the supported file extensions to content types.
var pageTypes = map[string]string{".html": "text/html", ".htm": "text/html", ".txt": "text/plain", ".json": "application/json"}

// openPages loads the error pages at path.
func openPages(path string) (*errorPages, error) {
	p := &errorPages{path: path}
	files, fingerprint, err := p.listFiles()
	if err != nil {
		return nil, err
	}
	all, err := readPages(files)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s contains no error page; name a page after its status (503.html), a class of statuses (5xx.html), or maintenance.html", path)
	}
	p.fingerprint = fingerprint
	p.Replace(all)
	return p, nil
}

// listFiles returns the paths of the pages by lower-case file name, and a fingerprint that changes
// when any of the files changes.
func (p *errorPages) listFiles() (files map[string]string, fingerprint string, err error) {
	info, err := os.Stat(p.path)
	if err != nil {
		return nil, "", err
	}
	files = map[string]string{}
	if !info.IsDir() {
		ext := strings.ToLower(filepath.Ext(p.path))
		if pageTypes[ext] == "" {
			return nil, "", fmt.Errorf("%s must be a directory, or a file whose name ends in .html, .txt or .json", p.path)
		}
		files["5xx"+ext] = p.path
		return files, fmt.Sprint(info.ModTime().UnixNano(), info.Size()), nil
	}
	entries, err := os.ReadDir(p.path)
	if err != nil {
		return nil, "", err
	}
	for _, e := range entries {
		name := strings.ToLower(e.Name())
		path := filepath.Join(p.path, e.Name())
		ext := filepath.Ext(name)
		if !isPageName(strings.TrimSuffix(name, ext)) {
			continue
		}
		if ext == ".http" {
			return nil, "", fmt.Errorf("%s is an HAProxy error file, which includes HTTP headers; remove them with: sed '1,/^\\r*$/d' %[1]s > %s.html", path, strings.TrimSuffix(path, ext))
		}
		if pageTypes[ext] == "" {
			continue
		}
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		files[name] = path
		fingerprint += fmt.Sprint(name, info.ModTime().UnixNano(), info.Size(), "\n")
	}
	return files, fingerprint, nil
}

// isPageName reports whether name, a file name without extension, is an error status such as 404, a
// class such as 5xx, or "maintenance".
func isPageName(name string) bool {
	if name == "maintenance" {
		return true
	}
	digits := func(s string) bool { return strings.Trim(s, "0123456789") == "" }
	if len(name) != 3 {
		return false
	}
	isErrorClass := name[0] == '4' || name[0] == '5'
	return isErrorClass && (name[1:] == "xx" || digits(name[1:]))
}

// readPages reads the files that listFiles returned. The keys of the result are the file names
// without extension.
func readPages(files map[string]string) (all map[string]exchange.Variants, err error) {
	all = map[string]exchange.Variants{}
	for name, path := range files {
		body, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if len(body) > maxPageSize {
			return nil, fmt.Errorf("%s has %d bytes, but an error page is limited to %d; serve its images from a route with files=", path, len(body), maxPageSize)
		}
		ext := filepath.Ext(name)
		page := &exchange.Page{Type: pageTypes[ext], Body: body}
		if ext != ".json" && utf8.Valid(body) {
			page.Type += "; charset=utf-8"
		}
		pageName := strings.TrimSuffix(name, ext)
		v := all[pageName]
		if ext == ".json" {
			v.JSON = page
		} else {
			v.Text = page
		}
		all[pageName] = v
	}
	return all, nil
}

// reload rereads the pages if they have changed. If any page cannot be read, all previous pages
// stay in use.
func (p *errorPages) reload(log *slog.Logger) {
	files, fingerprint, err := p.listFiles()
	if err == nil && fingerprint == p.fingerprint {
		return
	}
	var all map[string]exchange.Variants
	if err == nil {
		all, err = readPages(files)
	}
	if err != nil {
		if message := err.Error(); message != p.fingerprint { // log each error only once
			log.Error("could not reload the error pages; keeping the previous pages", "err", err)
			p.fingerprint = message
		}
		return
	}
	p.fingerprint = fingerprint
	p.Replace(all)
	log.Info("reloaded the error pages", "path", p.path, "pages", len(all))
}

// CheckPages returns an error if the error pages at path cannot be loaded. An empty path is valid.
func CheckPages(path string) error {
	if path == "" {
		return nil
	}
	_, err := openPages(path)
	return err
}
