package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/consistency"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// ErrRebuild is the error of Run after the node has decided to replace its diverged data. The
// caller should create another Replica with the same Config, which sets the old files aside and
// gets the data from the leader.
var ErrRebuild = errors.New("this node's data has diverged: it starts again to rebuild it from the leader")

const (
	// rebuildDelay lets the node deliver the report, and other replies, before it closes its
	// connections.
	rebuildDelay = time.Second
	// A node rebuilds itself at most maxRebuilds times in rebuildWindow, and keeps the data of as
	// many rebuilds. Data that diverges again and again has a cause that rebuilding does not fix.
	maxRebuilds   = 3
	rebuildWindow = time.Hour
	// keptDataInterval is how often a node that keeps diverged data checks its disk.
	keptDataInterval = 5 * time.Second
)

// rebuilder acts on the result of comparisons: it takes a diverged node out of service and has it
// start again with an empty log. Its progress is kept in a file, the record, so that it can
// continue after a crash. The steps are waiting (until nothing is in the way), moving (the old
// files aside), joining (until the new data has been compared) and settled; see rebuildStep.
//
// Replacing only the data in memory would be quicker, but the fault may also be in the node's
// snapshots or log, from where it would return at the next start or spread to other nodes. A node
// that forgets its log also forgets what it has promised, so it must not come back as the same
// voter. It comes back like a node that has lost its disk. Its new files have a new instance, so
// the leader removes the old member and adds a non-voter. The node does not run Raft before that,
// and is promoted once it has caught up.
type rebuilder struct {
	r      *Replica
	wakeup chan struct{} // has capacity 1

	// mu guards the fields below. Only the goroutine of run changes them.
	mu      sync.Mutex
	record  divergence
	waiting string // text of the current obstacle; empty if there is none
}

// newRebuilder reads the record of the data directory and finishes moving diverged files. It must
// be called before the store is opened.
func newRebuilder(r *Replica) (*rebuilder, error) {
	record, err := readDivergence(r.cfg.Dir)
	if err != nil {
		return nil, err
	}
	underWay := record.Step == stepMoving || record.Step == stepJoining
	if underWay && record.Name != r.cfg.Name {
		return nil, fmt.Errorf("open data directory %q as node %s: %w, %s\nhint: --name=%[4]s, or no --name", r.cfg.Dir, r.cfg.Name, ErrOtherName, record.Name)
	}
	if record.Step == stepMoving {
		if err := record.finishMove(r.cfg.Dir); err != nil {
			return nil, fmt.Errorf("rebuild diverged data: %w", err)
		}
		r.log.Warn("set this node's diverged data aside: getting the data from the leader", "kept_in", record.keptPath(r.cfg.Dir))
	}
	return &rebuilder{r: r, wakeup: make(chan struct{}, 1), record: record}, nil
}

// initialState returns the state in which the node starts.
func (b *rebuilder) initialState() consistency.State {
	// After "pingd recover", or after an operator has replaced the files, the record is about other data.
	sameData := b.record.Cluster == b.r.bootstrapper.Cluster() &&
		(b.record.Instance == b.r.cfg.Self.Instance || b.record.Instance == b.r.formerInstance)
	switch {
	case b.record.Step == stepWaiting && sameData:
		return consistency.Diverged
	case b.record.Step == stepJoining:
		return consistency.Rebuilding
	}
	return consistency.Unverified
}

// rejoin changes how a node finds its cluster while it is being rebuilt. Its flags are not enough,
// because the node that founded the cluster may have no join addresses and would form a new
// cluster.
func (b *rebuilder) rejoin(cfg *membership.BootstrapConfig) {
	if b.record.Step != stepJoining {
		return
	}
	client, cluster, peers := cfg.Client, b.record.Cluster, b.record.Peers
	configured := client.Lookup
	cfg.Join, cfg.Expect = slices.Concat(peers, cfg.Join), 0
	client.Lookup = func(ctx context.Context, addr string) ([]membership.Peer, error) {
		if !slices.Contains(peers, addr) {
			if configured == nil {
				return []membership.Peer{{Bus: addr}}, nil
			}
			return configured(ctx, addr)
		}
		peer, err := client.Peer(ctx, addr)
		switch {
		case err != nil:
			return nil, err
		case peer.Cluster != cluster:
			return nil, errors.New("the node there is no longer a member of this cluster")
		}
		return []membership.Peer{peer}, nil
	}
}

