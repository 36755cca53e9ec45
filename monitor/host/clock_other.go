//go:build !linux

package host

// readClock reports nothing, because the state of the clock's synchronization is read only on
// Linux.
func readClock(c *Clock) error { *c = Clock{}; return nil }
