//go:build e2e

package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// storeShape is a load: the number of clients and their pipeline depth.
type storeShape struct {
	clients, pipeline int
}

// errStoreShape is returned for an invalid load.
var errStoreShape = errors.New("want CLIENTS or CLIENTSxPIPELINE, such as 50 or 50x16")

// UnmarshalText parses a shape such as "50" or "50x16".
func (s *storeShape) UnmarshalText(text []byte) error {
	clients, pipeline, piped := strings.Cut(string(text), "x")
	s.pipeline = 1
	var err, pipeErr error
	s.clients, err = strconv.Atoi(clients)
	if piped {
		s.pipeline, pipeErr = strconv.Atoi(pipeline)
	}
	const maxInFlight = 10_000 // limits connections and memory to what any machine can handle
	if err != nil || pipeErr != nil || s.clients < 1 || s.pipeline < 1 || s.clients*s.pipeline > maxInFlight {
		return fmt.Errorf("shape %q: %w", text, errStoreShape)
	}
	return nil
}

// String returns the shape in the form that UnmarshalText parses.
func (s storeShape) String() string {
	if s.pipeline == 1 {
		return strconv.Itoa(s.clients)
	}
	return fmt.Sprintf("%dx%d", s.clients, s.pipeline)
}
