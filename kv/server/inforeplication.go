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
	v := replicationInfo{master: s.IsLeader(), offset: int64(s.Status().Applied)}
	if lead, ok := s.Leader(); ok {
		v.masterHost, v.masterPort = splitAddr(lead.Redis)
		v.linkUp = true
	}
	for _, m := range s.Members() {
		if m.Leader || m.Redis == "" {
			continue
		}
		host, port := splitAddr(m.Redis)
		v.slaves = append(v.slaves, replicaInfo{
			host: host, port: port, online: m.Alive, offset: int64(m.Applied), lag: int64(max(m.LastContactSeconds, 0)),
		})
	}
	if st, ok := migrate.ReadStatus(s.Engine()); ok && v.master {
		v.source = &st
		v.master, v.linkUp, v.offset = false, st.Link, st.Offset
		v.masterHost, v.masterPort = splitAddr(cmp.Or(st.Addr, st.Source))
	}
	return v
}

func splitAddr(addr string) (host, port string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr, "0"
	}
	return host, port
}

func (f *infoData) infoReplication(b *strings.Builder) {
	v := f.replication
	if v.master {
		writeField(b, "role", "master")
	} else {
		f.infoSlave(b, v)
		if v.source == nil {
			v.slaves = nil // only the master has slaves
		}
	}
	writeField(b, "connected_slaves", len(v.slaves))
	for i, r := range v.slaves {
		state := "online"
		if !r.online {
			state = "wait_bgsave"
		}
		writeField(b, "slave"+strconv.Itoa(i), "ip="+r.host+",port="+r.port+",state="+state+
			",offset="+strconv.FormatInt(r.offset, 10)+",lag="+strconv.FormatInt(r.lag, 10))
	}
	writeField(b, "master_failover_state", "no-failover")
	writeField(b, "master_replid", f.runID)
	writeField(b, "master_replid2", strings.Repeat("0", 40))
	writeField(b, "master_repl_offset", v.offset)
	writeField(b, "second_repl_offset", -1)
	writeFields(b, "repl_backlog_active", 0, "repl_backlog_size", f.setting("repl-backlog-size"),
		"repl_backlog_first_byte_offset", 0, "repl_backlog_histlen", 0)
}

// infoSlave writes the fields that Redis shows on a replica.
func (f *infoData) infoSlave(b *strings.Builder, v replicationInfo) {
	status := "down"
	if v.linkUp {
		status = "up"
	}
	writeField(b, "role", "slave")
	writeField(b, "master_host", v.masterHost)
	writeField(b, "master_port", v.masterPort)
	writeField(b, "master_link_status", status)
	idleSeconds, syncInProgress := int64(f.raft.LastHeard), 0
	if v.source != nil {
		idleSeconds = max(0, time.Now().UnixMilli()-v.source.Contact) / 1000
		if v.source.Loads {
			syncInProgress = 1
		}
	}
	writeField(b, "master_last_io_seconds_ago", idleSeconds)
	writeField(b, "master_sync_in_progress", syncInProgress)
	if !v.linkUp {
		writeField(b, "master_link_down_since_seconds", idleSeconds)
	}
	if v.source != nil {
		f.infoSource(b, v.source)
	}
	writeField(b, "slave_read_repl_offset", v.offset)
	writeField(b, "slave_repl_offset", v.offset)
	if v.source == nil {
		writeField(b, "slave_priority", f.setting("replica-priority"))
	} else {
		writeField(b, "slave_priority", 0) // the Sentinels of the source must not promote this node
	}
	readOnly := 0
	if v.readOnly {
		readOnly = 1
	}
	writeField(b, "slave_read_only", readOnly)
	writeField(b, "replica_announced", 1)
}

// infoSource writes pingd's own fields about the progress of a migration.
func (f *infoData) infoSource(b *strings.Builder, v *migrate.Status) {
	writeField(b, "copy_lag_bytes", v.Behind)
	writeField(b, "copy_lag_seconds", strconv.FormatFloat(float64(v.BehindMS)/1000, 'f', 1, 64))
	writeField(b, "copy_failed_commands", v.Failed)
	if v.Problem != "" {
		writeField(b, "copy_problem", strings.Join(strings.Fields(v.Problem), " "))
	}
}

// infoRaft writes pingd's own section about the replicated log.
func (f *infoData) infoRaft(b *strings.Builder) {
	st := f.raft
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
	v := newReplicationInfo(s)
	if v.master {
		w.Array(3)
		w.BulkString("master")
		w.Int(v.offset)
		w.Array(len(v.slaves))
		for _, r := range v.slaves {
			w.Array(3)
			w.BulkString(r.host)
			w.BulkString(r.port)
			w.BulkString(strconv.FormatInt(r.offset, 10))
		}
		return
	}
	state := "connected"
	if !v.linkUp {
		state = "connect"
	}
	w.Array(5)
	w.BulkString("slave")
	w.BulkString(v.masterHost)
	port, err := strconv.ParseInt(v.masterPort, 10, 64)
	if err != nil {
		port = 0
	}
	w.Int(port)
	w.BulkString(state)
	w.Int(v.offset)
}
