package store

import (
	"errors"
	"testing"
)

// A client must not take a write for refused because its response was too large to deliver.
func TestDroppedReplyIsUncertain(t *testing.T) {
	_, err := decodeReply([]byte("-ERR command applied, but its reply exceeds the 512 MB limit of a batch\r\n"))
	if !errors.Is(err, ErrUncertain) {
		t.Errorf("got %v", err)
	}
}
