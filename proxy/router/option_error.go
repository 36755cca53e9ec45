package router

import "strings"

// An OptionError reports that an option of a route has an invalid value.
type OptionError struct {
	Word string // the option as written: key=value
	err  error
}

// Error returns the name of the option, followed by the problem.
func (e *OptionError) Error() string { return e.option() + ": " + e.err.Error() }

// Unwrap returns the problem with the value.
func (e *OptionError) Unwrap() error { return e.err }

func (e *OptionError) option() string {
	key, _, _ := strings.Cut(e.Word, "=")
	return key
}

// exampleValues holds a valid value for each option.
var exampleValues = map[string]string{
	"answer":           "403",
	"auth":             "/etc/pingd/users",
	"auth-copy":        "Remote-User",
	"auth-login":       "https://login.example.org",
	"auth-realm":       "Staff",
	"balance":          "leastconn",
	"errors":           "/etc/pingd/errors",
	"fallback":         "/index.html",
	"files":            "/srv/www",
	"if-client":        "10.0.0.0/8",
	"if-header":        "X-Canary:1",
	"if-listener":      "8081",
	"if-method":        "GET,HEAD",
	"if-path":          "*.css,*.js",
	"listing":          "on",
	"location":         "302:/login",
	"max-body":         "10m",
	"path":             "/",
	"redirect":         "https://www.example.org",
	"request-header":   "X-Env:prod",
	"response-header":  "X-Frame-Options:DENY",
	"rewrite":          `^/shop/(\d+)$:/item?id=$1`,
	"root":             "/srv/www",
	"sticky":           "SERVER",
	"timeout-response": "5m",
	"timeout-silence":  "1h",
}

// Instead returns the text of the route with the invalid value replaced by an example, for use in a
// hint.
func (e *OptionError) Instead(route string) string {
	key := e.option()
	return strings.Replace(route, e.Word, key+"="+exampleValues[key], 1)
}
