//go:build e2e && !linux

package main

import (
	"context"
	"errors"
)

func watchVIP(context.Context, string, string) (*vipWatcher, error) {
	return nil, errors.New("virtual addresses need Linux")
}
