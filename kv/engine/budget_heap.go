package engine

import (
	"runtime"
	"sync"
)

// A budget limits one command. This file keeps the memory of several commands from adding up in the
// heap of this node. Nothing here affects the result of a command.

// largeRead is the number of bytes at which a read must wait until no other large read is running.
const largeRead = 4 << 20

// readTurn lets one large read run at a time. Reads run concurrently, and each may use a complete
// budget. Apply needs no turn, because it excludes all reads.
type readTurn struct {
	turn *sync.Mutex // nil for Apply
	held bool
}

// takeIfLarge waits for the turn if a read is about to use that many bytes.
func (t *readTurn) takeIfLarge(bytes int64) {
	if t.turn != nil && !t.held && bytes >= largeRead {
		t.turn.Lock()
		t.held = true
	}
}

func (t *readTurn) release() {
	if t.held {
		t.held = false
		t.turn.Unlock()
	}
}

// Garbage is collected immediately after a call that allocated more than 1/collectDivisor of the
// node's capacity.
const collectDivisor = 16

// collectAfter runs the garbage collector if a call has allocated a lot. Go's collector runs in the
// background and does not delay a large allocation, so otherwise the next command could allocate
// its own budget on top of the garbage.
func (e *Engine) collectAfter(allocated int64) {
	if capacity := e.memory.capacity.Load(); capacity > 0 && allocated > capacity/collectDivisor {
		runtime.GC()
	}
}
