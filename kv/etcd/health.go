package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/etcd/store"
	"pingd/kv/etcd/v3api"
)

// checkTimeout limits the reads with which the health endpoints test the store.
const checkTimeout = 3 * time.Second

func serveVersion(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"etcdserver":%q,"etcdcluster":%[2]q,"storage":%[2]q}`, v3api.ServerVersion, v3api.ClusterVersion)
}

func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), checkTimeout)
	defer cancel()
	query := r.URL.Query()
	serializable := query.Get("serializable") == "true"
	read := s.checkLinearizableRead
	if serializable {
		read = s.checkSerializableRead
	}

	var reason string
	if s.store.Current().Stats().Full && !slices.Contains(query["exclude"], "NOSPACE") {
		reason = "ALARM NOSPACE"
	} else if !serializable && !s.store.HasLeader() {
		reason = "RAFT NO LEADER"
	} else if err := read(ctx); errors.Is(err, store.ErrDiverged) {
		reason = "ALARM CORRUPT"
	} else if err != nil {
		reason = "RANGE ERROR:" + err.Error()
	}
	w.Header().Set("Content-Type", "application/json")
	if reason != "" {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	body, _ := json.Marshal(map[string]string{"health": strconv.FormatBool(reason == ""), "reason": reason})
	_, _ = w.Write(body)
}

// check is one of the checks of /livez and /readyz.
type check struct {
	name string
	run  func(context.Context) error
}

// handleChecks adds /livez, /readyz and the paths of their individual checks to mux.
//
// /livez reports only that the process responds. Kubernetes restarts a process that fails this check,
// and a restart does not help when reads fail because the cluster has lost its majority.
func (s *Server) handleChecks(mux *http.ServeMux) {
	serializableRead := check{"serializable_read", s.checkSerializableRead}
	mux.Handle("GET /livez", serveChecks())
	mux.Handle("GET /livez/"+serializableRead.name, serveChecks(serializableRead))

	readiness := []check{
		{"data_corruption", s.checkData},
		serializableRead,
		{"linearizable_read", s.checkLinearizableRead},
		{"non_learner", s.checkVoter},
	}
	mux.Handle("GET /readyz", serveChecks(readiness...))
	for _, c := range readiness {
		mux.Handle("GET /readyz/"+c.name, serveChecks(c))
	}
}

func serveChecks(checks ...check) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), checkTimeout)
		defer cancel()
		query := r.URL.Query()
		var report strings.Builder
		failed := false
		for _, c := range checks {
			if slices.Contains(query["exclude"], c.name) {
				continue
			}
			if err := c.run(ctx); err != nil {
				failed = true
				fmt.Fprintf(&report, "[-]%s failed: %v\n", c.name, err)
			} else {
				fmt.Fprintf(&report, "[+]%s ok\n", c.name)
			}
		}
		if failed {
			http.Error(w, report.String(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if query.Has("verbose") {
			_, _ = io.WriteString(w, report.String())
		}
		_, _ = io.WriteString(w, "ok\n")
	}
}

func (s *Server) checkSerializableRead(ctx context.Context) error {
	_, err := s.store.Serializable(ctx)
	return err
}

func (s *Server) checkLinearizableRead(ctx context.Context) error {
	_, err := s.store.Linearizable(ctx)
	return err
}

func (s *Server) checkData(ctx context.Context) error {
	if err := s.checkSerializableRead(ctx); errors.Is(err, store.ErrDiverged) {
		return err
	}
	return nil
}

func (s *Server) checkVoter(context.Context) error {
	self := s.store.Header().MemberID
	if !slices.ContainsFunc(s.store.Members(), func(m store.Member) bool { return m.ID == self && !m.Learner }) {
		return errors.New("the node is not a voter")
	}
	return nil
}
