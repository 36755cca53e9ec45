package sentinel

import (
	"strconv"
	"time"
)

// field is one name and value in the description of an instance, as in the reply to SENTINEL
// MASTER. The names and their order match Redis.
type field struct{ name, value string }

// writeFields replies with a map of bulk strings.
func (c *client) writeFields(list []field) {
	c.Map(len(list))
	for _, f := range list {
		c.BulkString(f.name)
		c.BulkString(f.value)
	}
}

func millis(d time.Duration) string { return strconv.FormatInt(max(d, 0).Milliseconds(), 10) }

// commonFields returns the fields that masters, replicas and Sentinels share. sdown and odown are
// how long the instance has been subjectively and objectively down, or the constant never if it is
// up. Those two fields must be absent for a healthy instance, because client libraries ignore a
// replica that has s-down-time, whatever its value.
func commonFields(name, host string, port int, id, flags string, contact, sdown, odown time.Duration, cfg settings) []field {
	f := []field{
		{"name", name},
		{"ip", host},
		{"port", strconv.Itoa(port)},
		{"runid", id},
		{"flags", flags},
		{"link-pending-commands", "0"},
		{"link-refcount", "1"},
		{"last-ping-sent", "0"},
		{"last-ok-ping-reply", millis(contact)},
		{"last-ping-reply", millis(contact)},
	}
	if sdown >= 0 {
		f = append(f, field{"s-down-time", millis(sdown)})
	}
	if odown >= 0 {
		f = append(f, field{"o-down-time", millis(odown)})
	}
	return append(f, field{"down-after-milliseconds", strconv.FormatInt(cfg.downAfter, 10)})
}

// never is the down time of an instance that is up.
const never = time.Duration(-1)

// masterFields describes the master, which is the last known leader. While there is no leader, it
// is flagged as down.
func (s state) masterFields(name string, cfg settings, now time.Time) []field {
	m := s.master
	flags, sdown := "master", never
	if m.Disconnected {
		flags = "master,disconnected" // makes client libraries retry after a moment
	}
	if s.down {
		flags, sdown = "s_down,o_down,master", s.downFor(m.Name, now)
	}
	quorum := s.quorum()
	if cfg.quorum > 0 {
		quorum = cfg.quorum
	}
	return append(commonFields(name, m.Host, m.RedisPort, m.runID(), flags, m.LastContact, sdown, sdown, cfg),
		field{"info-refresh", millis(m.LastContact)},
		field{"role-reported", "master"},
		field{"role-reported-time", millis(now.Sub(s.masterSince))},
		field{"config-epoch", strconv.FormatUint(s.view.Term, 10)},
		field{"num-slaves", strconv.Itoa(len(s.replicas()))},
		field{"num-other-sentinels", strconv.Itoa(len(s.otherSentinels()))},
		field{"quorum", strconv.Itoa(quorum)},
		field{"failover-timeout", strconv.FormatInt(cfg.failoverTimeout, 10)},
		field{"parallel-syncs", strconv.Itoa(cfg.parallelSyncs)},
	)
}

// replicaFields describes one replica. A node that cannot or should not become the leader has
// priority 0.
func (s state) replicaFields(n Node, cfg settings, now time.Time) []field {
	flags, sdown := "slave", never
	link, linkDown := "ok", time.Duration(0)
	if n.Disconnected {
		flags = "slave,disconnected"
	}
	if !n.Alive {
		flags, sdown = "s_down,slave,disconnected", s.downFor(n.Name, now)
		link, linkDown = "err", sdown
	}
	priority := "100"
	if !n.Voter || n.Yields {
		priority = "0"
	}
	return append(commonFields(n.addr(), n.Host, n.RedisPort, n.runID(), flags, n.LastContact, sdown, never, cfg),
		field{"info-refresh", millis(n.LastContact)},
		field{"role-reported", "slave"},
		field{"role-reported-time", millis(now.Sub(s.masterSince))},
		field{"master-link-down-time", millis(linkDown)},
		field{"master-link-status", link},
		field{"master-host", s.master.Host},
		field{"master-port", s.master.port()},
		field{"slave-priority", priority},
		field{"slave-repl-offset", strconv.FormatUint(n.ReplOffset, 10)},
		field{"replica-announced", "1"},
	)
}

// sentinelFields describes the Sentinel endpoint of another node.
func (s state) sentinelFields(n Node, cfg settings, now time.Time) []field {
	flags, sdown := "sentinel", never
	if n.Disconnected {
		flags = "sentinel,disconnected"
	}
	if !n.Alive {
		flags, sdown = "s_down,sentinel,disconnected", s.downFor(n.Name, now)
	}
	id := n.sentinelID()
	return append(commonFields(id, n.Host, n.SentinelPort, id, flags, n.LastContact, sdown, never, cfg),
		field{"last-hello-message", millis(n.LastContact)},
		field{"voted-leader", "?"},
		field{"voted-leader-epoch", "0"},
	)
}

// downFor returns how long the node has been down.
func (s state) downFor(name string, now time.Time) time.Duration {
	if t, ok := s.downSince[name]; ok {
		return max(now.Sub(t), 0)
	}
	return 0
}
