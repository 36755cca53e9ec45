package server

import (
	"maps"
	"strings"
	"sync"
)

// errorCodes counts error replies by their code, which is their first word, for INFO errorstats.
// The zero value is ready to use. It is safe for concurrent use.
type errorCodes struct {
	mu     sync.Mutex
	counts map[string]int64
}

// maxErrorCodes limits the number of distinct codes, because scripts can invent codes. Further
// codes are counted as OTHER.
const maxErrorCodes = 128

// maxErrorCodeLen limits the length of a code in bytes, including the space after it.
const maxErrorCodeLen = 32

func notInCode(r rune) bool { return r != '_' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') }

// count counts an error reply. A reply without a valid code is counted as ERR.
func (c *errorCodes) count(text string) {
	code, _, ok := strings.Cut(text[:min(len(text), maxErrorCodeLen)], " ")
	if !ok || code == "" || strings.ContainsFunc(code, notInCode) {
		code = "ERR"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]int64{}
	}
	if _, ok := c.counts[code]; !ok && len(c.counts) >= maxErrorCodes {
		code = "OTHER"
	}
	c.counts[code]++
}

// all returns a copy of the counts.
func (c *errorCodes) all() map[string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts)
}

// reset removes all counts.
func (c *errorCodes) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts = nil
}
