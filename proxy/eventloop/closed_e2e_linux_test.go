//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"context"
	"syscall"
	"testing"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
	"pingd/proxy/upstream"
)

// TestNoWriteToClosedMailbox: changes of the backends and notifications of the Gate may arrive
// after the loops have exited, when their descriptor numbers may belong to other connections or
// files.
func TestNoWriteToClosedMailbox(t *testing.T) {
	ln := testkit.Listen(t)
	set := upstream.NewSet(upstream.Config{})
	gate := exchange.NewGate(1)
	e, err := New(Config{Loops: 1, Sets: []*upstream.Set{set}, Exchange: exchange.Config{Router: exchange.RouteTo(set), Gate: gate}}, Port{Listener: ln})
	if err != nil {
		t.Fatal(err)
	}
	var pipe [2]int
	if err := syscall.Pipe2(pipe[:], syscall.O_NONBLOCK|syscall.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(pipe[0])
	defer syscall.Close(pipe[1])
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := e.Serve(ctx); err != nil {
		t.Fatal(err)
	}
	// Make a pipe take the number of the closed eventfd, and then cause both kinds of notification.
	// The pipe must stay empty.
	reused := int(e.loops[0].mail.fd)
	if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(reused), syscall.F_GETFD, 0); errno != syscall.EBADF {
		t.Fatal("the descriptor of the mailbox is still open")
	}
	if err := syscall.Dup3(pipe[1], reused, syscall.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(reused)
	set.Update(nil)
	gate.TryEnter()
	gate.TryEnter() // finds it full
	gate.Cancel()
	if n, err := syscall.Read(pipe[0], make([]byte, 64)); n > 0 || err != syscall.EAGAIN {
		t.Errorf("%d bytes were written to a reused descriptor (%v)", n, err)
	}
}
