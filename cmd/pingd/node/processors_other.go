//go:build !linux

package node

import (
	"context"
	"time"
)

// tuneGOMAXPROCS does nothing, because the measurements that it needs exist only on Linux.
func tuneGOMAXPROCS(context.Context, func() (n int64, took time.Duration)) {}
