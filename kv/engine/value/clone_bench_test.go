package value

import (
	"math"
	"runtime"
	"strconv"
	"testing"
	"time"
)

// BenchmarkWriteAfterClone changes values of ten million elements that a snapshot still reads. It
// reports the slowest write, including the clone. It takes the best of several rounds, to exclude
// other load on the machine. The garbage collector runs throughout.
func BenchmarkWriteAfterClone(b *testing.B) {
	const elements = 10_000_000
	name := func(buf []byte, i int) []byte { return strconv.AppendInt(append(buf, "member:"...), int64(i), 10) }
	for _, kind := range []*Type{&hashType, &setType, &sortedSetType, &listType} {
		b.Run(kind.Name, func(b *testing.B) {
			v := kind.New()
			var buf, num [32]byte
			for i := range elements {
				v.AddElement(name(buf[:0], i), strconv.AppendInt(num[:0], int64(i*7919%elements), 10))
			}
			stop, stopped := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(stopped)
				for {
					select {
					case <-stop:
						return
					default:
						runtime.GC()
					}
				}
			}()
			first, longest := time.Duration(math.MaxInt64), time.Duration(math.MaxInt64)
			b.ResetTimer()
			for round := range max(b.N, 10) {
				original := v
				worst := time.Duration(0)
				for i := range 2000 {
					// The primes in this benchmark only scatter the writes. Every second name is
					// new.
					m := name(buf[:0], (i*104_729+round)%elements+elements*(i%2))
					start := time.Now()
					if i == 0 {
						v = v.Clone()
					}
					if l, ok := v.(*List); ok {
						l.Insert(i*4999, m)
					} else {
						v.AddElement(m, []byte("1"))
					}
					took := time.Since(start)
					if i == 0 {
						first = min(first, took)
					}
					worst = max(worst, took)
				}
				longest = min(longest, worst)
				runtime.KeepAlive(original)
			}
			close(stop)
			<-stopped
			b.ReportMetric(float64(first.Microseconds())/1e3, "first-ms")
			b.ReportMetric(float64(longest.Microseconds())/1e3, "longest-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
}
