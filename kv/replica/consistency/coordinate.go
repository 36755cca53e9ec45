package consistency

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine/keyspace"
)

const (
	callTimeout = 2*time.Second + collectWait // timeout for one request
	markTimeout = 5 * time.Second             // timeout for committing the marker
	reachWait   = 30 * time.Second            // timeout for a member to apply the marker
	leaderPoll  = 250 * time.Millisecond      // how often Compare checks for a new leader

	// maxRounds limits the rounds of one comparison. A mismatch counts only if two rounds in a
	// row show it.
	maxRounds = 4
)

// Reasons why the leader has no hash from a node.
const (
	reasonSilent = "does not answer"
	reasonAlone  = "is the only node"
	reasonTooFew = "too few other nodes took part"
)

// MismatchMessage is logged for a round with different hashes that has not been confirmed yet.
const MismatchMessage = "the hashes of the nodes' data differ: comparing again"

// Errors of Compare.
var (
	ErrNoLeader    = errors.New("the cluster has no leader")
	errNewLeader   = errors.New("the leader changed during the comparison")
	errUnconfirmed = errors.New("the hashes differ, but no two rounds in a row had the same result")
)

// Compare asks the leader to compare the data of all members now, and returns the report. It takes
// as long as the slowest node needs to hash its data, and twice as long if the hashes differ.
func (c *Checker) Compare(ctx context.Context) (*Report, error) {
	leader := c.cfg.Leader()
	switch leader {
	case "":
		return nil, ErrNoLeader
	case c.cfg.Name:
		return c.coordinate(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		c.awaitLeaderChange(ctx, leader)
		cancel()
	})
	resp, err := c.call(ctx, leader, request{Op: opCompare})
	switch {
	case errors.Is(err, ErrUnsupported):
		return nil, fmt.Errorf("the leader, %s, %w", leader, err)
	case err != nil:
		return nil, fmt.Errorf("the leader, %s, %s", leader, reasonSilent)
	case resp.Report == nil:
		return nil, errors.New(resp.Refusal)
	}
	return resp.Report, nil
}

// awaitLeaderChange returns when ctx is done, or callTimeout after the named node has stopped being
// the leader. The delay is needed because a leader whose own data differs steps down before it
// returns its report.
func (c *Checker) awaitLeaderChange(ctx context.Context, leader string) {
	for c.cfg.Leader() == leader && backoff.Sleep(ctx, leaderPoll) {
	}
	backoff.Sleep(ctx, callTimeout)
}

