package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/monitor/alert"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newNotice returns the notice that the alert of a rule has changed its severity.
func newNotice(rule string, before, now alert.Severity) Notice {
	return Notice{Change: alert.Change{
		Alert: alert.Alert{
			Rule: rule, Series: "space./.used", Subject: "/", Severity: now, Since: 1_800_000_000, Changed: 1_800_000_060,
			Value: 95, Unit: "%", About: "space used on",
		},
		Before: before,
	}}
}

// fakeChannel is a channel that returns the given errors and keeps the messages.
type fakeChannel struct {
	mu       sync.Mutex
	results  []error         // errors of the next attempts, then nil
	got      []string        // the delivered messages, each as "rule=severity ..."
	attempts []time.Duration // the times of the attempts, since start
	start    time.Time
}

func (f *fakeChannel) Name() string { return "fake" }

func (f *fakeChannel) Send(_ context.Context, m Message) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.attempts = append(f.attempts, time.Since(f.start))
	if len(f.results) > 0 {
		err := f.results[0]
		f.results = f.results[1:]
		if err != nil {
			return err
		}
	}
	text := ""
	for _, c := range m.Notices {
		text += c.Rule + "=" + c.Severity.String() + " "
	}
	f.got = append(f.got, strings.TrimSpace(text))
	return nil
}

// runNotifier runs a notifier with one channel for some fake time.
func runNotifier(t *testing.T, f *fakeChannel, d time.Duration, send func(*Notifier)) *Notifier {
	t.Helper()
	f.start = time.Now()
	n := New("h1", "", slog.New(slog.DiscardHandler), f)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { n.Run(ctx); close(done) }()
	send(n)
	advance(d)
	cancel()
	<-done
	return n
}

// advance lets fake time pass, and waits for the work that is due by then.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Notices that arrive within a second of the first one are sent in the same message.
func TestGrouping(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := &fakeChannel{}
		runNotifier(t, f, time.Minute, func(n *Notifier) {
			n.Notify([]Notice{newNotice("a", alert.Clear, alert.Warn)})
			advance(300 * time.Millisecond)
			n.Notify([]Notice{newNotice("b", alert.Clear, alert.Crit)})
			n.Notify(nil)
			advance(5 * time.Second)
			n.Notify([]Notice{newNotice("a", alert.Warn, alert.Clear)})
		})
		if got := strings.Join(f.got, "|"); got != "a=warn b=crit|a=clear" {
			t.Errorf("messages %q", got)
		}
	})
}

// The first attempt is made after a second, and the delay doubles after each failure. A notice that
// arrives in the meantime joins the message.
func TestRetries(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		down := errors.New("down")
		f := &fakeChannel{results: []error{down, down, down}}
		n := runNotifier(t, f, time.Minute, func(n *Notifier) {
			n.Notify([]Notice{newNotice("a", alert.Clear, alert.Warn)})
			advance(4 * time.Second)
			n.Notify([]Notice{newNotice("b", alert.Clear, alert.Warn)}) // while the channel fails
			advance(time.Second)
			if s := n.Status()[0]; s.Problem != "down" || s.Waiting != 2 || s.Failed != 2 {
				t.Errorf("status %+v", s)
			}
		})
		if got := fmt.Sprint(f.attempts); got != "[1s 3s 7s 15s]" {
			t.Errorf("attempts at %s", got)
		}
		if got := strings.Join(f.got, "|"); got != "a=warn b=warn" {
			t.Errorf("messages %q", got)
		}
		if s := n.Status()[0]; s.Sent != 1 || s.Failed != 3 || s.Waiting != 0 || s.Problem != "" {
			t.Errorf("status %+v", s)
		}
	})
}

// A message is dropped if the receiver rejects it permanently, or after a day of failures.
func TestGivesUp(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := &fakeChannel{results: []error{fmt.Errorf("%w: no such channel", ErrRefused)}}
		runNotifier(t, f, time.Hour, func(n *Notifier) {
			n.Notify([]Notice{newNotice("a", alert.Clear, alert.Warn)})
			advance(10 * time.Second)
			n.Notify([]Notice{newNotice("b", alert.Clear, alert.Warn)})
		})
		if got := strings.Join(f.got, "|"); got != "b=warn" {
			t.Errorf("messages %q: a rejected message must not block the next", got)
		}
	})
	testkit.Simulate(t, func(t *testing.T) {
		f := &fakeChannel{}
		for range 1000 {
			f.results = append(f.results, errors.New("down"))
		}
		n := runNotifier(t, f, 26*time.Hour, func(n *Notifier) { n.Notify([]Notice{newNotice("a", alert.Clear, alert.Warn)}) })
		const maxAttempts = 320 // about one every five minutes for a day
		if s := n.Status()[0]; s.Waiting != 0 || s.Failed > maxAttempts {
			t.Errorf("still trying after a day: %+v", s)
		}
	})
}

