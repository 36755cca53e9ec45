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
	// Loops count among Go's processors; see Config.
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 2)
	goleak.VerifyTestMain(m)
}

// TestIdleClientIsSmall: an idle connection needs a struct, a slot and a deadline, together much less than the
// documented 1 KiB.
func TestIdleClientIsSmall(t *testing.T) {
	size := unsafe.Sizeof(client{}) + unsafe.Sizeof(slot{}) + unsafe.Sizeof(rawconn.Instant(0))
	if size > 256 {
		t.Errorf("%d bytes per idle client", size)
	}
}

func TestDeadlines(t *testing.T) {
	tab := &table{next: never}
	for fd := range int32(5) {
		tab.add(fd, nil, nil)
	}
	tab.limit(1, 100)
	tab.limit(2, 50)
	tab.limit(3, 70)
	if tab.next != 50 {
		t.Errorf("next is %d", tab.next)
	}
	var got []int32
	expire := func(fd int32) {
		got = append(got, fd)
		if fd == 2 {
			tab.limit(4, 60) // set while sweeping
		}
	}
	tab.expired(70, expire)
	if len(got) != 3 || got[0] != 2 || got[1] != 3 || got[2] != 4 || tab.next != 100 {
		t.Errorf("expired %v, next %d", got, tab.next)
	}
	tab.limit(1, 0)
	tab.expired(1000, expire)
	if len(got) != 3 || tab.next != never {
		t.Errorf("expired %v, next %d", got, tab.next)
	}
	tab.limit(3, 10)
	tab.forget(3)
	if tab.expired(1000, expire); len(got) != 3 {
		t.Error("a forgotten descriptor expires")
	}
}
