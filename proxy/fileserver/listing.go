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

// mostListed bounds the entries of a directory that its page names.
const mostListed = 10_000

const listingHead = `<!doctype html>
<html><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Files</title>
<style>body{font:16px sans-serif;margin:2em}td{padding:.2em 2em .2em 0}td+td{color:#666;white-space:nowrap}td:nth-child(2){text-align:right}</style></head>
<body><table>
`

// list returns a page with links to what is in a directory and can be requested; nil if it cannot be read.
func (f *Server) list(dir string) []byte {
	d, err := f.root.Load().Open(dir)
	if err != nil {
		return nil
	}
	entries, err := d.ReadDir(mostListed + 1)
	_ = d.Close()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil
	}
	more := len(entries) > mostListed
	var all []fs.FileInfo
	for _, e := range entries[:min(len(entries), mostListed)] {
		if info := f.listed(dir, e.Name()); info != nil {
			all = append(all, info)
		}
	}
	slices.SortFunc(all, func(a, b fs.FileInfo) int {
		if a.IsDir() != b.IsDir() {
			return map[bool]int{true: -1, false: 1}[a.IsDir()]
		}
		return cmp.Or(strings.Compare(strings.ToLower(a.Name()), strings.ToLower(b.Name())), strings.Compare(a.Name(), b.Name()))
	})
	b := bytes.NewBufferString(listingHead)
	if dir != "." || f.cut > 0 {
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
	if more {
		fmt.Fprintf(b, "<p>There are more than these %d.</p>\n", mostListed)
	}
	b.WriteString("</body></html>\n")
	return b.Bytes()
}

// listed describes an entry of a directory under its own name; nil if a request for it would find nothing.
func (f *Server) listed(dir, name string) fs.FileInfo {
	if strings.HasPrefix(name, ".") || strings.Contains(name, `\`) || f.IsScript(name) {
		return nil
	}
	info, err := f.stat(urlpath.Join(dir, name))
	if err != nil || !info.IsDir() && !info.Mode().IsRegular() {
		return nil
	}
	return info
}
