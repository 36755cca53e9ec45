package fileserver

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"html"
	"io"
	"io/fs"
	"net/url"
	urlpath "path"
	"slices"
	"strings"
)

// maxListedEntries limits the number of entries in a directory listing.
const maxListedEntries = 10_000

const listingHead = `<!doctype html>
<html><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Files</title>
<style>body{font:16px sans-serif;margin:2em}td{padding:.2em 2em .2em 0}td+td{color:#666;white-space:nowrap}td:nth-child(2){text-align:right}</style></head>
<body><table>
`

// renderListing returns an HTML page that links to the entries of dir that clients may request,
// with directories first. It returns nil if dir cannot be read.
func (s *Server) renderListing(dir string) []byte {
	d, err := s.root.Load().Open(dir)
	if err != nil {
		return nil
	}
	entries, err := d.ReadDir(maxListedEntries + 1)
	_ = d.Close()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil
	}
	truncated := len(entries) > maxListedEntries
	var all []fs.FileInfo
	for _, e := range entries[:min(len(entries), maxListedEntries)] {
		if info := s.statIfServable(dir, e.Name()); info != nil {
			all = append(all, info)
		}
	}
	slices.SortFunc(all, func(a, b fs.FileInfo) int {
		if a.IsDir() != b.IsDir() {
			if a.IsDir() {
				return -1
			}
			return 1
		}
		return cmp.Or(strings.Compare(strings.ToLower(a.Name()), strings.ToLower(b.Name())), strings.Compare(a.Name(), b.Name()))
	})
	b := bytes.NewBufferString(listingHead)
	hasParent := dir != "." || s.prefixLen > 0 // false only if the page's URL is "/"
	if hasParent {
		b.WriteString("<tr><td><a href=\"../\">../</a></td></tr>\n")
	}
	for _, info := range all {
		name, size := info.Name(), fmt.Sprint(info.Size())
		if info.IsDir() {
			name, size = name+"/", ""
		}
		link := url.URL{Path: "./" + name}
		fmt.Fprintf(b, "<tr><td><a href=\"%s\">%s</a></td><td>%s</td><td>%s</td></tr>\n", html.EscapeString(link.EscapedPath()),
			html.EscapeString(strings.ToValidUTF8(name, "?")), size, info.ModTime().UTC().Format("2006-01-02 15:04"))
	}
	b.WriteString("</table>\n")
	if truncated {
		fmt.Fprintf(b, "<p>Only %d entries are shown.</p>\n", maxListedEntries)
	}
	b.WriteString("</body></html>\n")
	return b.Bytes()
}

// statIfServable returns information about an entry of dir, or nil if the Server would refuse to
// serve the entry.
func (s *Server) statIfServable(dir, name string) fs.FileInfo {
	if strings.HasPrefix(name, ".") || strings.Contains(name, `\`) || s.IsScript(name) {
		return nil
	}
	info, err := s.stat(urlpath.Join(dir, name))
	if err != nil || (!info.IsDir() && !info.Mode().IsRegular()) {
		return nil
	}
	return info
}
