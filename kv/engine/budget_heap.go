package engine

import (
	"runtime"
	"sync"
)

// A budget limits one command. The code here keeps several commands from adding up in the heap of
// this node. None of it affects the result of a command.

// largeRead is the memory from which a read waits until no other large read runs.
const largeRead = 4 << 20

// readTurn lets one large read run at a time. Reads run side by side, and each may use a complete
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

// collectDivisor is the fraction of the capacity from which the garbage of a call is collected at once.
const collectDivisor = 16

// collectAfter collects garbage if a call has allocated much. Go's collector runs in the background
// and does not hold up a large allocation, so the next command could allocate its budget on top.
func (e *Engine) collectAfter(allocated int64) {
	if capacity := e.memory.capacity.Load(); capacity > 0 && allocated > capacity/collectDivisor {
		runtime.GC()
	}
}
