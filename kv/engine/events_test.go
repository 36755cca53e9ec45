package engine

import (
	"fmt"
	"math/rand"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/keyspace"
)

// versions returns the version of every key, by database number and name.
func versions(e *Engine) map[string]uint64 {
	all := map[string]uint64{}
	for db := range uint8(Databases) {
		e.store.Each(db, func(ent *keyspace.Entry) bool {
			all[fmt.Sprint(db, " ", string(ent.Name()))] = ent.Version
			return true
		})
	}
	return all
}

// Every change of a key must cause an event, because client-side caching relies on it. The test
// runs random commands, and finds the changed keys by comparing their versions.
func TestEveryChangeHasAnEvent(t *testing.T) {
	e := New(Options{})
	reported := map[string]bool{} // has "db key" for the event of a key, and "db" for a flush
	e.OnEvents(func(events []Event) {
		for _, ev := range events {
			if ev.Key == nil {
				reported[fmt.Sprint(ev.DB)] = true
				if ev.Name == "flushall" {
					for db := range Databases {
						reported[fmt.Sprint(db)] = true
					}
				}
				continue
			}
			reported[fmt.Sprint(ev.DB, " ", string(ev.Key))] = true
		}
	})
	g := generator{rand.New(rand.NewSource(7))}
	now := int64(1_700_000_000_000)
	changes := 0
	steps := testkit.Cases(8000, 100_000)
	for step := range steps {
		before := versions(e)
		clear(reported)
		now += int64(g.Intn(3))
		words := g.command(templates)
		switch g.Intn(20) {
		case 0:
			words = []string{"ONCE", fmt.Sprint(step), "1000", "SET", g.key(), g.val()}
		case 1:
			words = []string{"ONCEINCR", g.key(), "1000", fmt.Sprint(step)}
		case 2:
			words = []string{"SET", g.key(), g.val(), "PX", "1"} // expires soon
		case 3:
			dump := applyAtMillis(e, now, "DUMP", g.key())
			if dump[0] == '$' && dump[1] != '-' { // a bulk string that is not null
				_, body, _ := cutBulkReply(dump)
				words = []string{"RESTORE", g.key(), "0", body, "REPLACE"}
			}
		}
		apply(e, now, resp2, uint8(g.Intn(3)), words...)
		after := versions(e)
		for key := range before {
			if _, exists := after[key]; !exists {
				after[key] = 0 // a removal is a change too
			}
		}
		for key, version := range after {
			if before[key] == version {
				continue
			}
			changes++
			var db int
			_, _ = fmt.Sscan(key, &db)
			if !reported[key] && !reported[fmt.Sprint(db)] {
				t.Fatalf("step %d: %q changed %q without an event; events of %v", step, words, key, reported)
			}
		}
	}
	if changes < steps/4 {
		t.Errorf("only %d changes were seen", changes)
	}
}

// cutBulkReply splits a bulk string reply into its header and body.
func cutBulkReply(reply string) (header, body string, ok bool) {
	for i := range len(reply) - 1 {
		if reply[i] == '\r' {
			return reply[:i], reply[i+2 : len(reply)-2], true
		}
	}
	return reply, "", false
}
