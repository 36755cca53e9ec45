//go:build e2e

package main

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
)

// passThrough is a proxy that changes nothing: it relays bytes both ways.
func passThrough(t *testing.T, to string) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			up, err := net.Dial("tcp", to)
			if err != nil {
				_ = c.Close()
				continue
			}
			back := make(chan struct{})
			go func() {
				_, _ = io.Copy(c, up)
				_ = c.Close()
				close(back)
			}()
			_, _ = io.Copy(up, c)
			_ = up.Close()
			<-back
		}
	}()
	t.Cleanup(func() { _ = ln.Close(); <-ended })
	return ln.Addr().String()
}

// A relay that forwards bytes unchanged must fail every demand that asks a proxy to do
// something; otherwise the benchmark would praise proxies that do nothing.
func TestJudgement(t *testing.T) {
	t.Parallel()
	b, err := newDemandBackend(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	addr := passThrough(t, b.Addr())
	for _, c := range []struct {
		name string
		met  bool
	}{
		{"CL and TE: refuse, or close after the answer", false},
		{"no Host: 400", false},
		{"NUL in a value: refuse or replace", false},
		{"leading CRLF: ignored", true},
		{"path and query unchanged", true},
		{"Upgrade: h2c does not pass", false},
		{"Max-Forwards counted down", false},
		{"Via sent to servers", false},
		{"spoofed Forwarded does not pass", false},
		{"103 passes to HTTP/1.1", true},
		{"103 does not pass to HTTP/1.0", false},
		{"an unasked 101 is no tunnel", false},
		{"bad length: 502", false},
		{"a cut length stays visible", true},
		{"Date added", false},
	} {
		d := find(t, c.name)
		seen, err := askDemand(t.Context(), addr, b, d)
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Met(seen); got != c.met {
			t.Errorf("%s: met %v, want %v: %+v", c.name, got, c.met, seen)
		}
	}
}

func find(t *testing.T, name string) *demand {
	t.Helper()
	for _, d := range demands() {
		if d.Name == name {
			return &d
		}
	}
	t.Fatalf("no demand %q", name)
	return nil
}

func TestDemandsAreWhole(t *testing.T) {
	for _, d := range demands() {
		if d.Name == "" || d.Source == "" || d.Request == "" || d.Met == nil {
			t.Errorf("incomplete: %+v", d)
		}
		if d.Met(&seenRequest{}) && !strings.Contains(d.Name, "not") && !strings.Contains(d.Name, "replace") && !strings.Contains(d.Name, "removed") &&
			!strings.Contains(d.Name, "no further") && !strings.Contains(d.Name, "no tunnel") && !strings.Contains(d.Name, "unfolded") {
			t.Errorf("%s: met without an answer", d.Name)
		}
	}
}

func TestSeenRequest(t *testing.T) {
	s := seenRequest{Client: "HTTP/1.1 103 E\r\n\r\nHTTP/1.1 400 Bad\r\n\r\n", Closed: true}
	if s.Status() != "400" || !s.Refused() {
		t.Errorf("%q, refused %v", s.Status(), s.Refused())
	}
	if s.Closed = false; s.Refused() {
		t.Error("refused with the connection open")
	}
	if (&seenRequest{Client: "HTTP/1.1 "}).Status() != "" {
		t.Error("a status although there was no answer")
	}
}

func TestAskWithoutProxy(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := askDemand(ctx, "127.0.0.1:1", &demandBackend{}, find(t, "no Host: 400")); err == nil {
		t.Error("an answer although nothing listens")
	}
}
