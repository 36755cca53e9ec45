package upstream

import (
	"strings"
	"testing"
)

// A misspelled option is reported as unknown, even if it has no value or an invalid one.
func TestUnknownOption(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"bakup", "wieght=", "wieght=2", "wieght=50%"} {
		_, err := Parse("", "a:80 "+option)
		if err == nil || !strings.Contains(err.Error(), "unknown option") {
			t.Errorf("%s: %v", option, err)
		}
	}
}
