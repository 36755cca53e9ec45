package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// logLines returns the lines of l for the Unix seconds from..to. A statusLog keeps the status of
// the process for each second of the last hour, as compressed lines of the form "<second> <JSON>".
func logLines(t *testing.T, l *statusLog, from, to int64) []string {
	t.Helper()
	var b bytes.Buffer
	if err := l.write(&b, from, to); err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

// After two hours of statuses, the log holds the last hour. It drops old seconds in blocks of a
// minute, so it may hold up to two minutes more.
func TestStatusLogHoldsAnHour(t *testing.T) {
	l := &statusLog{}
	const start = int64(1_800_000_000)
	for i := range int64(2 * 3600) {
		l.record(start+i, fmt.Appendf(nil, `{"n":%d,`+"\n"+`"x":"y"}`, i))
	}
	now := start + 2*3600 - 1
	all := logLines(t, l, 0, now)
	if n := len(all); n < 3600 || n > 3720 {
		t.Errorf("%d seconds are recorded, want an hour", n)
	}
	if want := fmt.Sprintf(`%d {"n":7199,"x":"y"}`, now); all[len(all)-1] != want {
		t.Errorf("newest line %q, want %q", all[len(all)-1], want)
	}
	got := logLines(t, l, now-100, now-98)
	if want := fmt.Sprintf("[%d %d %d]", now-100, now-99, now-98); len(got) != 3 || !strings.HasPrefix(got[0], fmt.Sprint(now-100)) || !strings.HasPrefix(got[2], fmt.Sprint(now-98)) {
		t.Errorf("lines %q, want the seconds %s", got, want)
	}
	if got := logLines(t, l, now+1, now+9); got[0] != "" {
		t.Errorf("seconds in the future: %q", got)
	}
	l.record(now-5, []byte("{}")) // the clock was set back
	if got := logLines(t, l, now-5, now-5); len(got) != 1 || strings.HasSuffix(got[0], " {}") {
		t.Errorf("a second was recorded twice: %q", got)
	}
}

// Ten minutes of realistic statuses must take at most a sixth of the budget for an hour.
func TestStatusLogSize(t *testing.T) {
	l := &statusLog{}
	r := rand.New(rand.NewPCG(1, 1))
	counters := make([]int, 300)
	for i := range int64(600) {
		b := []byte(`{"roles":{"proxy":{`)
		for j := range counters {
			if j%3 == 0 {
				counters[j] += r.IntN(100)
			}
			b = append(strconv.AppendInt(append(b, `"some_counter_name":`...), int64(counters[j]), 10), ',')
		}
		l.record(i+1, append(b, `"end":0}}}`...))
	}
	t.Logf("10 minutes take %d KiB", l.size()>>10)
	if l.size() > 4<<20/6 {
		t.Errorf("10 minutes of a status of 7 KB take %d bytes", l.size())
	}
}

// Statuses that cannot be compressed must not exceed the size limit.
func TestStatusLogSizeIsBounded(t *testing.T) {
	l := &statusLog{}
	noise, random := make([]byte, 4*logLargeStatus), rand.NewChaCha8([32]byte{})
	for i := range int64(60) { // large statuses are recorded every tenth second
		_, _ = random.Read(noise)
		l.record(10_000+10*i, noise)
	}
	if l.size() > logMaxBytes+6*len(noise) || l.size() < logMaxBytes/2 {
		t.Errorf("large statuses take %d bytes", l.size())
	}
}

// A line that is longer than the read buffer is returned complete.
func TestStatusLogLongLines(t *testing.T) {
	l := &statusLog{}
	long := []byte(`"` + strings.Repeat("x", 200_000) + `"`)
	l.record(10, long)
	l.record(11, []byte("1"))
	l.record(13, long) // not a tenth second: too large to be recorded
	if got := logLines(t, l, 0, 99); len(got) != 2 || len(got[0]) != len(long)+3 || got[1] != "11 1" {
		t.Errorf("%d lines", len(got))
	}
}

// run records the status once a second, and skips the seconds in which the status fails, here every
// third.
func TestStatusLogRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 0
		l := &statusLog{status: func() ([]byte, error) {
			n++
			if n%3 == 0 {
				return nil, errors.New("not now")
			}
			return fmt.Append(nil, n), nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 6500*time.Millisecond)
		defer cancel()
		start := time.Now().Unix()
		l.run(ctx)
		var want []string
		for _, i := range []int64{1, 2, 4, 5} {
			want = append(want, fmt.Sprintf("%d %d", start+i, i))
		}
		if got := logLines(t, l, 0, start+100); strings.Join(got, ",") != strings.Join(want, ",") {
			t.Errorf("lines %q, want %q", got, want)
		}
	})
}
