//go:build e2e

package main

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
)

// startTCPRelay starts a proxy that relays bytes unchanged in both directions, and returns its
// address.
func startTCPRelay(t *testing.T, to string) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			upstream, err := net.Dial("tcp", to)
			if err != nil {
				_ = c.Close()
				continue
			}
			copied := make(chan struct{})
			go func() {
				_, _ = io.Copy(c, upstream)
				_ = c.Close()
				close(copied)
			}()
			_, _ = io.Copy(upstream, c)
			_ = upstream.Close()
			<-copied
		}
	}()
	t.Cleanup(func() { _ = ln.Close(); <-done })
	return ln.Addr().String()
}

// A relay that forwards bytes unchanged must fail every requirement that asks a proxy to do
// something. Otherwise the benchmark would reward proxies that do nothing. probeProxy sends the
// request of a requirement and returns an observation, which holds the bytes that the client and
// the backend received.
func TestRequirementsFailAPlainRelay(t *testing.T) {
	t.Parallel()
	b, err := newRecordingBackend(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	addr := startTCPRelay(t, b.Addr())
	for _, c := range []struct {
		name string
		met  bool
	}{
		{"CL and TE: refuse, or close after the response", false},
		{"no Host: 400", false},
		{"NUL in a value: refuse or replace", false},
		{"leading CRLF: ignored", true},
		{"path and query unchanged", true},
		{"Upgrade: h2c does not pass", false},
		{"Max-Forwards decremented", false},
		{"Via sent to backends", false},
		{"spoofed Forwarded does not pass", false},
		{"103 passes to HTTP/1.1", true},
		{"103 does not pass to HTTP/1.0", false},
		{"an unrequested 101 opens no tunnel", false},
		{"bad length: 502", false},
		{"a truncated body is detectable", true},
		{"Date added", false},
	} {
		d := findRequirement(t, c.name)
		seen, err := probeProxy(t.Context(), addr, b, d)
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Met(seen); got != c.met {
			t.Errorf("%s: met %v, want %v: %+v", c.name, got, c.met, seen)
		}
	}
}

func findRequirement(t *testing.T, name string) *requirement {
	t.Helper()
	for _, d := range allRequirements() {
		if d.Name == name {
			return &d
		}
	}
	t.Fatalf("no requirement %q", name)
	return nil
}

// Every requirement of "bench conformance" has all its fields, and a proxy that stays silent does
// not meet it.
func TestRequirementsAreComplete(t *testing.T) {
	for _, d := range allRequirements() {
		if d.Name == "" || d.Source == "" || d.Request == "" || d.Met == nil {
			t.Errorf("incomplete: %+v", d)
		}
		// Only a requirement that forbids something can be met when nothing was received.
		forbids := false
		for _, word := range []string{"not", "replace", "removed", "no further", "no tunnel", "unfolded"} {
			forbids = forbids || strings.Contains(d.Name, word)
		}
		if d.Met(&observation{}) && !forbids {
			t.Errorf("%s: met without a response", d.Name)
		}
	}
}

// An observation has the status of the last response, and counts as refused only if the connection
// was closed.
func TestObservation(t *testing.T) {
	s := observation{Client: "HTTP/1.1 103 E\r\n\r\nHTTP/1.1 400 Bad\r\n\r\n", Closed: true}
	if s.Status() != "400" || !s.Refused() {
		t.Errorf("%q, refused %v", s.Status(), s.Refused())
	}
	s.Closed = false
	if s.Refused() {
		t.Error("refused with the connection open")
	}
	if (&observation{Client: "HTTP/1.1 "}).Status() != "" {
		t.Error("got a status from an incomplete response")
	}
}

// A probe that cannot connect returns an error instead of an empty observation.
func TestProbeWithoutProxy(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := probeProxy(ctx, "127.0.0.1:1", &recordingBackend{}, findRequirement(t, "no Host: 400")); err == nil {
		t.Error("the probe succeeded without a proxy")
	}
}
