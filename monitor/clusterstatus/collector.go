package clusterstatus

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/counter"
	"pingd/kv"
	"pingd/monitor"
	"pingd/monitor/adminclient"
	"pingd/monitor/api"
	"pingd/monitor/cluster"
	"pingd/proxy"
	"pingd/proxy/vip"
)

// Prefix is the prefix of the keys under which processes announce themselves.
const Prefix = "/pingd/nodes/"

// SilencesPrefix is the prefix of the keys that hold the silences of all monitors. The keys expire.
const SilencesPrefix = "/pingd/silences/"

// NotesPrefix is the prefix of the keys that hold users' notes for the timeline. The keys expire.
const NotesPrefix = "/pingd/notes/"

const (
	// requestTimeout limits the request to one process, so that a process that hangs does not delay
	// the state of the others.
	requestTimeout = 600 * time.Millisecond
	// maxConcurrentRequests is high, so that many dead processes do not delay the live ones.
	maxConcurrentRequests = 128
	// maxResponseSize, in bytes, is enough for a proxy with about 200,000 backends.
	maxResponseSize = 64 << 20
)

// statusesByAddress holds the latest status of each process, by its admin address.
type statusesByAddress map[string]*ProcessStatus

// Announcement is the value of the key Prefix + Name.
type Announcement struct {
	Name      string            `json:"name"`
	Roles     []string          `json:"roles"`
	Admin     string            `json:"admin"` // host:port of the admin listener, as others reach it; empty if off
	Addrs     map[string]string `json:"addrs"` // listener -> host:port, as others reach it
	Container string            `json:"container,omitempty"`
	// ServerOptions is set by a proxy that reads the options of backends from separate keys. For
	// older proxies, the options must be in the backend's own key.
	ServerOptions bool `json:"server_options,omitempty"`
}

// Watcher watches the keys under a prefix, as kv/client's Client does.
type Watcher interface {
	Watch(ctx context.Context, prefix string, fn func(values map[string]string)) error
}

// Collector collects the status of a cluster. Create it with New. It is safe for concurrent use.
type Collector struct {
	store   Watcher
	secrets []string
	log     *slog.Logger
	scheme  string // of the admin listeners: either all use TLS or none
	http    http.Client
	// transport is the transport underneath http, without the login.
	transport *http.Transport
	nodes     atomic.Pointer[[]Announcement]    // the latest list; nil until the store has responded
	listed    chan struct{}                     // closed when the first list arrives
	previous  atomic.Pointer[statusesByAddress] // the last poll, to avoid decoding unchanged backends

	recent        recentProcesses  // processes to keep polling if their announcement disappears
	silent        *silentProcesses // processes whose last request timed out
	troublesCache cachedTroubles   // the latest warnings and errors from the logs of all nodes
}

// New returns a collector for the cluster that store belongs to. It logs in to the admin listeners
// with secrets, which may be empty. If the listeners use TLS, dialTLS must open the connections;
// otherwise it is nil.
func New(store Watcher, secrets []string, dialTLS func(ctx context.Context, network, addr string) (net.Conn, error), log *slog.Logger) *Collector {
	transport := &http.Transport{MaxIdleConnsPerHost: 2, DialTLSContext: dialTLS}
	c := &Collector{
		store: store, secrets: secrets, log: log, scheme: "http", listed: make(chan struct{}), silent: newSilentProcesses(),
		transport: transport, http: http.Client{Transport: adminclient.WithSecrets(transport, secrets)},
	}
	if dialTLS != nil {
		c.scheme = "https"
	}
	return c
}

// Follow watches the list of processes until ctx ends.
func (c *Collector) Follow(ctx context.Context) error {
	defer c.http.CloseIdleConnections()
	defer c.silent.stop()
	err := c.store.Watch(ctx, Prefix, func(values map[string]string) {
		list := make([]Announcement, 0, len(values))
		for key, value := range values {
			var a Announcement
			if err := json.Unmarshal([]byte(value), &a); err != nil {
				c.log.Warn("ignored an invalid announcement", "key", key, "err", err)
				continue
			}
			list = append(list, a)
		}
		slices.SortFunc(list, func(a, b Announcement) int { return strings.Compare(a.Name, b.Name) })
		if c.nodes.Swap(&list) == nil {
			close(c.listed)
		}
	})
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("watch the list of processes: %w", err)
}

