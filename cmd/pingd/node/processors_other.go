//go:build !linux

package node

import (
	"context"
	"time"
)

// adaptProcessors leaves it to Go: what one processor has to do is measured on Linux only.
func adaptProcessors(context.Context, func() (n int64, took time.Duration)) {}
