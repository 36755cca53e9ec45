package router

import (
	"errors"
	"testing"
)

// For an invalid value of any option, OptionError.Instead suggests a valid route.
func TestOptionErrorSuggestsValidRoute(t *testing.T) {
	baseRoutes := map[string]string{ // for options that require other options
		"answer": "/a", "redirect": "/a", "location": "/a", "fallback": "/a files=/srv", "listing": "/a files=/srv",
		"auth-copy": "/a auth=http://10.0.0.5/", "auth-login": "/a auth=http://10.0.0.5/",
	}
	for key := range exampleValues {
		route := "/a=/app/shop/"
		if w, ok := baseRoutes[key]; ok {
			route = w
		}
		// No option accepts this value, with its control character and invalid escape.
		_, err := ParseSpec(route + " " + key + "=\x01%zz,")
		var optionErr *OptionError
		if !errors.As(err, &optionErr) {
			t.Errorf("%s: %v", key, err)
			continue
		}
		if suggested := optionErr.Instead(route + " " + optionErr.Word); suggested == route+" "+optionErr.Word {
			t.Errorf("%s: the suggestion is the invalid route itself", key)
		} else if _, err := ParseSpec(suggested); err != nil {
			t.Errorf("%s: %v", suggested, err)
		}
	}
}
