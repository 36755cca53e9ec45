//go:build e2e

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/integration/testkit/thirdparty"
)

// proxyShape is a kind of load and its number of clients.
type proxyShape struct {
	kind    string
	clients int
}

// The kinds of shapes.
const (
	shapeGet       = "get"   // small responses over keep-alive connections
	shapeLarge     = "large" // responses of 64 KiB
	shapePost      = "post"  // request bodies of postSize
	shapeNew       = "new"   // a new connection for each request
	shapeTLS       = "tls"   // small responses over keep-alive TLS connections
	shapeH2        = "h2"    // the same over HTTP/2, one request at a time
	shapeJoin      = "join"  // 64 TLS clients, while the given number of new clients connect each second
	shapeHandshake = "shake" // a TLS connection for each request, with a full handshake
	shapeResume    = "again" // the same with resumed sessions
	shapeIdle      = "idle"  // clients that keep an idle connection
	shapeSlow      = "slow"  // 64 fast clients, while other clients never finish their request headers
)

var proxyShapes = []string{shapeGet, shapeLarge, shapePost, shapeNew, shapeTLS, shapeH2, shapeJoin, shapeHandshake, shapeResume, shapeIdle, shapeSlow}

// maxIdleClients keeps the number of connections within the limits of most machines.
const maxIdleClients = 15_000

// UnmarshalText parses a shape such as "get:64".
func (s *proxyShape) UnmarshalText(text []byte) error {
	kind, number, ok := strings.Cut(string(text), ":")
	n, err := strconv.Atoi(number)
	maxClients := 2_000
	if kind == shapeIdle || kind == shapeSlow {
		maxClients = maxIdleClients
	}
	if !ok || err != nil || n < 1 || n > maxClients || !slices.Contains(proxyShapes, kind) {
		return fmt.Errorf("shape %q: want KIND:CLIENTS with a kind of %s, such as get:64", text, strings.Join(proxyShapes, ", "))
	}
	s.kind, s.clients = kind, n
	return nil
}

// String returns the shape in the form that UnmarshalText parses.
func (s proxyShape) String() string { return s.kind + ":" + strconv.Itoa(s.clients) }

// postSize is the size of a request body. It fits into the buffers of every compared proxy.
const postSize = 15 << 10

// load returns the load for this shape. It writes wrk's script, if one is needed, to dir.
func (s proxyShape) load(dir string, d time.Duration) (wrkLoad, error) {
	l := wrkLoad{clients: s.clients, duration: d, path: "/"}
	switch s.kind {
	case shapeLarge:
		l.path = thirdparty.LargePath
	case shapeNew:
		l.headers = []string{"Connection: close"}
	case shapeTLS, shapeHandshake, shapeResume:
		l.secure = true
	case shapeH2:
		l.secure, l.http2 = true, true
	case shapeJoin:
		l.secure, l.clients = true, fastClients
	case shapePost:
		l.script = filepath.Join(dir, "post.lua")
		text := fmt.Sprintf("wrk.method = %q\nwrk.body = string.rep(\"x\", %d)\n", "POST", postSize)
		if err := os.WriteFile(l.script, []byte(text), 0o600); err != nil {
			return l, fmt.Errorf("write script for wrk: %w", err)
		}
	}
	return l, nil
}
