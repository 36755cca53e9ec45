//go:build e2e

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// Every load runs on pingd and on Redis with replicas without an error reply.
func TestCommands(t *testing.T) {
	t.Parallel()
	testkit.Need(t, "redis-server", "redis-server")
	var out, errs bytes.Buffer
	args := []string{"--json", "commands", "--nodes=2", "--shapes=2", "--rounds=1", "--round=5ms"}
	if code := run(t.Context(), args, &out, &errs); code != 0 {
		t.Fatalf("exit status %d\n%s", code, errs.String())
	}
	var report commandsReport
	if err := json.Unmarshal(out.Bytes(), &report); err != nil {
		t.Fatal(err)
	}
	if len(report.Results) != len(commandLoads) {
		t.Errorf("%d results for %d loads", len(report.Results), len(commandLoads))
	}
	if len(report.Idle) != 2 || report.Idle[0].CPU <= 0 {
		t.Errorf("without clients: %+v", report.Idle)
	}
	for _, f := range report.Results {
		for _, s := range f.Systems {
			if s.Ops <= 0 || s.CPU < 0 || s.Rounds[0].Ops <= 0 {
				t.Errorf("%s, %s clients, %d nodes: %+v", f.Commands, f.Shape, f.Nodes, s)
			}
		}
	}
}

// A load expands its templates for a client, and adapts a shape of {clients, pipeline depth}. The
// ping-pong load needs pairs of clients and cannot be pipelined.
// In a template, KEY stands for the client's key, and # for each number below commandElements.
func TestCommandLoad(t *testing.T) {
	l := commandLoad{group: "g", commands: []string{"SET KEY #", "GET KEY"}}
	got := l.expand(l.commands, 7)
	if len(got) != 2*commandElements || !slices.Equal(got[2], []string{"SET", "bench:g:7", "1"}) || !slices.Equal(got[3], []string{"GET", "bench:g:7"}) {
		t.Errorf("%d commands: %q ...", len(got), got[:4])
	}
	pairs := commandLoad{group: pingPongGroup}
	for _, tt := range []struct {
		l    commandLoad
		in   storeShape
		want storeShape
		ok   bool
	}{
		{l, storeShape{5, 16}, storeShape{5, 16}, true},
		{pairs, storeShape{1, 1}, storeShape{2, 1}, true},
		{pairs, storeShape{51, 1}, storeShape{50, 1}, true},
		{pairs, storeShape{50, 16}, storeShape{50, 1}, false},
	} {
		if got, ok := tt.l.adaptShape(tt.in); got != tt.want || ok != tt.ok {
			t.Errorf("%s of %s: %s, %v", tt.l.group, tt.in, got, ok)
		}
	}
}

// An error ends the round for all clients, including the clients that are blocked in BLPOP.
func TestPingPongStopsOnError(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer ln.Close()
	wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { // rejects RPUSH and never replies to BLPOP
				defer conn.Close()
				in := make([]byte, 1000)
				for {
					n, err := conn.Read(in)
					if err != nil {
						return
					}
					if bytes.Contains(in[:n], []byte("RPUSH")) {
						fmt.Fprint(conn, "-WRONGTYPE no list\r\n")
					}
				}
			})
		}
	})
	h := pingPongRound{addr: ln.Addr().String(), keys: []string{"a", "b", "c", "d"}, duration: time.Hour}
	var refused respclient.Error
	if n, err := h.run(t.Context()); !errors.As(err, &refused) || n != 0 {
		t.Errorf("%d elements, error %v", n, err)
	}
}

// The report is printed as a table and survives a round trip through JSON.
func TestCommandsPrint(t *testing.T) {
	r := &commandsReport{Machine: machine{Cores: 2}, Idle: []commandIdle{{System: "pingd", Nodes: 3, CPU: 12.34}}, Results: []commandResult{{
		Group: "strings", Commands: "GET", Nodes: 3, Shape: "50x16", OpsRatio: 0.5, CPURatio: 3,
		Systems: []commandCost{{System: "pingd", Ops: 12345, CPU: 4.5}, {System: "redis", Ops: 24690, CPU: 1.5}},
	}}}
	var text, object bytes.Buffer
	if err := r.print(&session{Stdout: &text}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(text.String(), "\n")
	if !strings.HasPrefix(lines[1], "pingd without clients, 3 nodes: 12.3 ms of CPU per second") {
		t.Errorf("printed %q", lines[1])
	}
	if got := strings.Join(strings.Fields(lines[3]), " "); got != "3 50x16 GET 12,345 24,690 0.50 4.50 1.50 3.00" {
		t.Errorf("printed %q", got)
	}
	if err := r.print(&session{Stdout: &object, Flags: Flags{JSON: true}}); err != nil {
		t.Fatal(err)
	}
	var decoded commandsReport
	if err := json.Unmarshal(object.Bytes(), &decoded); err != nil || !reflect.DeepEqual(&decoded, r) {
		t.Errorf("%v, %+v", err, decoded)
	}
}
