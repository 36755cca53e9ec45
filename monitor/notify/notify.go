package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"pingd/kv/backoff"
	"pingd/monitor/alert"
)

// Message is what a Channel sends.
type Message struct {
	Node    string // name of the monitor
	Page    string // address of its page; may be empty
	Notices []Notice
}

// Notice tells that a problem began, got worse or is over.
type Notice struct {
	alert.Change        // the alert that tells most about it
	ID           string // the same for all notices of a problem
	Title        string // what is wrong, or what is well again; empty: the text of the alert
	Works        string // what still works
	Do           string // the next step
	// More are further alerts with the same cause.
	More []alert.Change
	// Joined marks further alerts of a problem that was told already. Only channels for programs
	// get them.
	Joined bool
}

// Summary returns the title, or the text of the alert.
func (n *Notice) Summary() string { return cmp.Or(n.Title, n.Text()) }

// Channel delivers notifications.
type Channel interface {
	// Name returns the name for logs and metrics, without secrets.
	Name() string
	// Send delivers m. An error that wraps ErrRefused is final; others are retried.
	Send(ctx context.Context, m Message) error
}

// ErrRefused is wrapped by errors of receivers that would reject the message again.
var ErrRefused = errors.New("refused")

// RetryAfter is an error with the time that the receiver asked to wait.
type RetryAfter struct {
	Wait time.Duration
	Err  error
}

// Error implements error.
func (e *RetryAfter) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *RetryAfter) Unwrap() error { return e.Err }

const (
	sendTimeout  = 15 * time.Second
	minRetryWait = time.Second
	maxRetryWait = 5 * time.Minute
	maxAge       = 24 * time.Hour
	// maxQueue bounds the waiting changes of a channel. The oldest are dropped first.
	maxQueue = 500
	// maxChanges bounds the changes in one message.
	maxChanges = 50
	// groupWait is how long the first change waits for others with the same cause.
	groupWait = time.Second
)

// Notifier sends notifications to its channels. Create it with New. Notify may be called
// at any time, also before Run. Safe for concurrent use.
type Notifier struct {
	node, page string
	queues     []*queue
	log        *slog.Logger
}

// queue holds the waiting changes of a channel.
type queue struct {
	channel Channel
	signal  chan struct{}

	mu      sync.Mutex
	waiting []waiting
	dropped int // changes dropped since the start
	sent    uint64
	failed  uint64
	problem string
}

type waiting struct {
	Notice
	since time.Time
}

// New creates a Notifier for the node with that name and the address of its page.
func New(node, page string, log *slog.Logger, channels ...Channel) *Notifier {
	n := &Notifier{node: node, page: page, log: log}
	for _, c := range channels {
		n.queues = append(n.queues, &queue{channel: c, signal: make(chan struct{}, 1)})
	}
	return n
}

// Channels returns the number of channels.
func (n *Notifier) Channels() int { return len(n.queues) }

// selective is implemented by channels that need all alerts, also those that join a problem that was
// told already, or a single notice in each message.
type selective interface{ Wants() (all, single bool) }

// Notify queues notices and returns at once.
func (n *Notifier) Notify(notices []Notice) {
	if len(notices) == 0 {
		return
	}
	now := time.Now()
	for _, q := range n.queues {
		all, _ := q.wants()
		q.mu.Lock()
		for i := range notices {
			if all || !notices[i].Joined {
				q.waiting = append(q.waiting, waiting{notices[i], now})
			}
		}
		if over := len(q.waiting) - maxQueue; over > 0 {
			q.waiting = append(q.waiting[:0], q.waiting[over:]...)
			q.dropped += over
		}
		q.mu.Unlock()
		select {
		case q.signal <- struct{}{}:
		default:
		}
	}
}

// Status is the condition of a channel.
type Status struct {
	Channel string `json:"way"`
	Sent    uint64 `json:"sent"`   // messages
	Failed  uint64 `json:"failed"` // attempts
	Waiting int    `json:"waiting"`
	Problem string `json:"problem,omitempty"` // of the last attempt
}

// Status returns the condition of each channel.
func (n *Notifier) Status() []Status {
	var all []Status
	for _, q := range n.queues {
		q.mu.Lock()
		all = append(all, Status{q.channel.Name(), q.sent, q.failed, len(q.waiting), q.problem})
		q.mu.Unlock()
	}
	return all
}

