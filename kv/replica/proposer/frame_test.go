package proposer

import (
	"errors"
	"testing"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// readProposal returns a proposal with one GET for each key.
func readProposal(keys ...string) *proposal {
	var cmds []engine.Command
	for _, k := range keys {
		cmds = append(cmds, engine.Command{Proto: 2, Args: [][]byte{[]byte("GET"), []byte(k)}})
	}
	return newProposal(cmds, 1)
}

// A frame of reads whose replies are too large is halved, but never within a proposal. The test
// splits every frame until only single proposals are left, which fail with ErrLargeReply. want
// lists the keys of each frame in the order of their creation.
func TestSplitReadsWithLargeReplies(t *testing.T) {
	f := &frame{read: true}
	f.encode(nil, []*proposal{readProposal("a"), readProposal("bb", "c"), readProposal("d")}, fsm.Origin{})
	var got [][]string
	for todo := []*frame{f}; len(todo) > 0; todo = todo[1:] {
		var d fsm.Decoder
		cmds, err := d.Commands(todo[0].body)
		if err != nil {
			t.Fatal(err)
		}
		var keys []string
		for _, c := range cmds {
			keys = append(keys, string(c.Args[1]))
		}
		got = append(got, keys)
		proposals := todo[0].proposals
		todo = append(todo, todo[0].split()...)
		if len(proposals) > 1 {
			continue
		}
		select {
		case o := <-proposals[0].done:
			if !errors.Is(o.err, ErrLargeReply) {
				t.Errorf("splitting the single proposal %v: %v, want ErrLargeReply", keys, o.err)
			}
		default:
			t.Errorf("%v: no outcome", keys)
		}
	}
	want := [][]string{{"a", "bb", "c", "d"}, {"a"}, {"bb", "c", "d"}, {"bb", "c"}, {"d"}}
	if len(got) != len(want) {
		t.Fatalf("frames %v, want %v", got, want)
	}
	for i := range want {
		if len(got[i]) != len(want[i]) || got[i][0] != want[i][0] {
			t.Errorf("frames %v, want %v", got, want)
		}
	}
}
