package manual

import (
	"slices"
	"strings"
	"testing"
)

// A section includes its subsections and ends at the next heading of its level. Only an exact
// heading matches, and a # inside a code block is not a heading. The text has ~ for backquotes.
func TestSectionBlocks(t *testing.T) {
	text := strings.ReplaceAll(`# Title
~~~
first
~~~
## Setup
~~~sh
# a comment, not a heading
second
~~~
### Details
1. A step:
   ~~~
   third
     indented
   ~~~
## Next
~~~
fourth
~~~
`, "~", "`")
	second, third := "# a comment, not a heading\nsecond\n", "third\n  indented\n"
	for heading, want := range map[string][]string{
		"Title":                    {"first\n", second, third, "fourth\n"},
		"Setup":                    {second, third},
		"Details":                  {third},
		"Next":                     {"fourth\n"},
		"Set":                      nil,
		"a comment, not a heading": nil,
	} {
		if got := sectionBlocks(text, heading); !slices.Equal(got, want) {
			t.Errorf("blocks under %q: %q, want %q", heading, got, want)
		}
	}
}
