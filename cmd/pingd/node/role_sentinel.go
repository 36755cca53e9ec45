package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"pingd/kv/client"
	"pingd/kv/replica"
	"pingd/sentinel"
)

// newSentinel builds the sentinel role: a Sentinel endpoint in a process without a store.
func newSentinel(p *process) (role, error) {
	s, err := p.newSentinelServer(p.listeners.take("sentinel-addr"), &remoteView{store: p.store}, p.files.sentinel)
	if err != nil {
		return nil, err // a nil *Server would be a non-nil role
	}
	return s, nil
}

func (p *process) newSentinelServer(ln net.Listener, c sentinel.Cluster, clients int) (*sentinel.Server, error) {
	return sentinel.New(sentinel.Config{
		Listener: ln, Cluster: c, MasterName: p.opts.MasterName, Passwords: p.passwords(), Logger: p.log,
		MaxClients: clients,
	})
}

// nodeView implements sentinel.Cluster with the store node of this process.
type nodeView struct{ replica *replica.Replica }

func (v nodeView) View() sentinel.View {
	st := v.replica.Status()
	view := sentinelView(st)
	view.Self = st.Name
	return view
}

// Changes returns a channel that signals each change of the view, and is closed when ctx ends.
func (v nodeView) Changes(ctx context.Context) <-chan struct{} {
	out := make(chan struct{})
	go func() { // exits when ctx ends, which closes the channel that it reads
		defer close(out)
		for range v.replica.Changes(ctx) {
			select {
			case out <- struct{}{}:
			case <-ctx.Done():
			}
		}
	}()
	return out
}

// Failover transfers the leadership. The empty name leaves the choice of the new leader to the
// store.
func (v nodeView) Failover(ctx context.Context) error { return v.replica.Transfer(ctx, "") }

// sentinelView converts the status of a store node to Sentinel's view. It omits nodes that have not
// announced their addresses yet, even the leader, because Sentinel would send clients to port 0.
func sentinelView(st replica.Status) sentinel.View {
	v := sentinel.View{Term: st.Term, Quorum: st.Voters/2 + 1}
	for _, m := range st.Members {
		n := sentinel.Node{Name: m.Name, Alive: m.Alive, Voter: m.Voter, Yields: m.Yields, ReplOffset: m.Applied, Disconnected: m.Cut, RunID: m.RunID}
		n.Host, n.RedisPort = splitPort(m.Redis)
		if n.RedisPort == 0 {
			continue
		}
		_, n.SentinelPort = splitPort(m.Sentinel)
		n.LastContact = time.Duration(max(0, m.LastContactSeconds) * float64(time.Second))
		v.Nodes = append(v.Nodes, n)
		if m.Name == st.Leader {
			v.Leader = m.Name
		}
	}
	return v
}

func splitPort(addr string) (host string, port int) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return addr, 0
	}
	port, _ = strconv.Atoi(p) // 0 means no listener, as for an empty address
	return host, port
}

// remoteView implements sentinel.Cluster in a process without a store. It polls the store every
// remotePoll, because the store does not push its status.
type remoteView struct {
	store *client.Client
	last  atomic.Pointer[sentinel.View] // nil until a node has responded
}

const remotePoll = 100 * time.Millisecond

func (v *remoteView) View() sentinel.View {
	if last := v.last.Load(); last != nil {
		return *last
	}
	return sentinel.View{}
}

// Changes polls the store until ctx ends, and signals each view that it accepts.
func (v *remoteView) Changes(ctx context.Context) <-chan struct{} {
	out := make(chan struct{})
	go func() { // exits when ctx ends
		defer close(out)
		tick := time.NewTicker(remotePoll)
		defer tick.Stop()
		for {
			// A node that was paused or partitioned may still report an earlier term.
			if view, err := v.fetch(ctx); err == nil && view.Term >= v.View().Term {
				v.last.Store(&view)
				select {
				case out <- struct{}{}:
				case <-ctx.Done():
				}
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// fetch reads the view from the first store node that responds.
func (v *remoteView) fetch(ctx context.Context) (sentinel.View, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	raw, err := v.store.Status(ctx)
	if err != nil {
		return sentinel.View{}, err
	}
	var st replica.Status
	if err := json.Unmarshal(raw, &st); err != nil {
		return sentinel.View{}, fmt.Errorf("read the status of the store: %w", err)
	}
	view := sentinelView(st)
	view.At = time.Now()
	return view, nil
}

// Failover transfers the leadership to a node that the store chooses.
func (v *remoteView) Failover(ctx context.Context) error { return v.store.Transfer(ctx, "") }
