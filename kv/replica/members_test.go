package replica

import (
	"regexp"
	"testing"
)

// A run ID has Redis's format and differs for each node name and incarnation. Incarnation 0 means
// that the process is unknown.
func TestRunID(t *testing.T) {
	if id := runID("s1", 0); id != "" {
		t.Errorf("run ID of an unknown process = %q, want none", id)
	}
	seen := map[string]bool{}
	for _, name := range []string{"s1", "s2"} {
		for _, incarnation := range []uint64{1, 2, 1 << 63} {
			id := runID(name, incarnation)
			if !regexp.MustCompile(`^[0-9a-f]{40}$`).MatchString(id) || seen[id] || id != runID(name, incarnation) {
				t.Errorf("runID(%s, %d) = %q, want 40 hexadecimal digits that are unique and stable", name, incarnation, id)
			}
			seen[id] = true
		}
	}
}
