//go:build !linux

package host

import (
	"context"
	"errors"
)

// diagSockets would count the TCP sockets by state with sock_diag(7), which only Linux has.
func diagSockets(context.Context) (map[string]int, error) { return nil, errors.ErrUnsupported }