// Run delivers until ctx ends. Changes that still wait are lost; their alerts are shown
// again after a restart.
func (n *Notifier) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, q := range n.queues {
		wg.Go(func() { n.serve(ctx, q) })
	}
	wg.Wait()
}

func (n *Notifier) serve(ctx context.Context, q *queue) {
	wait := groupWait
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.signal:
		}
		for q.pending() && backoff.Sleep(ctx, wait) {
			wait = n.attempt(ctx, q, wait)
		}
		wait = groupWait
	}
}

func (q *queue) wants() (all, single bool) {
	if s, ok := q.channel.(selective); ok {
		return s.Wants()
	}
	return false, false
}

func (q *queue) pending() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}

// attempt sends the waiting changes once and returns the time to wait before the next
// attempt.
func (n *Notifier) attempt(ctx context.Context, q *queue, waited time.Duration) time.Duration {
	q.mu.Lock()
	m := Message{Node: n.node, Page: n.page}
	most := maxChanges
	if _, single := q.wants(); single {
		most = 1
	}
	for _, w := range q.waiting[:min(len(q.waiting), most)] {
		m.Notices = append(m.Notices, w.Notice)
	}
	oldest, count, dropped := q.waiting[0].since, len(m.Notices), q.dropped
	q.mu.Unlock()

	c, cancel := context.WithTimeout(ctx, sendTimeout)
	err := q.channel.Send(c, m)
	cancel()

	q.mu.Lock()
	defer q.mu.Unlock()
	done := func() {
		left := max(0, count-(q.dropped-dropped)) // some may have been dropped meanwhile
		q.waiting = append(q.waiting[:0], q.waiting[min(left, len(q.waiting)):]...)
	}
	if err == nil {
		q.sent++
		q.problem = ""
		done()
		return minRetryWait
	}
	q.failed++
	q.problem = err.Error()
	if errors.Is(err, ErrRefused) || time.Since(oldest) > maxAge {
		n.log.Warn("dropped a notification", "component", "monitor", "channel", q.channel.Name(), "err", err)
		done()
		return minRetryWait
	}
	wait := min(max(2*waited, minRetryWait), maxRetryWait)
	var retry *RetryAfter
	if errors.As(err, &retry) {
		wait = min(max(wait, retry.Wait), maxAge)
	}
	n.log.Warn("could not send a notification", "component", "monitor", "channel", q.channel.Name(), "err", err, "retry_in", wait)
	return wait
}

// Headline returns the subject of the message.
func (m *Message) Headline() string {
	raised, cleared := 0, 0
	worst := alert.Clear
	for i := range m.Notices {
		if c := &m.Notices[i]; c.Severity > alert.Clear {
			raised++
			worst = max(worst, c.Severity)
		} else {
			cleared++
		}
	}
	first := &m.Notices[0]
	switch {
	case len(m.Notices) == 1:
		return Line(first)
	case raised == 0:
		return fmt.Sprintf("%s solved, says %s", problems(cleared), m.Node)
	case cleared == 0:
		return fmt.Sprintf("%s: %s, says %s", label(worst), problems(raised), m.Node)
	}
	return fmt.Sprintf("%s: %s, %d solved, says %s", label(worst), problems(raised), cleared, m.Node)
}

func problems(n int) string {
	if n == 1 {
		return "1 problem"
	}
	return fmt.Sprintf("%d problems", n)
}

// Line describes a notice in one line.
func Line(n *Notice) string {
	switch {
	case n.Severity == alert.Clear && n.Gone && n.Title == "":
		return "CLEARED: " + n.Text() + " (no more values)"
	case n.Severity == alert.Clear:
		return "CLEARED: " + n.Summary()
	case n.Before > n.Severity:
		return label(n.Severity) + " (was worse): " + n.Summary()
	}
	return label(n.Severity) + ": " + n.Summary()
}

// Details returns the lines below Line: since when, what still works, and what to do.
func Details(n *Notice) []string {
	if n.Severity == alert.Clear {
		return nil
	}
	lines := []string{"Since " + time.Unix(n.Since, 0).Format("15:04:05 MST") + "."}
	if n.Works != "" {
		lines[0] += " " + n.Works + "."
	}
	if n.Do != "" {
		lines = append(lines, "Do: "+n.Do)
	}
	return lines
}

func label(s alert.Severity) string {
	switch s {
	case alert.Crit:
		return "CRITICAL"
	case alert.Warn:
		return "WARNING"
	}
	return "CLEARED"
}
