package router

import (
	"path/filepath"
	"strings"

	"pingd/proxy/fileserver"
)

// This file supports routes that combine static files with FastCGI backends, such as a PHP site.
// The file server sends the static files of a directory, and the backends run the scripts in the
// same directory. A front controller is the script that handles all paths that match no file.

// withFastCGIRoot adds a default for fastcgi-root= to the options of a FastCGI backend: the
// directory of the route's static files. It returns the options of other backends unchanged.
func (s *Spec) withFastCGIRoot(options string) string {
	f := s.Files
	if f == nil || !strings.Contains(" "+options+" ", " proto=fastcgi ") || strings.Contains(options, "fastcgi-root=") {
		return options
	}
	dir, err := filepath.Abs(f.Dir)
	if err != nil {
		dir = f.Dir
	}
	return options + " fastcgi-root=" + optionEscaper.Replace(dir)
}

// optionEscaper percent-encodes the characters that would split or corrupt the value of an option.
var optionEscaper = strings.NewReplacer("%", "%25", " ", "%20", "\t", "%09")

// linkFastCGI makes the route's file server and its FastCGI backends agree. The backends learn the
// local directory of the scripts, and the file server learns which files are scripts and must not
// be sent. A fallback that is a script, such as /index.php, becomes the backends' front controller.
func (s *Spec) linkFastCGI() {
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
		// If the route's prefix is neither part of the file names (root=) nor already removed from
		// the request (path=), the backend must remove it to find a script.
		keepsPrefix := s.Rules == nil || s.Rules.Cut == 0
		if !f.FullPath && keepsPrefix {
			b.Site.Base = s.Pattern.Path
		}
		f.IndexScript = b.Site.Index
		if path, _, _ := strings.Cut(f.Fallback, "?"); f.IsScript(path) && b.Site.Front == "" {
			b.Site.Front = f.Fallback
		}
	}
	if f.IsScript(f.Fallback) {
		f.Fallback = ""
	}
}

// withoutScripts returns f, or a copy of f that refuses to send scripts if any route runs scripts.
// Routes may share a directory, and a route for static files must not reveal the source code of
// another route.
func withoutScripts(f *fileserver.Config, routes []Route[*Service]) *fileserver.Config {
	if f == nil || f.IndexScript != "" {
		return f
	}
	for _, r := range routes {
		if other := r.To.Files; other != nil && other.IndexScript != "" {
			restricted := *f
			restricted.IndexScript = other.IndexScript
			return &restricted
		}
	}
	return f
}
