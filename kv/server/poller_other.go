//go:build !linux

package server

import (
	"errors"
	"sync"
	"syscall"
)

// poller exists only on Linux. On other systems, newPoller fails and every connection is served by
// a goroutine.
type poller struct{}

func newPoller(*sync.Mutex) (*poller, error) { return nil, errors.ErrUnsupported }

func (*poller) wait() (int, error)                  { return 0, errors.ErrUnsupported }
func (*poller) event(int) (key uint64, hungUp bool) { return 0, false }
func (*poller) add(syscall.RawConn, uint64) error   { return errors.ErrUnsupported }
func (*poller) remove(syscall.RawConn)              {}
func (*poller) close()                              {}

// nonblockingIO reads and writes the sockets of an event loop. It is never used without a poller.
type nonblockingIO struct{ read, write func(fd uintptr) }

func newNonblockingIO() *nonblockingIO { return &nonblockingIO{} }

func (*nonblockingIO) do(syscall.RawConn, func(fd uintptr), []byte) (int, error) {
	return 0, errors.ErrUnsupported
}
