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

// Message is a batch of notices that a Channel sends together.
type Message struct {
	Node    string // name of the monitor
	Page    string // address of its page; may be empty
	Notices []Notice
}

// Notice reports that a problem has begun, has become worse or is resolved.
type Notice struct {
	alert.Change        // the problem's most informative alert
	ID           string // the same for all notices of a problem
	Title        string // the problem or its resolution; if empty, the alert's text is used
	Works        string // what still works
	Do           string // the next step
	// More holds further alerts with the same cause.
	More []alert.Change
	// Joined is set if the notice only adds alerts to a problem that has already been reported.
	// Such notices go only to channels that programs read, not to people.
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

// ErrRefused marks a permanent failure: the receiver would reject the message again.
var ErrRefused = errors.New("refused")

// RetryAfterError is a failure for which the receiver has said how long to wait before a retry.
type RetryAfterError struct {
	Wait time.Duration
	Err  error
}

// Error implements error.
func (e *RetryAfterError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *RetryAfterError) Unwrap() error { return e.Err }

const (
	sendTimeout  = 15 * time.Second
	minRetryWait = time.Second
	maxRetryWait = 5 * time.Minute
	maxAge       = 24 * time.Hour // a notice that is older is not retried
	// maxQueue limits the notices that wait for a channel. The oldest are dropped first.
	maxQueue             = 500
	maxNoticesPerMessage = 50
	// groupWait is how long the first notice waits, so that notices that follow it share its
	// message.
	groupWait = time.Second
)

// Notifier sends notifications to its channels. Create it with New. Notify may be called at any
// time, even before Run. A Notifier is safe for concurrent use.
type Notifier struct {
	node, page string
	queues     []*queue
	log        *slog.Logger
}

// queue holds the notices that wait for one channel. The mutex guards the fields after it.
type queue struct {
	channel Channel
	signal  chan struct{} // wakes the channel's goroutine

	mu        sync.Mutex
	waiting   []queuedNotice
	dropped   int // the number of notices dropped because the queue was full
	sent      uint64
	failed    uint64
	lastError string
}

type queuedNotice struct {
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

// ChannelCount returns the number of channels.
func (n *Notifier) ChannelCount() int { return len(n.queues) }

// selectiveChannel is a Channel that chooses what it receives. If joined is set, it also receives
// the notices that are marked Joined. If single is set, each message contains only one notice.
type selectiveChannel interface{ Wants() (joined, single bool) }

// Notify queues notices and returns at once.
func (n *Notifier) Notify(notices []Notice) {
	if len(notices) == 0 {
		return
	}
	now := time.Now()
	for _, q := range n.queues {
		wantsJoined, _ := q.wants()
		q.mu.Lock()
		for i := range notices {
			if wantsJoined || !notices[i].Joined {
				q.waiting = append(q.waiting, queuedNotice{notices[i], now})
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

// Status holds the delivery statistics of a channel.
type Status struct {
	Channel string `json:"way"`
	Sent    uint64 `json:"sent"`   // messages
	Failed  uint64 `json:"failed"` // attempts
	Waiting int    `json:"waiting"`
	Problem string `json:"problem,omitempty"` // the error of the last attempt
}

// Status returns the delivery statistics of each channel.
func (n *Notifier) Status() []Status {
	var all []Status
	for _, q := range n.queues {
		q.mu.Lock()
		all = append(all, Status{Channel: q.channel.Name(), Sent: q.sent, Failed: q.failed, Waiting: len(q.waiting), Problem: q.lastError})
		q.mu.Unlock()
	}
	return all
}

// Run delivers notices until ctx is canceled. Notices that are still queued are then lost, but
// their alerts are shown again after a restart.
func (n *Notifier) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, q := range n.queues {
		wg.Go(func() { n.deliverQueue(ctx, q) })
	}
	wg.Wait()
}

// deliverQueue sends the notices of one channel until ctx is canceled.
func (n *Notifier) deliverQueue(ctx context.Context, q *queue) {
	wait := groupWait
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.signal:
		}
		for q.hasNotices() && backoff.Sleep(ctx, wait) {
			wait = n.trySend(ctx, q, wait)
		}
		wait = groupWait
	}
}

func (q *queue) wants() (joined, single bool) {
	if s, ok := q.channel.(selectiveChannel); ok {
		return s.Wants()
	}
	return false, false
}

func (q *queue) hasNotices() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}

// trySend makes one attempt to send the queued notices, and returns how long to wait before the
// next attempt.
func (n *Notifier) trySend(ctx context.Context, q *queue, waited time.Duration) time.Duration {
	q.mu.Lock()
	m := Message{Node: n.node, Page: n.page}
	batchSize := maxNoticesPerMessage
	if _, single := q.wants(); single {
		batchSize = 1
	}
	for _, w := range q.waiting[:min(len(q.waiting), batchSize)] {
		m.Notices = append(m.Notices, w.Notice)
	}
	oldest := q.waiting[0].since
	count := len(m.Notices)
	dropped := q.dropped
	q.mu.Unlock()

	c, cancel := context.WithTimeout(ctx, sendTimeout)
	err := q.channel.Send(c, m)
	cancel()

	q.mu.Lock()
	defer q.mu.Unlock()
	dequeueBatch := func() {
		left := max(0, count-(q.dropped-dropped)) // some may have been dropped meanwhile
		q.waiting = append(q.waiting[:0], q.waiting[min(left, len(q.waiting)):]...)
	}
	if err == nil {
		q.sent++
		q.lastError = ""
		dequeueBatch()
		return minRetryWait
	}
	q.failed++
	q.lastError = err.Error()
	if errors.Is(err, ErrRefused) || time.Since(oldest) > maxAge {
		n.log.Warn("dropped a notification", "component", "monitor", "channel", q.channel.Name(), "err", err)
		dequeueBatch()
		return minRetryWait
	}
	wait := min(max(2*waited, minRetryWait), maxRetryWait)
	var retry *RetryAfterError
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
		return fmt.Sprintf("%s resolved, reported by %s", countProblems(cleared), m.Node)
	case cleared == 0:
		return fmt.Sprintf("%s: %s, reported by %s", severityLabel(worst), countProblems(raised), m.Node)
	}
	return fmt.Sprintf("%s: %s, %d resolved, reported by %s", severityLabel(worst), countProblems(raised), cleared, m.Node)
}

func countProblems(n int) string {
	if n == 1 {
		return "1 problem"
	}
	return fmt.Sprintf("%d problems", n)
}

// Line describes a notice in one line.
func Line(n *Notice) string {
	switch {
	case n.Severity == alert.Clear && n.Gone && n.Title == "":
		return "CLEARED: " + n.Text() + " (no more data)"
	case n.Severity == alert.Clear:
		return "CLEARED: " + n.Summary()
	case n.Before > n.Severity:
		return severityLabel(n.Severity) + " (downgraded): " + n.Summary()
	}
	return severityLabel(n.Severity) + ": " + n.Summary()
}

// Details returns the lines that follow Line: when the problem began, what still works, and what to
// do.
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

func severityLabel(s alert.Severity) string {
	switch s {
	case alert.Crit:
		return "CRITICAL"
	case alert.Warn:
		return "WARNING"
	}
	return "CLEARED"
}
