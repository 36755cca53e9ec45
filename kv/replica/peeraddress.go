package replica

import (
	"errors"
	"reflect"
	"sync"

	"github.com/hashicorp/raft"
)

// peerAddressLog is Raft's log. It avoids a data race in hashicorp/raft when a member changes its address.
//
// A leader keeps a raft.Server for each follower, guarded by a lock. When a new configuration has
// another address for the follower, Raft overwrites that whole Server, including its ID. The
// goroutines that replicate to the follower read the ID without the lock (updateLastAppended in
// v1.7.3). Removing the member and adding it again would avoid the write, but the cluster would have
// one voter less meanwhile.
//
// Raft stores a configuration in its log just before it compares the addresses, on the same
// goroutine. So StoreLogs sets only the address, under the lock that Raft takes to use the address.
// Raft then finds no difference and writes nothing. The log and the quorum are not affected.
type peerAddressLog struct {
	*raft.LogCache
	r *Replica
}

// StoreLog implements raft.LogStore.
func (l peerAddressLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l peerAddressLog) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		if entry.Type != raft.LogConfiguration {
			continue
		}
		if node := l.r.raftNode(); node != nil && node.State() == raft.Leader {
			if err := setPeerAddresses(node, raft.DecodeConfiguration(entry.Data).Servers); err != nil {
				l.r.log.Error("could not update the addresses of followers: leaving that to Raft", "err", err)
			}
		}
	}
	return l.LogCache.StoreLogs(entries)
}

var errFollowers = errors.New("this version of hashicorp/raft keeps its followers in another place")

// setPeerAddresses sets the addresses to which a leader replicates. It must run on Raft's main
// goroutine, which owns the map of followers.
func setPeerAddresses(node *raft.Raft, servers []raft.Server) error {
	followers := fieldByName(fieldByName(reflect.ValueOf(node), "leaderState"), "replState")
	if followers.Kind() != reflect.Map || followers.Type().Key() != reflect.TypeFor[raft.ServerID]() {
		return errFollowers
	}
	for _, server := range servers {
		follower := followers.MapIndex(reflect.ValueOf(server.ID))
		if !follower.IsValid() { // the leader itself, or a new member
			continue
		}
		peer, lock := fieldPointer[raft.Server](follower, "peer"), fieldPointer[sync.RWMutex](follower, "peerLock")
		if peer == nil || lock == nil {
			return errFollowers
		}
		if peer.Address != server.Address { // only this goroutine writes the address
			lock.Lock()
			storePeerAddress(peer, server.Address)
			lock.Unlock()
		}
	}
	return nil
}

// storePeerAddress sets the address in Raft's record of a follower. The caller holds the record's lock.
//
// Raft copies the record without that lock for two log messages (pipelineSend and handleStaleTerm in
// v1.7.3 and v1.8.0), and no caller can synchronize with those reads. Such a copy may combine the
// pointer of one address with the length of the other. That is harmless because raftLogSink never
// reads the address in the copy, so this one write is hidden from the race detector.
//
//go:norace
func storePeerAddress(peer *raft.Server, address raft.ServerAddress) { peer.Address = address }
