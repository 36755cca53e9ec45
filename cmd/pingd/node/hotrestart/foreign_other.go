//go:build !linux

package hotrestart

import "errors"

// StoreSocketsOf needs Linux.
func StoreSocketsOf(int, []string) (int, error) {
	return 0, errors.New("only systemd on Linux can keep the ports of a process")
}
