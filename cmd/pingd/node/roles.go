package node

import (
	"context"

	"pingd/cmd/pingd/config"
)

// role is a part of the process with listeners of its own, which its constructor has bound.
// Run serves until ctx ends, releases what it holds and returns nil. Close is for a role
// that was never run.
type role interface {
	Run(ctx context.Context) error
	Close() error
	Status() any
	Addrs() map[string]string
}

// roles holds the constructor of each role, in the order of their start. They stop in
// reverse: the proxy before the servers, so that it forwards nothing to one that is gone,
// and the store last, because all others use it.
var roles = []struct {
	name string
	make func(*process) (role, error)
}{
	{config.Store, newRestartingStore},
	{config.Sentinel, newSentinel},
	{config.Counter, newCounter},
	{config.Program, newProgram},
	{config.Proxy, newProxy},
	{config.VIP, newVirtualAddresses},
	{config.Monitor, newMonitor},
}
