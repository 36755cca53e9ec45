//go:build e2e

package main

import (
	"testing"
)

// A shape is written as CLIENTS or CLIENTSxPIPELINE, and prints as it was written. Malformed shapes
// and more than 10,000 commands in flight are rejected.
func TestShape(t *testing.T) {
	for text, want := range map[string]storeShape{"1": {clients: 1, pipeline: 1}, "200": {clients: 200, pipeline: 1}, "50x16": {clients: 50, pipeline: 16}} {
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
