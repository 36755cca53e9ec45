package v2api

import (
	"net/http"
	"strconv"
	"strings"

	"pingd/kv/etcd/store"
)

const (
	membersRefusal = `pingd does not change members through etcd's API: start a node with --join, or use "pingd remove" or "pingd replace"`
	authRefusal    = `pingd does not manage users through etcd's API: use "pingd redis-cli ACL SETUSER"`
	statsRefusal   = `pingd has no counters of v2 operations: use "pingd status", or /metrics of --admin-addr`
)

// serveCluster serves the paths outside the keys API. As in etcd, reading them needs no credentials:
// clients ask for the members before they authenticate.
func (h *handler) serveCluster(w http.ResponseWriter, r *http.Request) {
	p := strings.TrimSuffix(r.URL.Path, "/")
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	var serve func(http.ResponseWriter)
	switch {
	// etcdctl shows the message only with these statuses. After a status in the 500s it tries other nodes.
	case within(p, "/v2/members") && !reads:
		writeMessage(w, http.StatusConflict, membersRefusal)
		return
	case within(p, "/v2/auth") && (p != "/v2/auth/enable" || !reads):
		writeMessage(w, http.StatusForbidden, authRefusal)
		return
	case p == "/v2/auth/enable":
		serve = h.serveAuthStatus
	case p == "/v2/members":
		serve = h.serveMembers
	case p == "/v2/members/leader":
		serve = h.serveLeader
	case p == "/v2/machines":
		serve = h.serveMachines
	case p == "/v2/stats/self":
		serve = h.serveOwnStats
	case p == "/v2/stats/leader":
		serve = h.serveLeaderStats
	case p == "/v2/stats/store":
		writeMessage(w, http.StatusNotFound, statsRefusal)
		return
	default:
		writeMessage(w, http.StatusNotFound, "Not found")
		return
	}
	if allowMethods(w, r, http.MethodGet, http.MethodHead) {
		serve(w)
	}
}

func formatID(id uint64) string { return strconv.FormatUint(id, 16) }

type member struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
}

func describeMember(m store.Member) member {
	described := member{ID: formatID(m.ID), Name: m.Name, PeerURLs: []string{m.PeerURL}, ClientURLs: []string{}}
	if m.ClientURL != "" {
		described.ClientURLs = []string{m.ClientURL}
	}
	return described
}

func (h *handler) serveAuthStatus(w http.ResponseWriter) {
	writeJSON(w, http.StatusOK, map[string]bool{"enabled": h.auth.Enabled()})
}

func (h *handler) serveMembers(w http.ResponseWriter) {
	members := []member{}
	for _, m := range h.store.Members() {
		members = append(members, describeMember(m))
	}
	writeJSON(w, http.StatusOK, map[string][]member{"members": members})
}

func (h *handler) serveLeader(w http.ResponseWriter) {
	for _, m := range h.store.Members() {
		if m.Leader {
			writeJSON(w, http.StatusOK, describeMember(m))
			return
		}
	}
	writeMessage(w, http.StatusServiceUnavailable, "During election")
}

func (h *handler) serveMachines(w http.ResponseWriter) {
	var urls []string
	for _, m := range h.store.Members() {
		if m.ClientURL != "" {
			urls = append(urls, m.ClientURL)
		}
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte(strings.Join(urls, ", "))) // an error means that the client is gone
}

// serveOwnStats reports the identity and the role of the node, but none of etcd's traffic counters.
func (h *handler) serveOwnStats(w http.ResponseWriter) {
	self := h.store.Header().MemberID
	var name, leader string
	state := "StateFollower"
	for _, m := range h.store.Members() {
		if m.ID == self {
			name = m.Name
		}
		if m.Leader {
			leader = formatID(m.ID)
		}
		if m.Leader && m.ID == self {
			state = "StateLeader"
		}
	}
	writeJSON(w, http.StatusOK, map[string]any{
		"name":       name,
		"id":         formatID(self),
		"state":      state,
		"startTime":  h.started,
		"leaderInfo": map[string]string{"leader": leader},
	})
}

// serveLeaderStats names the followers. Scripts use its status to find out whether a node leads.
func (h *handler) serveLeaderStats(w http.ResponseWriter) {
	self := h.store.Header().MemberID
	leads := false
	followers := map[string]struct{}{}
	for _, m := range h.store.Members() {
		if m.ID == self {
			leads = m.Leader
		} else {
			followers[formatID(m.ID)] = struct{}{}
		}
	}
	if !leads {
		writeMessage(w, http.StatusForbidden, "not current leader")
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{"leader": formatID(self), "followers": followers})
}
