package proxy

import (
	"fmt"
	"slices"
	"strings"

	"pingd/proxy/upstream"
)

// ParseRegistered is like ParseBackend, for a backend that is registered in the store. Applications
// write registrations, so a registration must not be able to use the files, sockets or identity of
// the proxy's machine. The backend has to speak HTTP over TCP, and its TLS options may name only
// allowedFiles.
//
// File names are compared as they are written. Cleaning them first would let "link/../file" match
// an allowed name and open another file.
func ParseRegistered(name, value string, allowedFiles []string) (Backend, error) {
	b, err := ParseBackend(name, value)
	if err != nil {
		return Backend{}, err
	}
	if b.FastCGI || strings.HasPrefix(b.Addr, "unix:") {
		return Backend{}, &upstream.ParseError{Name: name, Value: value, Rule: "unix: and proto=fastcgi are allowed only in --backend and --route"}
	}
	for _, option := range []struct{ name, file string }{{"tls-ca", b.TLS.CA}, {"tls-cert", b.TLS.Cert}, {"tls-key", b.TLS.Key}} {
		if option.file != "" && !slices.Contains(allowedFiles, option.file) {
			return Backend{}, &upstream.ParseError{
				Name: name, Value: value,
				Rule: fmt.Sprintf("%s names the file %q, which is not listed in --proxy-registered-files", option.name, option.file),
				// The hint does not repeat the name: an application chose it, and it may be the node's key.
				Instead: "if every application may use that file, add it to --proxy-registered-files on each proxy; otherwise configure the backend with --backend",
			}
		}
	}
	return b, nil
}
