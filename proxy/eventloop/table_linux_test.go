//go:build amd64 || arm64

package eventloop

import (
	"runtime"
	"testing"
	"unsafe"

	"go.uber.org/goleak"

	"pingd/proxy/rawconn"
)

func TestMain(m *testing.M) {
	// Each busy loop occupies a P; see Config.
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2)
	goleak.VerifyTestMain(m)
}

// TestIdleClientIsSmall: an idle connection needs a client struct, a table entry and a deadline.
// Together they must stay well below the documented 1 KiB.
func TestIdleClientIsSmall(t *testing.T) {
	size := unsafe.Sizeof(client{}) + unsafe.Sizeof(fdEntry{}) + unsafe.Sizeof(rawconn.Instant(0))
	if size > 256 {
		t.Errorf("%d bytes per idle client", size)
	}
}

// TestDeadlines: sweep expires exactly the descriptors whose deadline has passed, and keeps
// nextDeadline at the earliest that remains. setDeadline takes a descriptor and a time, where 0
// means none.
func TestDeadlines(t *testing.T) {
	tab := &fdTable{nextDeadline: never}
	for fd := range int32(5) {
		tab.add(fd, nil, nil)
	}
	tab.setDeadline(1, 100)
	tab.setDeadline(2, 50)
	tab.setDeadline(3, 70)
	if tab.nextDeadline != 50 {
		t.Errorf("next is %d", tab.nextDeadline)
	}
	var got []int32
	expire := func(fd int32) {
		got = append(got, fd)
		if fd == 2 {
			tab.setDeadline(4, 60) // set while sweeping
		}
	}
	tab.sweep(70, expire)
	if len(got) != 3 || got[0] != 2 || got[1] != 3 || got[2] != 4 || tab.nextDeadline != 100 {
		t.Errorf("expired %v, next %d", got, tab.nextDeadline)
	}
	tab.setDeadline(1, 0)
	tab.sweep(1000, expire)
	if len(got) != 3 || tab.nextDeadline != never {
		t.Errorf("expired %v, next %d", got, tab.nextDeadline)
	}
	tab.setDeadline(3, 10)
	tab.forget(3)
	tab.sweep(1000, expire)
	if len(got) != 3 {
		t.Error("a forgotten descriptor expires")
	}
}
