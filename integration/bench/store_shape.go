//go:build e2e

package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// storeShape is a load: the number of clients, and of commands that each sends at once.
type storeShape struct {
	clients, pipeline int
}

// errStoreShape is returned for an invalid load.
var errStoreShape = errors.New("want CLIENTS or CLIENTSxPIPELINE, such as 50 or 50x16")

// UnmarshalText reads "50" or "50x16".
func (s *storeShape) UnmarshalText(text []byte) error {
	clients, pipeline, piped := strings.Cut(string(text), "x")
	s.pipeline = 1
	var err, pipeErr error
	s.clients, err = strconv.Atoi(clients)
	if piped {
		s.pipeline, pipeErr = strconv.Atoi(pipeline)
	}
	const most = 10_000 // connections and memory stay bounded on any machine
	if err != nil || pipeErr != nil || s.clients < 1 || s.pipeline < 1 || s.clients*s.pipeline > most {
		return fmt.Errorf("shape %q: %w", text, errStoreShape)
	}
	return nil
}

// String is the text that UnmarshalText reads.
func (s storeShape) String() string {
	if s.pipeline == 1 {
		return strconv.Itoa(s.clients)
	}
	return fmt.Sprintf("%dx%d", s.clients, s.pipeline)
}
