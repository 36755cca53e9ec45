package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Network carries the requests of Raft, as raft.NetworkTransport does.
type Network interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	CloseStreams()
}

// raftPool is how many idle connections to a node the library keeps.
const raftPool = 3

// Network returns the Network over this bus, for a node with the advertised address addr. The bus
// accepts connections of Raft after delay. timeout bounds one request. It must be called only once.
func (b *Bus) Network(addr string, delay, timeout time.Duration, local LocalRaft, logger hclog.Logger) Network {
	n := &busNetwork{stream: b.stream(addr, delay, local), timeout: timeout}
	n.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: n.stream, MaxPool: raftPool, Timeout: timeout, Logger: logger,
	})
	b.spawn(n.mergeRequests)
	return n
}

// busNetwork is the library's transport, except for pipelines. These carry nearly all requests, and the
// library encodes each one by reflection, with the names of its fields.
type busNetwork struct {
	*raft.NetworkTransport
	stream  *raftStream
	timeout time.Duration
}

// Consumer returns the requests that arrive on connections of both kinds.
func (n *busNetwork) Consumer() <-chan raft.RPC { return n.stream.receiver.requests }

// DecodePeer returns the address in a request, without the name that nameCandidate may have added.
func (n *busNetwork) DecodePeer(encoded []byte) raft.ServerAddress {
	_, addr := splitTarget(string(encoded))
	return raft.ServerAddress(addr)
}

// mergeRequests passes the requests that the library has received on to Consumer.
func (n *busNetwork) mergeRequests() {
	for {
		select {
		case rpc := <-n.NetworkTransport.Consumer():
			n.stream.receiver.deliver(rpc)
		case <-n.stream.done:
			return
		}
	}
}

// AppendEntriesPipeline opens a Replication connection. Nodes of 6738c61 and before close it during the
// handshake, and get the library's pipeline.
func (n *busNetwork) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	c, err := n.stream.dial(target, Replication, n.timeout)
	if errors.Is(err, ErrProto) || closed(err) {
		return n.NetworkTransport.AppendEntriesPipeline(id, target)
	}
	if err != nil {
		return nil, err
	}
	r := newReplication(c, n.timeout)
	if !n.stream.bus.spawn(r.readAnswers) {
		return nil, errors.Join(raft.ErrTransportShutdown, r.Close())
	}
	return r, nil
}
