//go:build !linux

package supervisor

// countConnections is implemented only on Linux.
func countConnections(int) (n int, known bool) { return 0, false }

// listeningPorts is implemented only on Linux.
func listeningPorts(int) []int { return nil }
