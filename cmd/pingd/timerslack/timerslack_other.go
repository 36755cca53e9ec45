//go:build !linux

package timerslack

// Usual runs f. Only Linux has timer slack.
func Usual(f func() error) error { return f() }
