package fastcgi

import (
	"io/fs"
	"net/url"
	"os"
	urlpath "path"
	"slices"
	"strings"
)

// Site describes where an application keeps its scripts. Sites can be compared with ==.
type Site struct {
	// Root is the directory of the scripts as the application sees it.
	Root string
	// Dir is the same directory as the proxy sees it, or empty if the proxy has no access to it.
	// Only with Dir can the proxy check that a script exists.
	Dir string
	// Base is the URL path that corresponds to Root, without a trailing slash.
	Base string
	// Index is the script that serves a directory. Its extension identifies all other scripts.
	Index string
	// Front is the front controller: the script for all requests that match no other script. It may
	// include a query. If it is empty, such requests get 404. {path} stands for the request path;
	// directly after the script name it becomes PATH_INFO.
	Front string
	// Exact treats every path as the name of a script. Health checks need this for ping.path, which
	// php-fpm serves itself.
	Exact bool
	// Params holds additional parameters, each as NAME=VALUE followed by a zero byte. {path} stands
	// for the request path.
	Params string
}

// DefaultIndex is the usual Index.
const DefaultIndex = "index.php"

// script identifies the script that handles a request.
type script struct {
	name  string // its path relative to Root
	info  string // the rest of the request path, for PATH_INFO
	query string // the query from Site.Front
}

// findScript returns the script for a percent-encoded request path. ok is false if there is none.
func (s *Site) findScript(target string) (found script, ok bool) {
	path, err := url.PathUnescape(target)
	if err != nil || strings.ContainsRune(path, 0) {
		return script{}, false
	}
	if s.Exact {
		return script{name: cleanPath(path)}, true
	}
	below, inside := strings.CutPrefix(cleanPath(path), s.Base)
	if inside && (below == "" || below[0] == '/') && !isHidden(below) {
		found, ok = s.matchScript(below)
		if ok {
			return found, true
		}
	}
	if s.Front == "" {
		return script{}, false
	}
	name, query, _ := strings.Cut(s.Front, "?")
	found = script{query: strings.ReplaceAll(query, "{path}", url.QueryEscape(path))}
	found.name, ok = strings.CutSuffix(name, "{path}")
	if ok {
		found.info = cleanPath(path)
	}
	return found, true
}

// matchScript returns the first script that path names, or else the index script of the directory
// path.
func (s *Site) matchScript(path string) (script, bool) {
	ext := urlpath.Ext(s.Index)
	// Try each prefix of the path that ends at a slash or at the end, the shortest first.
	for at := 0; at < len(path); {
		end := strings.IndexByte(path[at+1:], '/') + at + 1
		if end == at {
			end = len(path)
		}
		if name := path[:end]; strings.HasSuffix(name, ext) && s.isScript(name) {
			return script{name: name, info: path[end:]}, true
		}
		at = end
	}
	name := strings.TrimSuffix(path, "/") + "/" + s.Index
	looksLikeDir := path == "" || strings.HasSuffix(path, "/")
	if s.Dir == "" && (s.Front != "" || !looksLikeDir) {
		return script{}, false // only the application knows which directories exist
	}
	return script{name: name}, s.isScript(name)
}

// isScript reports whether the script exists. Without Dir, it reports whether the name is safe to
// pass to the application. Given /a.jpg/b.php, PHP runs /a.jpg if that is a file, so an uploaded
// file could be executed.
func (s *Site) isScript(name string) bool {
	if s.Dir == "" {
		return !slices.ContainsFunc(strings.Split(urlpath.Dir(name), "/"), isUpload)
	}
	// Examine each directory on the way, and then the file, without following symbolic links.
	for end := 1; end <= len(name); end++ {
		if end < len(name) && name[end] != '/' {
			continue
		}
		info, err := os.Lstat(s.Dir + name[:end])
		switch {
		case err != nil:
			return false
		case info.Mode()&fs.ModeSymlink != 0:
			return s.isScriptViaLinks(name)
		case end == len(name):
			return info.Mode().IsRegular()
		}
	}
	return false
}

// isScriptViaLinks is isScript for a path that contains symbolic links. The links must not lead out
// of Dir.
func (s *Site) isScriptViaLinks(name string) bool {
	root, err := os.OpenRoot(s.Dir)
	if err != nil {
		return false
	}
	defer root.Close()
	info, err := root.Stat(strings.TrimPrefix(name, "/"))
	return err == nil && info.Mode().IsRegular()
}

// uploadExtensions lists extensions that are typical of uploaded files and unusual for directories.
var uploadExtensions = strings.Fields(`.jpg .jpeg .png .gif .webp .avif .heic .svg .ico .bmp .tif .tiff .pdf .txt .csv .md .log .zip .gz .tar .7z .rar .mp3 .mp4 .m4a
	.mov .webm .avi .ogg .wav .doc .docx .xls .xlsx .ppt .pptx .odt .ods .css .js .json .xml .htm .html .eml`)

func isUpload(name string) bool {
	return slices.Contains(uploadExtensions, strings.ToLower(urlpath.Ext(name)))
}

// cleanPath resolves dot segments and removes repeated slashes. It keeps a trailing slash.
func cleanPath(path string) string {
	c := urlpath.Clean("/" + path)
	if strings.HasSuffix(path, "/") && c != "/" {
		c += "/"
	}
	return c
}

// isHidden reports whether a segment of the path begins with a dot, other than a leading
// /.well-known.
func isHidden(path string) bool {
	return strings.Contains(strings.TrimPrefix(path, "/.well-known"), "/.")
}
