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

// proxyShape is one way to load a proxy: a kind, and how many clients.
type proxyShape struct {
	kind    string
	clients int
}

// The kinds of shapes.
const (
	shapeGet   = "get"   // small answers over kept connections
	shapeLarge = "large" // answers of 64 KiB
	shapePost  = "post"  // requests of 16 KiB
	shapeNew   = "new"   // a connection for each request
	shapeTLS   = "tls"   // small answers over kept connections, in TLS
	shapeH2    = "h2"    // the same over HTTP/2, one request at a time
	shapeJoin  = "join"  // 64 clients over TLS, beside this many new ones a second
	shapeShake = "shake" // a TLS connection for each request, with a full handshake
	shapeAgain = "again" // the same with resumed sessions
	shapeIdle  = "idle"  // clients that keep an idle connection
	shapeSlow  = "slow"  // 64 quick clients beside clients that never finish a request head
)

var proxyShapes = []string{shapeGet, shapeLarge, shapePost, shapeNew, shapeTLS, shapeH2, shapeJoin, shapeShake, shapeAgain, shapeIdle, shapeSlow}

// mostIdle keeps the number of connections within the limits of most machines.
const mostIdle = 15_000

// UnmarshalText reads "get:64".
func (s *proxyShape) UnmarshalText(text []byte) error {
	kind, number, ok := strings.Cut(string(text), ":")
	n, err := strconv.Atoi(number)
	most := 2_000
	if kind == shapeIdle || kind == shapeSlow {
		most = mostIdle
	}
	if !ok || err != nil || n < 1 || n > most || !slices.Contains(proxyShapes, kind) {
		return fmt.Errorf("shape %q: want KIND:CLIENTS with a kind of %s, such as get:64", text, strings.Join(proxyShapes, ", "))
	}
	s.kind, s.clients = kind, n
	return nil
}

// String is the text that UnmarshalText reads.
func (s proxyShape) String() string { return s.kind + ":" + strconv.Itoa(s.clients) }

// postSize fits into the buffers of every proxy here.
const postSize = 15 << 10

// load returns what wrk sends for s; dir is where its script may lie.
func (s proxyShape) load(dir string, d time.Duration) (wrkLoad, error) {
	l := wrkLoad{clients: s.clients, time: d, path: "/"}
	switch s.kind {
	case shapeLarge:
		l.path = thirdparty.LargePath
	case shapeNew:
		l.headers = []string{"Connection: close"}
	case shapeTLS, shapeShake, shapeAgain:
		l.secure = true
	case shapeH2:
		l.secure, l.http2 = true, true
	case shapeJoin:
		l.secure, l.clients = true, quickClients
	case shapePost:
		l.script = filepath.Join(dir, "post.lua")
		text := fmt.Sprintf("wrk.method = %q\nwrk.body = string.rep(\"x\", %d)\n", "POST", postSize)
		if err := os.WriteFile(l.script, []byte(text), 0o600); err != nil {
			return l, fmt.Errorf("write script for wrk: %w", err)
		}
	}
	return l, nil
}
