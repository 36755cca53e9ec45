package v2api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

const keysPath = "/v2/keys"

// storeTimeout is how long a request may wait for the store, including all attempts of a write.
const storeTimeout = 7 * time.Second

type handler struct {
	store   *store.Store
	hub     *watch.Hub
	auth    *access.Authority
	started time.Time
}

// NewHandler returns the handler of all paths below /v2/. Waiting requests end with their context.
// Directories with a TTL expire only while ExpireDirectories runs.
func NewHandler(s *store.Store, hub *watch.Hub, auth *access.Authority) http.Handler {
	return &handler{store: s, hub: hub, auth: auth, started: time.Now()}
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Etcd-Cluster-Id", formatID(h.store.Header().ClusterID))
	if !within(r.URL.Path, keysPath) {
		h.serveCluster(w, r)
		return
	}
	if !allowMethods(w, r, http.MethodHead, http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete) {
		return
	}
	if err := h.serveKeys(w, r); err != nil {
		writeKeysError(w, err)
	}
}

// within reports whether p is dir or a path below dir.
func within(p, dir string) bool { return p == dir || strings.HasPrefix(p, withSlash(dir)) }

// allowMethods reports whether the request has one of the methods, and refuses it otherwise.
func allowMethods(w http.ResponseWriter, r *http.Request, methods ...string) bool {
	if slices.Contains(methods, r.Method) {
		return true
	}
	w.Header().Set("Allow", strings.Join(methods, ","))
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	return false
}

// serveKeys returns an error only if it has not begun the response.
func (h *handler) serveKeys(w http.ResponseWriter, r *http.Request) error {
	client, err := h.identify(r)
	if err != nil {
		return err
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	if err := r.ParseForm(); err != nil {
		return newError(invalidForm, err.Error(), 0)
	}
	req, err := parseKeysRequest(r)
	if err != nil {
		return err
	}
	switch {
	case req.wait && !req.quorum: // etcd also ignores wait in a quorum read
		return h.serveWait(r.Context(), w, client, req)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return h.serveGet(r.Context(), w, client, req)
	default:
		return h.serveWrite(r.Context(), w, client, req)
	}
}

func (h *handler) identify(r *http.Request) (access.Client, error) {
	ctx, cancel := context.WithTimeout(r.Context(), storeTimeout)
	defer cancel()
	user, password, _ := r.BasicAuth()
	client, err := h.auth.Identify(ctx, access.Credentials{User: user, Password: password, TLS: r.TLS})
	for _, refusal := range []error{access.ErrNoCredentials, access.ErrWrongPassword, access.ErrPermissionDenied} {
		if errors.Is(err, refusal) {
			return client, errUnauthorized
		}
	}
	return client, err
}

// rangeOf returns the keys for which a client needs permission to use a file or a directory.
func rangeOf(p string, dir bool) mvcc.KeyRange {
	if dir {
		return below(p)
	}
	return single(p)
}

// mayUse reports whether a permission covers a path as a file or as a directory.
func mayUse(permits func(mvcc.KeyRange) bool, p string) bool {
	return permits(single(p)) || permits(below(p))
}

// concealError returns err only to a client that may use the path, because the error reveals what
// is there.
func concealError(err error, permits func(mvcc.KeyRange) bool, p string) error {
	if !mayUse(permits, p) {
		return errUnauthorized
	}
	return err
}

func (h *handler) readTree(ctx context.Context, linearizable bool) (tree, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	read := h.store.Serializable
	if linearizable {
		read = h.store.Linearizable
	}
	view, err := read(ctx)
	return tree{view}, err
}

// setHeaders sets the headers of a successful response of the keys API.
func (h *handler) setHeaders(w http.ResponseWriter, revision int64) {
	_, applied := h.store.Indexes()
	header := w.Header()
	header.Set("Content-Type", "application/json")
	header.Set("X-Etcd-Index", strconv.FormatInt(revision, 10))
	header.Set("X-Raft-Index", strconv.FormatUint(applied, 10))
	header.Set("X-Raft-Term", strconv.FormatUint(h.store.Header().Term, 10))
}

func (h *handler) serveGet(ctx context.Context, w http.ResponseWriter, client access.Client, req *keysRequest) error {
	t, err := h.readTree(ctx, req.quorum)
	if err != nil {
		return err
	}
	e, found := t.find(req.path)
	if found && !e.dir && req.recursive {
		if dir, isAlsoDir := t.directory(req.path); isAlsoDir {
			e = dir
		}
	}
	// Backends that register through Redis create no marker. Their directory must outlast the last of
	// them, or confd would keep that backend in its output.
	if !found && !t.bridged(req.path) {
		return concealError(t.notFound(req.path), client.MayRead, req.path)
	}
	if !client.MayRead(rangeOf(e.path, e.dir)) {
		return errUnauthorized
	}
	h.setHeaders(w, t.Revision())
	if req.method != http.MethodHead {
		writeListing(w, t, e, req.recursive, h.store.Now())
	}
	return nil
}

func (h *handler) serveWrite(ctx context.Context, w http.ResponseWriter, client access.Client, req *keysRequest) error {
	// A failed comparison reveals the value.
	if req.compares() && !client.MayRead(single(req.path)) {
		return errUnauthorized
	}
	p, response, err := h.commit(ctx, client, req)
	if err != nil {
		return err
	}

	e := p.outcome(response, h.store.Now())
	status := http.StatusOK
	if p.cause == mvcc.Created || e.Action == "set" && e.PrevNode == nil {
		status = http.StatusCreated
	}
	if e.PrevNode != nil && !client.MayRead(rangeOf(req.path, e.PrevNode.Dir)) {
		e.PrevNode = nil
		if p.keepsValue() {
			e.Node.Value = nil
		}
	}
	if req.noValueOnSuccess && !p.deletes {
		e.Node, e.PrevNode = nil, nil
	}
	h.setHeaders(w, response.Revision)
	writeJSON(w, status, e)
	return nil
}

// commit plans a write and runs its transaction, until the comparisons of a plan hold. The first
// plan uses the node's own view, so an ordinary write takes one round trip to the leader.
func (h *handler) commit(ctx context.Context, client access.Client, req *keysRequest) (*plan, *mvcc.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for linearizable := false; ; linearizable = true {
		t, err := h.readTree(ctx, linearizable)
		if err != nil {
			return nil, nil, err
		}
		p, err := planWrite(t, req)
		if err != nil && !linearizable {
			continue
		}
		if err != nil {
			return nil, nil, concealError(err, client.MayWrite, req.path)
		}
		if !p.permitted(client) {
			return nil, nil, errUnauthorized
		}
		response, err := h.store.Write(ctx, &mvcc.Request{Op: mvcc.Op{Txn: &p.txn}})
		if err != nil || response.Txn.Succeeded {
			return p, response, err
		}
	}
}

// permitted reports whether the client may change the subject of a plan. The markers of the parents
// need no permission.
func (p *plan) permitted(client access.Client) bool {
	if p.existed && !client.MayWrite(rangeOf(p.req.path, p.previous.dir)) {
		return false
	}
	return client.MayWrite(rangeOf(p.req.path, p.dir || p.req.method == http.MethodPost))
}
