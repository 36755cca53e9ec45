package loadgen

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// Visits accepts only valid http:// URLs.
func TestVisitsRefuseURLs(t *testing.T) {
	for _, url := range []string{"https://127.0.0.1/", "127.0.0.1:80", "http://", "http://[", "redis://127.0.0.1"} {
		_, err := Visits{URLs: []string{url}, Clients: 1, For: time.Millisecond}.Run(t.Context(), NewRecorder(0))
		if err == nil {
			t.Errorf("%q is accepted", url)
		}
	}
}

// A Recorder counts errors by their text. Beyond maxKinds different texts, it counts the rest
// together. It also refuses a counter value that no run could have reached.
func TestRecorderBoundsKinds(t *testing.T) {
	rec := NewRecorder(0)
	for i := range 100 {
		rec.Fail(fmt.Sprint("kind ", i))
	}
	if n, kinds := rec.Errors(); n != 100 || len(kinds) > maxKinds+1 {
		t.Errorf("%d errors of %d kinds", n, len(kinds))
	}
	if err := rec.Ack(1 << 50); err == nil {
		t.Error("an impossible number is accepted")
	}
}

// The function that AckedSince returns waits until a response has been recorded, and fails if none
// arrives.
func TestAckedSince(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		rec := NewRecorder(0)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
		defer cancel()
		if err := rec.AckedSince(0)(ctx); !errors.Is(err, errNoAck) {
			t.Errorf("without an acknowledgement: %v, want errNoAck", err)
		}
		if err := rec.Ack(1); err != nil {
			t.Fatal(err)
		}
		if err := rec.AckedSince(0)(t.Context()); err != nil {
			t.Errorf("after an acknowledgement: %v", err)
		}
	})
}

// InTurn gives a Writer its next address: the one after the address that it used last.
func TestInTurn(t *testing.T) {
	locate := InTurn([]string{"a", "b", "c"})
	last := ""
	var got []string
	for range 4 {
		last, _ = locate(t.Context(), last)
		got = append(got, last)
	}
	if fmt.Sprint(got) != "[a b c a]" {
		t.Errorf("order %v", got)
	}
}
