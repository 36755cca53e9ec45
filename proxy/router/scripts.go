package router

import (
	"path/filepath"
	"strings"

	"pingd/proxy/fileserver"
)

// scriptsIn returns the options of a server that speaks FastCGI with what its route says about the directory.
func (s *Spec) scriptsIn(options string) string {
	f := s.Files
	if f == nil || !strings.Contains(" "+options+" ", " proto=fastcgi ") || strings.Contains(options, "fastcgi-root=") {
		return options
	}
	dir, err := filepath.Abs(f.Dir)
	if err != nil {
		dir = f.Dir
	}
	return options + " fastcgi-root=" + escape.Replace(dir)
}

// escape keeps a text in one option.
var escape = strings.NewReplacer("%", "%25", " ", "%20", "\t", "%09")

// linkScripts tells the servers that speak FastCGI where the proxy finds their scripts, and the files which of them
// are scripts.
func (s *Spec) linkScripts() {
	f := s.Files
	if f == nil {
		return
	}
	for i := range s.Servers {
		b := &s.Servers[i]
		if !b.FastCGI {
			continue
		}
		b.Site.Dir = f.Dir
		if !f.Whole && (s.Rules == nil || s.Rules.Cut == 0) {
			b.Site.Base = s.Pattern.Path
		}
		f.Index = b.Site.Index
		if path, _, _ := strings.Cut(f.Fallback, "?"); f.IsScript(path) && b.Site.Front == "" {
			b.Site.Front = f.Fallback
		}
	}
	if f.IsScript(f.Fallback) {
		f.Fallback = ""
	}
}

// withoutScripts returns f so that it sends no scripts if one of the routes runs any: the directories may be the same.
func withoutScripts(f *fileserver.Config, routes []Route[*Service]) *fileserver.Config {
	if f == nil || f.Index != "" {
		return f
	}
	for _, r := range routes {
		if other := r.To.Files; other != nil && other.Index != "" {
			own := *f
			own.Index = other.Index
			return &own
		}
	}
	return f
}