func (b *rebuilder) status() consistency.NodeStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := consistency.NodeStatus{Waiting: b.waiting, KeptIn: b.record.keptPath(b.r.cfg.Dir)}
	if n := len(b.record.Rebuilds); n > 0 {
		s.RebuiltAt = b.record.Rebuilds[n-1]
	}
	return s
}

// wake makes run check the state again. It does not block.
func (b *rebuilder) wake() {
	select {
	case b.wakeup <- struct{}{}:
	default:
	}
}

// run acts on the node's state until ctx is done or the node stops with ErrRebuild.
func (b *rebuilder) run(ctx context.Context) {
	var divergedAt time.Time
	for {
		state, _ := b.r.checker.State()
		var recheck <-chan time.Time
		if state == consistency.Diverged {
			if divergedAt.IsZero() {
				divergedAt = time.Now()
				b.quarantine()
			}
			b.stepDown(ctx)
			if time.Since(divergedAt) >= rebuildDelay && b.tryRebuild() {
				return
			}
			recheck = time.After(watchInterval)
		} else {
			divergedAt = time.Time{}
			b.finishRebuild(state)
			if b.record.Kept != "" {
				recheck = time.After(keptDataInterval)
			}
		}
		select {
		case <-b.wakeup:
		case <-recheck:
		case <-ctx.Done():
			return
		}
	}
}

