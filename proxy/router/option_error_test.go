package router

import (
	"errors"
	"testing"
)

// For an invalid value of any option, OptionError.Instead suggests a valid route.
func TestWrongOptions(t *testing.T) {
	with := map[string]string{ // the other options that an option requires
		"answer": "/a", "redirect": "/a", "location": "/a", "fallback": "/a files=/srv", "listing": "/a files=/srv",
		"auth-copy": "/a auth=http://10.0.0.5/", "auth-login": "/a auth=http://10.0.0.5/",
	}
	for key := range exampleValues {
		route := "/a=/app/shop/"
		if w, ok := with[key]; ok {
			route = w
		}
		_, err := ParseSpec(route + " " + key + "=\x01%zz,")
		var wrong *OptionError
		if !errors.As(err, &wrong) {
			t.Errorf("%s: %v", key, err)
			continue
		}
		if right := wrong.Instead(route + " " + wrong.Word); right == route+" "+wrong.Word {
			t.Errorf("%s: the same again", key)
		} else if _, err := ParseSpec(right); err != nil {
			t.Errorf("%s: %v", right, err)
		}
	}
}
