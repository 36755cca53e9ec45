//go:build e2e

package main

import (
	"testing"
)

func TestShape(t *testing.T) {
	for text, want := range map[string]storeShape{"1": {1, 1}, "200": {200, 1}, "50x16": {50, 16}} {
		var s storeShape
		if err := s.UnmarshalText([]byte(text)); err != nil || s != want || s.String() != text {
			t.Errorf("%q is %+v (%s), %v", text, s, s, err)
		}
	}
	for _, text := range []string{"", "x", "0", "5x", "5x0", "-1", "99999", "9999x9", "1.5"} {
		if err := new(storeShape).UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q was accepted as a shape", text)
		}
	}
}