// save writes a record durably, and then makes it the current record.
func (b *rebuilder) save(record divergence) error {
	if err := record.write(b.r.cfg.Dir); err != nil {
		return fmt.Errorf("write %s: %w", DivergenceFile, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.record = record
	return nil
}

// recordAt returns the record for this node's current data at the given step.
func (b *rebuilder) recordAt(step rebuildStep) divergence {
	record := b.record
	record.Step, record.Name = step, b.r.cfg.Name
	record.Cluster, record.Instance = b.r.bootstrapper.Cluster(), b.r.cfg.Self.Instance
	return record
}

// quarantine keeps the node out of service across restarts.
func (b *rebuilder) quarantine() {
	if err := b.save(b.recordAt(stepWaiting)); err != nil {
		b.r.log.Error("could not record that this node's data has diverged; after a restart it serves until the next comparison", "err", err)
	}
}

// stepDown ends this node's leadership. Replica.avoidsElection keeps it from being elected again.
func (b *rebuilder) stepDown(ctx context.Context) {
	r := b.r
	if !r.route().Self || r.voterCount() < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferWait)
	defer cancel()
	node := r.raftNode()
	term := node.CurrentTerm()
	if err := r.transferAsLeader(ctx, ""); err != nil && r.route().Self {
		r.log.Warn("could not transfer the leadership: resigning", "err", err)
		r.readIndex.endLease(term)
		r.raftTransport.Resign(term)
		node.VerifyLeader() // fails after Resign, so Raft steps down
	}
}

// tryRebuild stops the node with ErrRebuild, unless there is an obstacle.
func (b *rebuilder) tryRebuild() bool {
	// Raft does not stop while it writes a snapshot, and that may take longer than Run waits.
	b.r.snapshotMu.Lock()
	defer b.r.snapshotMu.Unlock()
	_, verdict := b.r.checker.State()
	err := b.recordRebuild(verdict)
	b.setObstacle(err)
	if err != nil {
		return false
	}
	b.r.fail(ErrRebuild)
	<-b.r.raftEnded
	return true
}

// recordRebuild makes the decision to rebuild durable, or returns the obstacle.
func (b *rebuilder) recordRebuild(verdict *consistency.Report) (err error) {
	if err := b.obstacle(verdict); err != nil {
		return err
	}
	record := b.recordAt(stepMoving)
	if record.DropSnapshots, err = b.makeRoom(); err != nil {
		return err
	}
	now := b.r.cfg.Now().UTC()
	record.Kept = now.Format(divergedDirLayout)
	// Only the times of the last maxRebuilds rebuilds, including this one, are kept.
	record.Rebuilds = append(slices.Clone(record.Rebuilds[max(0, len(record.Rebuilds)-maxRebuilds+1):]), now)
	record.Peers = nil
	for _, s := range b.r.members.Others() {
		record.Peers = append(record.Peers, string(s.Address))
	}
	return b.save(record)
}

// setObstacle publishes and logs why the rebuild has to wait. nil clears the reason.
func (b *rebuilder) setObstacle(obstacle error) {
	text := ""
	if obstacle != nil {
		text = obstacle.Error()
	}
	b.mu.Lock()
	changed := text != b.waiting
	b.waiting = text
	b.mu.Unlock()
	if changed && obstacle != nil {
		b.r.log.Error("this node's data has diverged, and it cannot rebuild itself yet", "reason", text)
	}
}

// obstacle returns why the node must keep its log and its vote for now.
func (b *rebuilder) obstacle(verdict *consistency.Report) error {
	r := b.r
	if verdict == nil {
		return errors.New("a comparison has to confirm that a majority agrees; pingd check --cluster starts one")
	}
	if to := r.route(); to.Self || to.Name == "" {
		return errors.New("no other node is the leader")
	}
	agreeing := verdict.Names(consistency.Agrees)
	agreeingVoters := 0
	for _, s := range r.members.Others() {
		name := string(s.ID)
		switch {
		case !r.isReachable(name): // counts neither for nor against
		case s.Suffrage != raft.Voter:
			return fmt.Errorf("node %s is catching up, so too few voters would remain", name)
		case slices.Contains(agreeing, name):
			agreeingVoters++
		}
	}
	if agreeingVoters <= r.voterCount()/2 {
		return errors.New("too few nodes with the majority's data are reachable; start the nodes that are down")
	}
	if past := b.record.Rebuilds; len(past) >= maxRebuilds {
		next := past[len(past)-maxRebuilds].Add(rebuildWindow)
		if r.cfg.Now().Before(next) {
			return fmt.Errorf("it has been rebuilt %d times within an hour, so check the memory of its machine; the next try is at %s", maxRebuilds, next.Format(time.RFC3339))
		}
	}
	return nil
}

// makeRoom checks that the disk can hold the leader's data as well as the diverged data. If space
// is short it deletes the data of earlier rebuilds, and returns older snapshots to delete: the
// newest snapshot and the log contain all of the diverged data.
func (b *rebuilder) makeRoom() (dropSnapshots []string, err error) {
	r := b.r
	snapshots, err := r.store.Snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	logBytes, _ := r.store.Logs.Growth()
	needed := logBytes + logstore.SegmentBytes + diskFloor
	if len(snapshots) > 0 {
		needed += snapshots[0].Size
	}
	var free int64
	for _, keep := range []int{maxRebuilds - 1, 0} {
		b.deleteEarlierData(keep)
		if free, err = r.store.Free(); err != nil {
			return nil, fmt.Errorf("read the free disk space: %w", err)
		}
		if free >= needed {
			return nil, nil
		}
	}
	for _, older := range snapshots[min(1, len(snapshots)):] {
		dropSnapshots = append(dropSnapshots, older.ID)
		free += older.Size
	}
	if free < needed {
		const step = 64 << 20 // so that the message does not change with every write
		missing := (needed - free + step - 1) / step * step
		return nil, fmt.Errorf("its disk cannot hold a second copy of the data; free %d MiB on the disk of %s", missing>>20, r.cfg.Dir)
	}
	return dropSnapshots, nil
}

// deleteEarlierData calls deleteDivergedData and logs the result.
func (b *rebuilder) deleteEarlierData(keep int) {
	deleted, err := deleteDivergedData(b.r.cfg.Dir, keep)
	if len(deleted) > 0 {
		b.r.log.Warn("deleted diverged data of earlier rebuilds to make room", "paths", deleted)
	}
	if err != nil {
		b.r.log.Warn("could not delete diverged data of earlier rebuilds", "err", err)
	}
}

// finishRebuild updates the record of a node that is serving. Once the new data has been verified,
// it deletes the diverged data if the disk is nearly full, because the node would otherwise fall
// behind.
func (b *rebuilder) finishRebuild(state consistency.State) {
	b.setObstacle(nil)
	if state == consistency.Rebuilding {
		return
	}
	record := b.record
	record.Step = stepSettled
	if record.Kept != "" {
		if state == consistency.Consistent && b.r.space.isLow() {
			b.deleteEarlierData(0)
		}
		if _, err := os.Stat(record.keptPath(b.r.cfg.Dir)); errors.Is(err, os.ErrNotExist) {
			record.Kept = ""
		}
	}
	if record.Step == b.record.Step && record.Kept == b.record.Kept {
		return
	}
	if err := b.save(record); err != nil {
		b.r.log.Warn("could not record the end of the rebuild", "err", err)
	}
}
