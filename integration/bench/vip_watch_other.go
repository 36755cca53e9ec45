//go:build e2e && !linux

package main

import (
	"context"
	"errors"
)

// watchVIP would observe which machine holds a virtual address, but is implemented only for Linux.
func watchVIP(context.Context, string, string) (*vipWatcher, error) {
	return nil, errors.New("virtual addresses need Linux")
}