// coordinate runs one comparison as the leader and announces its report.
func (c *Checker) coordinate(ctx context.Context) (*Report, error) {
	select {
	case c.coordinating <- struct{}{}: // only one comparison runs at a time
		defer func() { <-c.coordinating }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c.cfg.Leader() != c.cfg.Name {
		return nil, errNewLeader
	}
	members := c.cfg.Members()
	c.beginComparison(members)
	report, err := c.confirmedReport(ctx, members)
	if err != nil {
		return nil, err
	}
	if report.Outcome == MinorityDiffers {
		c.cfg.Logger.Error("the data of some nodes differs from the majority's", "nodes", report.Names(Differs), "majority", report.Names(Agrees), "index", report.Index)
	}
	c.announce(ctx, report)
	return report, nil
}

// confirmedReport runs rounds until one finds no mismatch, or confirms the previous mismatch.
func (c *Checker) confirmedReport(ctx context.Context, members []Member) (*Report, error) {
	var previous *Report
	for range maxRounds {
		report, err := c.runRound(ctx, members)
		if err != nil {
			if previous != nil {
				// settle the unconfirmed mismatch soon, not at the next periodic comparison
				c.scheduleComparison(c.cfg.Name)
			}
			return nil, err
		}
		confirmed := previous != nil && report.confirms(previous)
		if !report.Mismatch() || confirmed {
			return report, nil
		}
		c.cfg.Logger.Warn(MismatchMessage, "index", report.Index, "hashes", hashesOf(report))
		previous = report
		members = c.cfg.Members()
	}
	return nil, errUnconfirmed
}

func hashesOf(report *Report) []string {
	var list []string
	for _, n := range report.Nodes {
		if n.Hash != "" {
			list = append(list, n.Name+"="+n.Hash)
		}
	}
	return list
}

// runRound collects the hashes of the members at one marker and judges them.
func (c *Checker) runRound(ctx context.Context, members []Member) (*Report, error) {
	// The round number is made odd so that it is never 0.
	report := &Report{Round: rand.Uint64() | 1, Time: c.cfg.Now(), Nodes: make([]NodeResult, len(members))}
	for i, m := range members {
		report.Nodes[i] = NodeResult{Name: m.Name, Voter: m.Voter}
		switch {
		case len(members) == 1:
			report.Nodes[i].Reason = reasonAlone
		case !m.Alive:
			report.Nodes[i].Reason = reasonSilent
		}
	}
	prepare := request{Op: opPrepare, Round: report.Round, HashVersion: keyspace.HashVersion, Applied: c.cfg.Applied()}
	participants := eachParticipant(report, func(n *NodeResult) {
		var resp response
		resp, n.Reason = c.askMember(ctx, n.Name, prepare)
		n.Status = resp.Status
	})
	if participants < 2 {
		eachParticipant(report, func(n *NodeResult) { n.Reason = reasonTooFew })
		report.judge()
		return report, ctx.Err()
	}
	marking, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if err := c.cfg.Mark(marking, report.Round); err != nil {
		return nil, fmt.Errorf("append a marker to the log: %w", err)
	}
	var mu sync.Mutex
	eachParticipant(report, func(n *NodeResult) {
		var resp response
		resp, n.Reason = c.awaitHash(ctx, n.Name, report.Round)
		if n.Reason != "" {
			return
		}
		n.Hash, n.Keys, n.WorkSeconds = resp.Hash, resp.Keys, resp.WorkSeconds
		mu.Lock()
		defer mu.Unlock()
		report.Index = resp.Index // the same on every node, because the marker is in the log only once
	})
	report.judge()
	return report, ctx.Err()
}

// eachParticipant calls f concurrently for each node that still takes part in the round, which
// means that it has no Reason. It returns how many nodes take part afterwards.
func eachParticipant(report *Report, f func(*NodeResult)) (remaining int) {
	var all sync.WaitGroup
	for i := range report.Nodes {
		if n := &report.Nodes[i]; n.Reason == "" {
			all.Go(func() { f(n) })
		}
	}
	all.Wait()
	for _, n := range report.Nodes {
		if n.Reason == "" {
			remaining++
		}
	}
	return remaining
}

// askMember sends a request to a member. If the member did not carry it out, reason says why.
func (c *Checker) askMember(ctx context.Context, name string, q request) (resp response, reason string) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := c.call(ctx, name, q)
	switch {
	case errors.Is(err, ErrUnsupported):
		return resp, ErrUnsupported.Error()
	case err != nil:
		c.cfg.Logger.Debug("a node did not respond to a comparison request", "peer", name, "request", q.Op, "err", err)
		return resp, reasonSilent
	}
	return resp, resp.Refusal
}

// awaitHash waits for a member's hash, for as long as the member reports that it is hashing.
func (c *Checker) awaitHash(ctx context.Context, name string, round uint64) (resp response, reason string) {
	for began := time.Now(); ctx.Err() == nil; {
		resp, reason = c.askMember(ctx, name, request{Op: opCollect, Round: round})
		switch {
		case reason != "" || resp.Phase == hashed:
			return resp, reason
		case resp.Phase != hashing && time.Since(began) > reachWait:
			return resp, errBehind.Error()
		}
	}
	return resp, reasonSilent
}

// announce sends the report to the members that respond. This node accepts the report last, because
// it steps down if its own data differs.
func (c *Checker) announce(ctx context.Context, report *Report) {
	var all sync.WaitGroup
	var mu sync.Mutex
	var uninformed []string
	for _, n := range report.Nodes {
		if n.Name == c.cfg.Name || n.Reason == reasonSilent {
			continue
		}
		all.Go(func() {
			_, reason := c.askMember(ctx, n.Name, request{Op: opAnnounce, Report: report})
			if reason != "" && n.Finding == Differs {
				mu.Lock()
				defer mu.Unlock()
				uninformed = append(uninformed, n.Name)
			}
		})
	}
	all.Wait()
	c.acceptReport(report)
	for _, name := range uninformed {
		c.scheduleComparison(name) // the node has missed the report and still serves diverged data, so try again
	}
}
