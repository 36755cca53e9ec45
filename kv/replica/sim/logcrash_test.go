package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simdisk"
	"pingd/kv/replica/logstore"
)

// Whichever write the power fails in, the write-ahead log must open again, have every entry that it
// confirmed, and accept new entries.
func TestLogAfterPowerCuts(t *testing.T) {
	for seed := uint64(600); seed < 600+uint64(testkit.Cases(200, 1000)); seed++ {
		if err := runLogCrashes(randomStream(seed, "log", 0)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// logModel is what the log must hold: the entries from first to last, each with the text that was
// stored last. Entries after confirmed may be missing.
type logModel struct {
	first, last, confirmed uint64
	text                   map[uint64]string
}

// runLogCrashes runs several processes in turn on one disk. Each checks the log that the previous
// one has left.
func runLogCrashes(rng *rand.Rand) error {
	// The disk gets its own source, because it draws random numbers on another goroutine.
	d := newDisk(logstore.WAL, simdisk.Config{Rand: rand.New(rand.NewPCG(rng.Uint64(), 0))})
	m := logModel{first: 1, text: map[uint64]string{}}
	for process := range 8 {
		if err := m.runProcess(rng, d); err != nil {
			return fmt.Errorf("process %d: %w", process, err)
		}
	}
	return nil
}

// runProcess opens and checks the log, and then changes it until the process is killed or the power
// fails, possibly during a write.
func (m *logModel) runProcess(rng *rand.Rand, d *disk) error {
	var p *mount
	p = d.mount(func() { p.PowerOff() })
	w, err := logstore.OpenSegments("wal", walFiles{p}, walIndex{p}, 4<<10, hclog.NewNullLogger())
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer w.Close()
	defer p.end(rng.IntN(2) == 0 /* powerCut */)
	if err := m.check(w); err != nil {
		return err
	}
	d.CutPowerAt(1 + rng.IntN(60)) // counted in operations of the disk
	for !p.Ended() && rng.IntN(100) > 0 {
		if err := m.change(rng, w, p); err != nil {
			return err
		}
	}
	return nil
}

// check compares the log with the model, and updates the model with the unconfirmed entries that
// were lost or kept.
func (m *logModel) check(w raft.LogStore) error {
	first, err := w.FirstIndex()
	if err != nil {
		return err
	}
	last, err := w.LastIndex()
	if err != nil {
		return err
	}
	if last < m.confirmed || (first > m.first && last > 0) {
		return fmt.Errorf("entries %d to %d are there, and %d to %d were confirmed", first, last, m.first, m.confirmed)
	}
	if last > 0 {
		m.first = first
	}
	m.last, m.confirmed = last, last
	for i := first; i <= last && last > 0; i++ {
		var e raft.Log
		if err := w.GetLog(i, &e); err != nil {
			return fmt.Errorf("entry %d of %d to %d: %w", i, first, last, err)
		}
		if string(e.Data) != m.text[i] {
			return fmt.Errorf("entry %d is %.20q, want %.20q", i, e.Data, m.text[i])
		}
	}
	return nil
}

// change appends entries, or removes some at the end or the beginning.
func (m *logModel) change(rng *rand.Rand, w raft.LogStore, p *mount) error {
	hasEntries := m.last >= m.first
	switch n := rng.IntN(10); {
	case n == 0 && hasEntries:
		from := m.first + rng.Uint64N(m.last-m.first+1)
		if from == m.first {
			return nil // Raft never truncates the complete log
		}
		m.confirmed = min(m.confirmed, from-1)
		if err := w.DeleteRange(from, m.last); err != nil {
			return fmt.Errorf("remove from entry %d: %w", from, err)
		}
		if !p.Ended() {
			m.last = from - 1
		}
	case n == 1 && hasEntries:
		to := m.first + rng.Uint64N(m.last-m.first+1)
		if to == m.last {
			return nil
		}
		if err := w.DeleteRange(m.first, to); err != nil {
			return fmt.Errorf("remove to entry %d: %w", to, err)
		}
		m.first = to + 1
	default:
		var list []*raft.Log
		for i := range 1 + rng.Uint64N(4) {
			text := fmt.Sprint(rng.Uint32()) + strings.Repeat("x", rng.IntN(1<<(4+rng.IntN(9)))) // up to 4 KiB, mostly much less
			m.text[m.last+1+i] = text
			list = append(list, &raft.Log{Index: m.last + 1 + i, Term: 1, Data: []byte(text)})
		}
		if err := w.StoreLogs(list); err != nil {
			return fmt.Errorf("append entry %d: %w", m.last+1, err)
		}
		m.last += uint64(len(list))
		if !p.Ended() {
			m.confirmed = m.last
		}
	}
	return nil
}