// ErrNoList is returned until the store has sent the list of processes.
var ErrNoList = errors.New("the store has not responded yet")

// Nodes returns the announced processes, sorted by name.
func (c *Collector) Nodes() ([]Announcement, error) {
	nodes := c.nodes.Load()
	if nodes == nil {
		return nil, ErrNoList
	}
	return *nodes, nil
}

// ProcessStatus is the part of a process's /status that the collector uses.
type ProcessStatus struct {
	Name    string    `json:"name"`
	Version string    `json:"version"`
	Started time.Time `json:"started"`
	Now     time.Time `json:"now"`
	Age     float64   `json:"age_seconds"` // the age of the values in Roles
	Roles   struct {
		Store   *kv.Status      `json:"store"`
		Proxy   *proxy.Status   `json:"proxy"`
		Counter *counter.Status `json:"counter"`
		Monitor *monitor.Status `json:"monitor"`
		VIP     *vip.Statuses   `json:"vip"`
	} `json:"roles"`

	skew     float64           // milliseconds by which the process's clock is ahead of ours
	packed   []byte            // the proxy's backends in their packed wire format
	backends []cluster.Backend // packed, after decoding
}

// State returns the state of the cluster. The state includes announced processes that do not
// respond, together with the error, and processes that still respond although their announcement
// has disappeared.
//
// State fails only if there is no list of processes. It waits briefly for that list, because a
// store that has just started must elect a leader first.
func (c *Collector) State(ctx context.Context) (cluster.State, error) {
	wait := time.NewTimer(requestTimeout)
	defer wait.Stop()
	select {
	case <-c.listed:
	case <-wait.C:
	case <-ctx.Done():
	}
	announced, err := c.Nodes()
	if err != nil {
		return cluster.State{}, err
	}
	nodes := c.recent.withUnannounced(time.Now(), announced)
	statuses := make([]*ProcessStatus, len(nodes))
	errs := make([]error, len(nodes))
	c.silent.keepOnly(nodes)
	forEachConcurrently(len(nodes), func(i int) {
		statuses[i], errs[i] = c.silent.fetch(ctx, nodes[i].Admin, c.fetchStatus)
		if st := statuses[i]; st != nil && st.Name != "" && st.Name != nodes[i].Name {
			statuses[i], errs[i] = nil, fmt.Errorf("%s responds at its address %s: check --advertise of %s", st.Name, nodes[i].Admin, nodes[i].Name)
		}
	})
	now := time.Now()
	// Drop the unannounced processes that are really gone. The announced processes come first in
	// nodes.
	for i := len(nodes) - 1; i >= 0; i-- {
		if !c.recent.record(now, nodes[i], i < len(announced), statuses[i]) {
			nodes = slices.Delete(nodes, i, i+1)
			statuses = slices.Delete(statuses, i, i+1)
			errs = slices.Delete(errs, i, i+1)
		}
	}
	last := make(statusesByAddress, len(nodes))
	for i, a := range statuses {
		if a != nil {
			last[nodes[i].Admin] = a
		}
	}
	c.previous.Store(&last)
	return merge(now, nodes, statuses, errs), nil
}

// forEachConcurrently calls fn for 0 to n-1, with up to maxConcurrentRequests calls at a time, and
// waits for all calls to return.
func forEachConcurrently(n int, fn func(i int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentRequests)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			fn(i)
		})
	}
	wg.Wait()
}

