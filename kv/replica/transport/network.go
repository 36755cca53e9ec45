package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Network carries Raft's requests. It has the methods of raft.NetworkTransport.
type Network interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	CloseStreams()
}

// raftPoolSize is the number of idle connections that the library keeps to each node.
const raftPoolSize = 3

// Network returns the Network on this bus, for a node with the advertised address addr. The bus
// starts to accept Raft connections after delay. timeout applies to each request. Network must be
// called only once.
func (b *Bus) Network(addr string, delay, timeout time.Duration, local LocalRaft, logger hclog.Logger) Network {
	n := &busNetwork{stream: b.newRaftStream(addr, delay, local), timeout: timeout}
	n.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: n.stream, MaxPool: raftPoolSize, Timeout: timeout, Logger: logger,
	})
	b.spawn(n.mergeRequests)
	return n
}

// busNetwork is the library's transport with a faster implementation of pipelines. Pipelines carry
// nearly all requests, and the library would encode each request by reflection, including the names
// of its fields.
type busNetwork struct {
	*raft.NetworkTransport
	stream  *raftStream
	timeout time.Duration
}

// Consumer returns the requests that arrive on Raft and Replication connections.
func (n *busNetwork) Consumer() <-chan raft.RPC { return n.stream.receiver.requests }

// DecodePeer returns the address in a request. The receiver puts "name@" before the address of a
// candidate (see nameCandidate), which DecodePeer removes.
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

// AppendEntriesPipeline opens a Replication connection. Older nodes do not know this purpose and
// close the connection during the handshake. They get the library's pipeline instead.
func (n *busNetwork) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	c, err := n.stream.dial(target, Replication, n.timeout)
	if errors.Is(err, ErrProto) || isConnClosed(err) {
		return n.NetworkTransport.AppendEntriesPipeline(id, target)
	}
	if err != nil {
		return nil, err
	}
	r := newReplicationConn(c, n.timeout)
	if !n.stream.bus.spawn(r.readResponses) {
		return nil, errors.Join(raft.ErrTransportShutdown, r.Close())
	}
	return r, nil
}
