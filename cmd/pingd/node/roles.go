package node

import (
	"context"

	"pingd/cmd/pingd/config"
)

// A role is a part of the process that can be started independently, such as the store or the
// proxy. Its constructor takes the listeners that it needs. Run serves until ctx ends, releases the
// role's resources and returns nil. Close releases a role that was never run.
type role interface {
	Run(ctx context.Context) error
	Close() error
	Status() any
	Addrs() map[string]string
}

// roles lists the constructor of each role, in start order. The roles stop in reverse order: the
// proxy before its backends, so that it forwards no request to a stopped backend, and the store
// last, because all other roles use it.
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
