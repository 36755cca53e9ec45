package loadgen

import (
	"errors"
	"fmt"
	"math/bits"
)

// maxSpan bounds the memory of a Ledger: 32 MiB of bits.
const maxSpan = 1 << 28

// ErrSpan means that a number is too far above the base of a Ledger.
var ErrSpan = errors.New("number outside the ledger")

// Ledger records the numbers that a counter has acknowledged. A correct counter gives each
// increment a distinct number, above the base and not above the final value. Any other number means
// that an acknowledged write was lost. A Ledger is not safe for concurrent use.
type Ledger struct {
	base       int64
	seen       []uint64 // one bit per number after base
	acked      int64
	duplicates int64
	highest    int64
}

// NewLedger returns a ledger of numbers above base, the counter's value before
// the run.
func NewLedger(base int64) *Ledger { return &Ledger{base: base, highest: base} }

// Ack records an acknowledged number and reports whether it is new. A number at or below the base
// was issued before the run, so it counts as a duplicate. The error is ErrSpan if the number is
// more than 2^28 above the base.
func (l *Ledger) Ack(number int64) (isNew bool, err error) {
	at := number - l.base - 1 // the number's bit in seen
	if at >= maxSpan {
		return false, fmt.Errorf("acknowledge %d after %d: %w", number, l.base, ErrSpan)
	}
	l.acked++
	if at < 0 {
		l.duplicates++
		return false, nil
	}
	word, bit := at/64, uint64(1)<<(at%64)
	for int64(len(l.seen)) <= word {
		l.seen = append(l.seen, make([]uint64, max(1024, len(l.seen)))...)
	}
	if l.seen[word]&bit != 0 {
		l.duplicates++
		return false, nil
	}
	l.seen[word] |= bit
	l.highest = max(l.highest, number)
	return true, nil
}

// Account is the result of a Ledger.
type Account struct {
	Acked      int64 `json:"acked"`      // acknowledged increments
	Duplicates int64 `json:"duplicates"` // acknowledged with a number that had already been issued
	Beyond     int64 `json:"beyond"`     // acknowledged with a number above the final value, so the counter went back
	// Lost is Duplicates + Beyond: increments that were acknowledged but are not in the final
	// value.
	Lost int64 `json:"lost"`
	// Unclaimed counts the numbers that were issued but that no client received. They come from
	// requests with an unknown outcome, or from other users of the counter, and are a fault only if
	// no client saw an error.
	Unclaimed int64 `json:"unclaimed"`
	Final     int64 `json:"final"`
}

// Close compares the acknowledged numbers with the counter's final value.
func (l *Ledger) Close(final int64) Account {
	a := Account{Acked: l.acked, Duplicates: l.duplicates, Final: final}
	var within int64
	for word, set := range l.seen {
		above := final - l.base - int64(word)*64 // number of bits in this word that the final value covers
		covered := set
		switch {
		case above <= 0:
			covered = 0
		case above < 64:
			covered &= 1<<above - 1
		}
		within += int64(bits.OnesCount64(covered))
		a.Beyond += int64(bits.OnesCount64(set &^ covered))
	}
	a.Lost = a.Duplicates + a.Beyond
	a.Unclaimed = max(0, final-l.base-within)
	return a
}

// Highest returns the highest acknowledged number, the base if none.
func (l *Ledger) Highest() int64 { return l.highest }
