//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"os"
	"syscall"
	"testing"
)

// newTable returns an empty fdTable with a real epoll instance.
func newTable(t *testing.T) *fdTable {
	t.Helper()
	ep, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(ep) })
	return &fdTable{ep: int32(ep), nextDeadline: never}
}

func newPipe(t *testing.T) (r, w int32) {
	t.Helper()
	var p [2]int
	if err := syscall.Pipe2(p[:], syscall.O_NONBLOCK|syscall.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	return int32(p[0]), int32(p[1])
}

// TestReusedDescriptor: an event for the socket that had a descriptor before is ignored.
func TestReusedDescriptor(t *testing.T) {
	tab := newTable(t)
	a, aw := newPipe(t)
	defer closeFD(aw, withoutReset)
	first, second := new(client), new(client)
	tab.add(a, first, nil)
	if err := tab.setInterest(a, readable, keepWhenEmpty); err != nil {
		t.Fatal(err)
	}
	_, _ = syscall.Write(int(aw), []byte("x"))
	events := make([]event, 8)
	if n, errno := epollWait(tab.ep, events, 1000 /* ms */, true /* notifyScheduler */); n != 1 {
		t.Fatalf("%d events, %v", n, errno)
	}
	if s := tab.find(&events[0]); s == nil || s.client != first {
		t.Fatal("the event does not find its client")
	}
	// The socket is closed before its event is handled, and another one gets its descriptor.
	tab.forget(a)
	closeFD(a, withoutReset)
	if tab.find(&events[0]) != nil {
		t.Error("an event finds a closed socket")
	}
	tab.add(a, second, nil)
	if tab.find(&events[0]) != nil {
		t.Error("the old event finds the new socket")
	}
	tab.gen = ^uint32(0)
	tab.add(a, second, nil)
	if tab.fds[a].gen == 0 {
		t.Error("the generation wrapped around to 0, which means unused")
	}
}

// TestInterest checks which events epoll reports after each kind of call of setInterest.
func TestInterest(t *testing.T) {
	tab := newTable(t)
	r, w := newPipe(t)
	defer closeFD(r, withoutReset)
	tab.add(r, nil, nil)
	events := make([]event, 8)
	countEvents := func() int { n, _ := epollWait(tab.ep, events, 0 /* ms */, false /* notifyScheduler */); return n }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(tab.setInterest(r, readable, removeWhenEmpty))
	must(tab.setInterest(r, readable, removeWhenEmpty)) // nothing to do
	_, _ = syscall.Write(int(w), []byte("x"))
	for range 2 {
		if countEvents() != 1 {
			t.Error("not level-triggered")
		}
	}
	must(tab.setInterest(r, 0, keepWhenEmpty))
	if countEvents() != 0 {
		t.Error("an event without interest")
	}
	closeFD(w, withoutReset)
	if countEvents() != 1 || events[0].Events&broken == 0 {
		t.Error("the end of the peer goes unnoticed")
	}
	must(tab.setInterest(r, 0, removeWhenEmpty))
	must(tab.setInterest(r, 0, removeWhenEmpty))
	if countEvents() != 0 {
		t.Error("an event of an unregistered descriptor")
	}
	must(tab.setInterest(r, readable, removeWhenEmpty))
	if countEvents() != 1 {
		t.Error("not registered again")
	}
}

// TestQuiet checks the raw read and write calls, and that isQuiet is true only for an open socket
// with nothing to read.
func TestQuiet(t *testing.T) {
	p, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(os.NewSyscallError("socketpair", err))
	}
	a, b := int32(p[0]), int32(p[1])
	defer closeFD(a, withoutReset)
	if !isQuiet(a) {
		t.Error("open and silent is not quiet")
	}
	if n, errno := write(b, []byte("a"), []byte("bc")); n != 3 || errno != 0 {
		t.Errorf("wrote %d, %v", n, errno)
	}
	if isQuiet(a) {
		t.Error("quiet with something to read")
	}
	buf := make([]byte, 8)
	if n, errno := read(a, buf); string(buf[:n]) != "abc" || errno != 0 {
		t.Errorf("read %q, %v", buf[:n], errno)
	}
	if n, errno := read(a, buf); n != 0 || errno != syscall.EAGAIN {
		t.Errorf("read %d, %v", n, errno)
	}
	closeFD(b, withoutReset)
	if isQuiet(a) {
		t.Error("quiet at the end")
	}
	if n, errno := read(a, buf); n != 0 || errno != 0 {
		t.Errorf("at the end: %d, %v", n, errno)
	}
	if _, errno := write(a, []byte("x"), nil); errno != syscall.EPIPE {
		t.Errorf("write to a closed connection: %v", errno)
	}
}