// fetchStatus requests the status of one process and estimates its clock skew.
func (c *Collector) fetchStatus(ctx context.Context, admin string) (*ProcessStatus, error) {
	st := new(ProcessStatus)
	asked := time.Now()
	err := c.get(ctx, admin, "/status?brief=1", func(r io.Reader) error {
		if err := json.NewDecoder(io.LimitReader(r, maxResponseSize)).Decode(st); err != nil {
			return fmt.Errorf("read status of %s: %w", admin, err)
		}
		if err := st.unpackBackends(c.previousStatus(admin)); err != nil {
			return fmt.Errorf("read status of %s: %w", admin, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !st.Now.IsZero() {
		// The other clock was read at an unknown moment during the request, so a difference smaller
		// than half the round trip does not prove any skew.
		took := time.Since(asked)
		ahead := st.Now.Sub(asked.Add(took / 2))
		if ahead.Abs() > took/2 {
			st.skew = float64(ahead) / float64(time.Millisecond)
		}
	}
	return st, nil
}

func (c *Collector) previousStatus(admin string) *ProcessStatus {
	if last := c.previous.Load(); last != nil {
		return (*last)[admin]
	}
	return nil
}

// unpackBackends decodes the packed backends of a brief status. If they have not changed since the
// previous status, last, it reuses the backends of last.
func (st *ProcessStatus) unpackBackends(last *ProcessStatus) error {
	p := st.Roles.Proxy
	if p == nil || p.Packed == nil {
		return nil
	}
	st.packed = p.Packed
	sameBytes := last != nil && last.Roles.Proxy != nil && bytes.Equal(last.packed, st.packed)
	// The names of the backends depend on whether the proxy has several services.
	if sameBytes && (len(last.Roles.Proxy.Services) > 1) == (len(p.Services) > 1) {
		st.backends, p.Packed = last.backends, nil
		return nil
	}
	if err := p.Unpack(); err != nil {
		return err
	}
	st.backends, p.Backends = backendsOf(p), nil
	return nil
}

// statusError is a response with a status other than 200.
type statusError struct {
	admin string
	code  int
	text  string
}

func (e *statusError) Error() string { return "ask " + e.admin + ": " + e.text }

// get sends a request to a process's admin listener.
func (c *Collector) get(ctx context.Context, admin, path string, read func(io.Reader) error) error {
	if admin == "" {
		return errors.New("it has no admin listener")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.scheme+"://"+admin+path, nil)
	if err != nil {
		return fmt.Errorf("ask %s: %w", admin, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err // the error already names the method and the address
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return &statusError{admin: admin, code: resp.StatusCode, text: resp.Status}
	}
	err = read(resp.Body)
	_, _ = io.CopyN(io.Discard, resp.Body, 1<<10) // a connection is reused only if its body was read to the end
	return err
}

// Peer returns the address of the monitor of a node.
func (c *Collector) Peer(node string) (api.Peer, bool) {
	nodes, err := c.Nodes()
	if err != nil {
		return api.Peer{}, false
	}
	for _, n := range nodes {
		if n.Name == node && n.Admin != "" && slices.Contains(n.Roles, "monitor") {
			p := api.Peer{Base: c.scheme + "://" + n.Admin, Header: http.Header{}}
			if len(c.secrets) > 0 {
				adminclient.Authorize(p.Header, c.secrets[0])
			}
			return p, true
		}
	}
	return api.Peer{}, false
}

// Self returns a Watcher for a process that has no store. Its list contains only this process. The
// caller must set the announcement before Watch is called.
func Self(announcement *atomic.Pointer[Announcement]) Watcher { return selfWatcher{announcement} }

type selfWatcher struct{ announcement *atomic.Pointer[Announcement] }

func (s selfWatcher) Watch(ctx context.Context, _ string, fn func(values map[string]string)) error {
	if a := s.announcement.Load(); a != nil {
		text, err := json.Marshal(a)
		if err != nil {
			return fmt.Errorf("encode announcement: %w", err)
		}
		fn(map[string]string{Prefix + a.Name: string(text)})
	}
	<-ctx.Done()
	return ctx.Err()
}
