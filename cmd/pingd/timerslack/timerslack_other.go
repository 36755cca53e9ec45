//go:build !linux

package timerslack

// WithDefault runs f. Only Linux has timer slack.
func WithDefault(f func() error) error { return f() }
