package server

import (
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// poller reports which of an event loop's connections have input. It is edge-triggered, so each
// arrival is reported once.
//
// The poller never blocks in epoll_wait, because a blocked thread would keep a CPU away from the
// goroutines that commit the clients' commands. Instead, Go's own network poller waits until the
// epoll descriptor is readable.
type poller struct {
	fd        int
	file      *os.File
	raw       syscall.RawConn
	events    [256]syscall.EpollEvent
	numEvents int
	poll      func(fd uintptr) bool // fetches events without blocking; stored to avoid an allocation per call
}

// epollET is EPOLLET. The constant in package syscall is negative on some architectures.
const epollET = 1 << 31

// newPoller returns a poller for an event loop whose turns hold turnMu.
func newPoller(turnMu *sync.Mutex) (*poller, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	_ = syscall.SetNonblock(fd, true) // so that os.File registers it with Go's poller
	p := &poller{fd: fd, file: os.NewFile(uintptr(fd), "epoll")}
	if p.raw, err = p.file.SyscallConn(); err != nil {
		_ = p.file.Close()
		return nil, err
	}
	p.poll = func(fd uintptr) bool {
		turnMu.Lock()
		// The timeout is 0, so the call does not block.
		n, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&p.events)), uintptr(len(p.events)), 0, 0, 0)
		p.numEvents = int(n)
		if errno != 0 {
			p.numEvents = 0
		}
		if p.numEvents == 0 {
			turnMu.Unlock()
		}
		return p.numEvents > 0
	}
	return p, nil
}

// wait blocks until connections have input, and returns the number of events with the turn's mutex
// locked. After close it returns an error, with the mutex unlocked.
//
// The events are fetched only after the mutex has been acquired. Input that arrived during the
// previous turn is therefore included, and commands cost less when more of them are submitted
// together.
func (p *poller) wait() (int, error) {
	err := p.raw.Read(p.poll)
	return p.numEvents, err
}

// event returns the key of the connection in the i-th event. hungUp says that the client has closed
// the connection or its sending side.
func (p *poller) event(i int) (key uint64, hungUp bool) {
	e := &p.events[i]
	key = uint64(uint32(e.Fd)) | uint64(uint32(e.Pad))<<32 // Fd and Pad are the halves of the user data
	hungUp = e.Events&(syscall.EPOLLRDHUP|syscall.EPOLLHUP|syscall.EPOLLERR) != 0
	return key, hungUp
}

// add registers a connection under a key. Input that has already arrived is reported too.
func (p *poller) add(conn syscall.RawConn, key uint64) error {
	return p.control(conn, syscall.EPOLL_CTL_ADD, &syscall.EpollEvent{
		Events: syscall.EPOLLIN | syscall.EPOLLRDHUP | epollET, Fd: int32(uint32(key)), Pad: int32(uint32(key >> 32)),
	})
}

// remove unregisters a connection. The error is ignored, because the kernel has already removed a
// closed connection.
func (p *poller) remove(conn syscall.RawConn) {
	_ = p.control(conn, syscall.EPOLL_CTL_DEL, &syscall.EpollEvent{})
}

func (p *poller) control(conn syscall.RawConn, op int, event *syscall.EpollEvent) (err error) {
	if closedErr := conn.Control(func(fd uintptr) { err = syscall.EpollCtl(p.fd, op, int(fd), event) }); closedErr != nil {
		return closedErr
	}
	return err
}

func (p *poller) close() { _ = p.file.Close() }

// nonblockingIO reads and writes sockets without blocking. It is not safe for concurrent use.
type nonblockingIO struct {
	buf         []byte
	n           int // n and err are the result of the latest system call
	err         error
	read, write func(fd uintptr) // the arguments for do; stored to avoid an allocation per call
}

func newNonblockingIO() *nonblockingIO {
	t := &nonblockingIO{}
	t.read = func(fd uintptr) { t.n, t.err = syscall.Read(int(fd), t.buf) }
	t.write = func(fd uintptr) { t.n, t.err = syscall.Write(int(fd), t.buf) }
	return t
}

// do calls t.read or t.write with the buffer b. It returns errWouldBlock if the socket has no
// input, or no room for output.
func (t *nonblockingIO) do(conn syscall.RawConn, call func(fd uintptr), b []byte) (int, error) {
	t.buf = b
	err := conn.Control(call)
	for err == nil && t.err == syscall.EINTR {
		err = conn.Control(call)
	}
	t.buf = nil
	switch {
	case err != nil:
		return 0, err
	case t.err == syscall.EAGAIN:
		return 0, errWouldBlock
	case t.err != nil:
		return 0, t.err
	}
	return t.n, nil
}
