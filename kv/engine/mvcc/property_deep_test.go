//go:build deep

package mvcc

import (
	"fmt"
	"testing"
)

func TestManyRandomRequestsMatchTheModel(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runAgainstModel(t, 1000+seed, 1500, map[error]int{}) })
	}
}
