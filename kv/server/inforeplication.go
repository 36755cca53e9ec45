package server

import (
	"cmp"
	"net"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"pingd/kv/migrate"
	"pingd/kv/resp"
)

// replicationInfo describes the cluster in the terms of Redis: the leader is the master, and the
// other nodes are its slaves. During a migration, the leader appears as a slave of the Redis server
// that it copies.
type replicationInfo struct {
	master                 bool // this node is the leader
	linkUp                 bool // there is a leader
	readOnly               bool // this node rejects writes while it is a follower; not set by newReplicationInfo
	masterHost, masterPort string
	offset                 int64 // log index that this node has applied
	slaves                 []replicaInfo
	source                 *migrate.Status // the Redis server that is being migrated; set only on the leader
}

// replicaInfo describes a follower.
type replicaInfo struct {
	host, port string
	online     bool
	offset     int64 // last log index that the follower is known to have applied
	lag        int64 // seconds since the last contact
}

// newReplicationInfo describes the cluster as this node knows it.
func newReplicationInfo(s Store) replicationInfo {
	info := replicationInfo{master: s.IsLeader(), offset: int64(s.Status().Applied)}
	if lead, ok := s.Leader(); ok {
		info.masterHost, info.masterPort = splitAddr(lead.Redis)
		info.linkUp = true
	}
	for _, m := range s.Members() {
		if m.Leader || m.Redis == "" {
			continue
		}
		host, port := splitAddr(m.Redis)
		info.slaves = append(info.slaves, replicaInfo{
			host: host, port: port, online: m.Alive, offset: int64(m.Applied), lag: int64(max(m.LastContactSeconds, 0)),
		})
	}
	if st, ok := migrate.ReadStatus(s.Engine()); ok && info.master {
		info.source = &st
		info.master, info.linkUp, info.offset = false, st.LinkUp, st.Offset
		info.masterHost, info.masterPort = splitAddr(cmp.Or(st.Addr, st.Source))
	}
	return info
}

func splitAddr(addr string) (host, port string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr, "0"
	}
	return host, port
}

// infoReplication writes the section Replication of INFO. The fields with constant values describe
// features that pingd lacks, and exist because tools expect them.
func (d *infoData) infoReplication(b *strings.Builder) {
	info := d.replication
	if info.master {
		writeField(b, "role", "master")
	} else {
		d.infoSlave(b, info)
		if info.source == nil {
			info.slaves = nil // only the master has slaves
		}
	}
	writeField(b, "connected_slaves", len(info.slaves))
	for i, r := range info.slaves {
		state := "online"
		if !r.online {
			state = "wait_bgsave" // Redis has no state for an unreachable replica
		}
		writeField(b, "slave"+strconv.Itoa(i), "ip="+r.host+",port="+r.port+",state="+state+
			",offset="+strconv.FormatInt(r.offset, 10)+",lag="+strconv.FormatInt(r.lag, 10))
	}
	writeField(b, "master_failover_state", "no-failover")
	writeField(b, "master_replid", d.runID)
	writeField(b, "master_replid2", strings.Repeat("0", 40))
	writeField(b, "master_repl_offset", info.offset)
	writeField(b, "second_repl_offset", -1)
	writeFields(b, "repl_backlog_active", 0, "repl_backlog_size", d.setting("repl-backlog-size"),
		"repl_backlog_first_byte_offset", 0, "repl_backlog_histlen", 0)
}

// infoSlave writes the fields that Redis shows on a replica.
func (d *infoData) infoSlave(b *strings.Builder, info replicationInfo) {
	status := "down"
	if info.linkUp {
		status = "up"
	}
	writeField(b, "role", "slave")
	writeField(b, "master_host", info.masterHost)
	writeField(b, "master_port", info.masterPort)
	writeField(b, "master_link_status", status)
	idleSeconds, syncInProgress := int64(d.raft.LastHeard), 0
	if info.source != nil {
		idleSeconds = max(0, time.Now().UnixMilli()-info.source.Contact) / 1000
		if info.source.Loading {
			syncInProgress = 1
		}
	}
	writeField(b, "master_last_io_seconds_ago", idleSeconds)
	writeField(b, "master_sync_in_progress", syncInProgress)
	if !info.linkUp {
		writeField(b, "master_link_down_since_seconds", idleSeconds)
	}
	if info.source != nil {
		d.infoSource(b, info.source)
	}
	writeField(b, "slave_read_repl_offset", info.offset)
	writeField(b, "slave_repl_offset", info.offset)
	if info.source == nil {
		writeField(b, "slave_priority", d.setting("replica-priority"))
	} else {
		writeField(b, "slave_priority", 0) // the Sentinels of the source must not promote this node
	}
	readOnly := 0
	if info.readOnly {
		readOnly = 1
	}
	writeField(b, "slave_read_only", readOnly)
	writeField(b, "replica_announced", 1)
}

// infoSource writes pingd's own fields about the progress of a migration.
func (d *infoData) infoSource(b *strings.Builder, status *migrate.Status) {
	writeField(b, "copy_lag_bytes", status.Behind)
	writeField(b, "copy_lag_seconds", strconv.FormatFloat(float64(status.BehindMS)/1000, 'f', 1, 64))
	writeField(b, "copy_failed_commands", status.Failed)
	if status.Problem != "" {
		writeField(b, "copy_problem", strings.Join(strings.Fields(status.Problem), " "))
	}
}

// infoRaft writes pingd's own section about the replicated log.
func (d *infoData) infoRaft(b *strings.Builder) {
	st := d.raft
	writeField(b, "raft_cluster", st.Cluster)
	writeField(b, "raft_name", st.Name)
	writeField(b, "raft_state", st.State)
	writeField(b, "raft_term", st.Term)
	writeField(b, "raft_leader", st.Leader)
	writeField(b, "raft_last_index", st.LastIndex)
	writeField(b, "raft_commit_index", st.Commit)
	writeField(b, "raft_applied_index", st.Applied)
	writeField(b, "raft_voters", st.Voters)
	writeField(b, "raft_log_store", st.LogStore)
	writeField(b, "raft_snapshot_index", st.SnapIndex)
}

// programVersion returns the version of the module that the binary was built from.
func programVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "unknown"
}

// replyRole implements ROLE.
func replyRole(w *resp.Writer, s Store) {
	info := newReplicationInfo(s)
	if info.master {
		w.Array(3)
		w.BulkString("master")
		w.Int(info.offset)
		w.Array(len(info.slaves))
		for _, r := range info.slaves {
			w.Array(3)
			w.BulkString(r.host)
			w.BulkString(r.port)
			w.BulkString(strconv.FormatInt(r.offset, 10))
		}
		return
	}
	state := "connected"
	if !info.linkUp {
		state = "connect"
	}
	w.Array(5)
	w.BulkString("slave")
	w.BulkString(info.masterHost)
	port, err := strconv.ParseInt(info.masterPort, 10, 64)
	if err != nil {
		port = 0
	}
	w.Int(port)
	w.BulkString(state)
	w.Int(info.offset)
}