// The receiver can ask for a longer delay before the next attempt.
func TestRetryAfter(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := &fakeChannel{results: []error{&RetryAfterError{Wait: 2 * time.Minute, Err: errors.New("slow down")}}}
		runNotifier(t, f, 10*time.Minute, func(n *Notifier) { n.Notify([]Notice{newNotice("a", alert.Clear, alert.Warn)}) })
		if got := fmt.Sprint(f.attempts); got != "[1s 2m1s]" {
			t.Errorf("attempts at %s", got)
		}
	})
}

// A full queue drops its oldest notices.
func TestQueueLimit(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := &fakeChannel{results: []error{errors.New("down")}}
		runNotifier(t, f, time.Hour, func(n *Notifier) {
			for i := range maxQueue + 100 {
				n.Notify([]Notice{newNotice(fmt.Sprint(i), alert.Clear, alert.Warn)})
			}
		})
		if len(f.got) != maxQueue/maxNoticesPerMessage || !strings.HasPrefix(f.got[0], "100=warn ") {
			t.Errorf("%d messages, the first %.40s", len(f.got), f.got[0])
		}
	})
}

// A message with one notice has that notice as its headline, and a longer message has a summary.
func TestHeadlines(t *testing.T) {
	raised, worse, better, cleared := newNotice("a", alert.Clear, alert.Warn), newNotice("a", alert.Warn, alert.Crit), newNotice("a", alert.Crit, alert.Warn), newNotice("a", alert.Warn, alert.Clear)
	gone := cleared
	gone.Gone = true
	for want, changes := range map[string][]Notice{
		"WARNING: space used on /: 95 %":                 {raised},
		"CRITICAL: space used on /: 95 %":                {worse},
		"WARNING (downgraded): space used on /: 95 %":    {better},
		"CLEARED: space used on /: 95 %":                 {cleared},
		"CLEARED: space used on /: 95 % (no more data)":  {gone},
		"2 problems resolved, reported by h1":            {cleared, gone},
		"CRITICAL: 2 problems, reported by h1":           {raised, worse},
		"WARNING: 1 problem, 1 resolved, reported by h1": {raised, cleared},
	} {
		if got := (&Message{Node: "h1", Notices: changes}).Headline(); got != want {
			t.Errorf("headline %q, want %q", got, want)
		}
	}
}

// slowChannel is a channel whose first Send waits for release.
type slowChannel struct {
	fakeChannel
	began, release chan struct{}
}

func (s *slowChannel) Send(ctx context.Context, m Message) error {
	if s.began != nil {
		close(s.began)
		s.began = nil
		<-s.release
	}
	return s.fakeChannel.Send(ctx, m)
}

// If old notices are dropped while a message is being sent, all the other notices are still sent.
func TestDropWhileSending(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := &slowChannel{began: make(chan struct{}), release: make(chan struct{})}
		began := s.began
		n := New("h1", "", slog.New(slog.DiscardHandler), s)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { n.Run(ctx); close(done) }()
		numbered := func(from, to int) (all []Notice) {
			for i := from; i < to; i++ {
				all = append(all, newNotice(fmt.Sprintf("r%d", i), alert.Clear, alert.Warn))
			}
			return all
		}
		n.Notify(numbered(0, maxQueue))
		<-began
		n.Notify(numbered(maxQueue, maxQueue+maxNoticesPerMessage)) // drops the notices that are being sent
		close(s.release)
		advance(time.Hour)
		cancel()
		<-done
		got := " " + strings.Join(s.got, " ") + " "
		for i := range maxQueue + maxNoticesPerMessage {
			if !strings.Contains(got, fmt.Sprintf(" r%d=warn ", i)) {
				t.Fatalf("r%d was never sent", i)
			}
		}
	})
}
