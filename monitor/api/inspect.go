package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"pingd/monitor/cluster"
)

// Inspect provides the data for the detail views of the page. If a function is nil, its route
// responds with 404.
type Inspect struct {
	// Requests returns the newest requests that failed, were retried or were slow.
	Requests func(ctx context.Context) ([]Request, error)
	// Slow returns the newest slow commands of all stores.
	Slow func(ctx context.Context) ([]SlowCommand, error)
	// Keys returns the largest keys found so far, and continues the search in the background.
	Keys func(ctx context.Context) (KeySizes, error)
	// Log returns the last output of a node, or of a program that a node has started.
	Log func(ctx context.Context, name string) (LogLines, error)
	// Troubles returns the last warnings and errors in the logs of all nodes, oldest first. These
	// events have no ID.
	Troubles func(ctx context.Context) ([]cluster.Event, error)
	// Refusal tells the user what to do when Trusts rejects a request. If it is empty, a default
	// text is used that suits a monitor outside a container.
	Refusal string
	// Trusts reports whether a request may see user data such as commands, keys and logs. It guards
	// every view except Requests, which contains no such data. If it is nil, every request is
	// trusted.
	Trusts func(*http.Request) bool
}

// Request is a proxied request that failed, was retried or was slow.
type Request struct {
	ID     string    `json:"id"`
	Time   time.Time `json:"time"`
	Method string    `json:"method"`
	Path   string    `json:"path"` // without the query, which may hold secrets
	Status int       `json:"status"`
	Server string    `json:"server,omitempty"`
	MS     float64   `json:"ms"`
	Why    string    `json:"why"`
	Steps  []string  `json:"steps"` // what happened to it
}

// SlowCommand is an entry of a store's SLOWLOG.
type SlowCommand struct {
	Time    time.Time `json:"time"`
	Store   string    `json:"store"`
	MS      float64   `json:"ms"`
	Command string    `json:"command"`
	Client  string    `json:"client"`
	Own     bool      `json:"own,omitempty"` // pingd itself sent the command
}

// KeySizes lists the largest keys of each type.
type KeySizes struct {
	Since time.Time `json:"since"`           // when the search began
	Seen  int64     `json:"seen"`            // the number of keys examined so far
	Total int64     `json:"total"`           // the number of keys when the search began
	Done  bool      `json:"done"`            // the search has ended
	Error string    `json:"error,omitempty"` // why it ended early
	Types []KeyType `json:"types"`           // the type that uses most memory first
}

// KeyType summarizes the keys of one type.
type KeyType struct {
	Type    string `json:"type"`
	Keys    int64  `json:"keys"`
	Bytes   int64  `json:"bytes"`
	Largest []Key  `json:"largest"`
}

// Key is one key of the store.
type Key struct {
	DB    int    `json:"db"`
	Name  string `json:"name"` // quoted where it is not plain text
	Bytes int64  `json:"bytes"`
}

// LogLines holds the last lines that a process wrote.
type LogLines struct {
	Of       string   `json:"of"`
	Lines    []string `json:"lines"`              // oldest first
	Programs []string `json:"programs,omitempty"` // the programs that the same node has started
}

// handleInspect registers the routes of the detail views. The function get adds a GET route below
// /api/v1/.
func (s *Server) handleInspect(get func(path string, fn http.HandlerFunc)) {
	inspect := &s.cfg.Inspect
	get("requests", inspectHandler(s, inspect.Requests, "this monitor knows no proxies", false /* private */))
	get("slow", inspectHandler(s, inspect.Slow, "this monitor knows no stores", true /* private */))
	get("keys", inspectHandler(s, inspect.Keys, "this monitor knows no stores", true /* private */))
	get("troubles", inspectHandler(s, inspect.Troubles, "this monitor knows no other processes", true /* private */))
	get("log", func(w http.ResponseWriter, r *http.Request) {
		var log func(ctx context.Context) (LogLines, error)
		if inspect.Log != nil {
			log = func(ctx context.Context) (LogLines, error) { return inspect.Log(ctx, r.URL.Query().Get("of")) }
		}
		inspectHandler(s, log, "this monitor knows no other processes", true /* private */)(w, r)
	})
}

// inspectHandler returns a handler that responds with the result of source. If source is nil, the
// handler responds with 404 and the text unavailable. If private is set, only trusted requests are
// served.
func inspectHandler[T any](s *Server, source func(context.Context) (T, error), unavailable string, private bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case source == nil:
			replyError(w, http.StatusNotFound, unavailable, "")
			return
		case private && s.cfg.Inspect.Trusts != nil && !s.cfg.Inspect.Trusts(r):
			replyError(w, http.StatusForbidden, "only operators may see this: "+cmp.Or(s.cfg.Inspect.Refusal, "start pingd with --secret-file=FILE, or open the page on the monitor's own machine"), "")
			return
		}
		found, err := source(r.Context())
		if err != nil {
			replyError(w, http.StatusServiceUnavailable, err.Error(), "")
			return
		}
		writeJSON(w, r, found)
	}
}
