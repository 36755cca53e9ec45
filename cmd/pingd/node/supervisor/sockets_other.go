//go:build !linux

package supervisor

// connections is not known here.
func connections(int) (n int, known bool) { return 0, false }

// listening is not known here.
func listening(int) []int { return nil }
