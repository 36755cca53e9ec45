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

// Prefix begins the keys under which processes announce themselves.
const Prefix = "/pingd/nodes/"

// Silences begins the keys of alert silences, which all monitors share. They expire.
const Silences = "/pingd/silences/"

// Notes begins the keys of what users noted on the timeline. They expire.
const Notes = "/pingd/notes/"

const (
	// askTimeout is the time limit for one process, so that one that hangs does not delay the
	// state of the others.
	askTimeout = 600 * time.Millisecond
	atOnce     = 128      // requests at the same time, so that many dead processes do not delay the others
	limit      = 64 << 20 // bytes of one answer: some 200,000 servers of a proxy
)

// answers has the latest status of each process, by its announced address.
type answers map[string]*ProcessStatus

// Announcement is the value of the key Prefix + Name.
type Announcement struct {
	Name      string            `json:"name"`
	Roles     []string          `json:"roles"`
	Admin     string            `json:"admin"` // host:port of the admin listener, as others reach it; empty if off
	Addrs     map[string]string `json:"addrs"` // listener -> host:port, as others reach it
	Container string            `json:"container,omitempty"`
	// ServerOptions tells of a proxy that it finds the options of servers in keys of their own.
	// Without it, the keys of servers need to hold them.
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
	// transport is the transport of http, below the login.
	transport *http.Transport
	nodes     atomic.Pointer[[]Announcement] // the latest list; nil until the store has answered
	listed    chan struct{}                  // closed when there is a first list
	last      atomic.Pointer[answers]        // what changes little is not read again

	recent   recentProcesses
	silent   *silentProcesses
	troubles troubles
}

// New returns a collector for the cluster of store. secrets are passwords of operators, none if
// there is none. dialTLS opens TLS connections to admin listeners; nil: they do not use TLS.
func New(store Watcher, secrets []string, dialTLS func(ctx context.Context, network, addr string) (net.Conn, error), log *slog.Logger) *Collector {
	transport := &http.Transport{MaxIdleConnsPerHost: 2, DialTLSContext: dialTLS}
	c := &Collector{
		store: store, secrets: secrets, log: log, scheme: "http", listed: make(chan struct{}), silent: newSilentProcesses(),
		transport: transport, http: http.Client{Transport: adminclient.LoggedIn(transport, secrets)},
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
var ErrNoList = errors.New("the store has not answered yet")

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
	Age     float64   `json:"age_seconds"` // of the roles' values
	Roles   struct {
		Store   *kv.Status      `json:"store"`
		Proxy   *proxy.Status   `json:"proxy"`
		Counter *counter.Status `json:"counter"`
		Monitor *monitor.Status `json:"monitor"`
		VIP     *vip.Statuses   `json:"vip"`
	} `json:"roles"`

	skew     float64           // milliseconds by which its clock is ahead of this process's
	packed   []byte            // the servers of its proxy as they came
	backends []cluster.Backend // the same
}

// State returns the state of the cluster. Announced processes that do not answer are in it, with the
// error, and so are processes that still answer after their announcement has gone. It fails only without a list of processes, for which it waits a moment: a store that has
// just started needs a leader first.
func (c *Collector) State(ctx context.Context) (cluster.State, error) {
	wait := time.NewTimer(askTimeout)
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
	each(len(nodes), func(i int) {
		statuses[i], errs[i] = c.silent.ask(ctx, nodes[i].Admin, c.ask)
		if st := statuses[i]; st != nil && st.Name != "" && st.Name != nodes[i].Name {
			statuses[i], errs[i] = nil, fmt.Errorf("%s responds at its address %s: check --advertise of %s", st.Name, nodes[i].Admin, nodes[i].Name)
		}
	})
	now := time.Now()
	for i := len(nodes) - 1; i >= 0; i-- {
		if !c.recent.record(now, nodes[i], i < len(announced), statuses[i]) {
			nodes, statuses, errs = slices.Delete(nodes, i, i+1), slices.Delete(statuses, i, i+1), slices.Delete(errs, i, i+1)
		}
	}
	last := make(answers, len(nodes))
	for i, a := range statuses {
		if a != nil {
			last[nodes[i].Admin] = a
		}
	}
	c.last.Store(&last)
	return merge(now, nodes, statuses, errs), nil
}

// each calls fn for 0 to n-1, up to atOnce at the same time, and waits for all.
func each(n int, fn func(i int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			fn(i)
		})
	}
	wg.Wait()
}

func (c *Collector) ask(ctx context.Context, admin string) (*ProcessStatus, error) {
	st := new(ProcessStatus)
	asked := time.Now()
	err := c.get(ctx, admin, "/status?brief=1", func(r io.Reader) error {
		if err := json.NewDecoder(io.LimitReader(r, limit)).Decode(st); err != nil {
			return fmt.Errorf("read status of %s: %w", admin, err)
		}
		if err := st.unpack(c.lastOf(admin)); err != nil {
			return fmt.Errorf("read status of %s: %w", admin, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !st.Now.IsZero() {
		// The other clock was read at some time during the request: a difference within
		// that time is not skew.
		took := time.Since(asked)
		ahead := st.Now.Sub(asked.Add(took / 2))
		if ahead.Abs() > took/2 {
			st.skew = float64(ahead) / float64(time.Millisecond)
		}
	}
	return st, nil
}

func (c *Collector) lastOf(admin string) *ProcessStatus {
	if last := c.last.Load(); last != nil {
		return (*last)[admin]
	}
	return nil
}

// unpack reads the servers of a brief status, unless they are those of last.
func (st *ProcessStatus) unpack(last *ProcessStatus) error {
	p := st.Roles.Proxy
	if p == nil || p.Packed == nil {
		return nil
	}
	st.packed = p.Packed
	if last != nil && last.Roles.Proxy != nil && bytes.Equal(last.packed, st.packed) && (len(last.Roles.Proxy.Services) > 1) == (len(p.Services) > 1) {
		st.backends, p.Packed = last.backends, nil
		return nil
	}
	if err := p.Unpack(); err != nil {
		return err
	}
	st.backends, p.Backends = backendsOf(p), nil
	return nil
}

// statusError is an answer other than 200.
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
		return err // it names the method and the address
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return &statusError{admin, resp.StatusCode, resp.Status}
	}
	err = read(resp.Body)
	_, _ = io.CopyN(io.Discard, resp.Body, 1<<10) // only a connection that was read to the end is used again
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

// Self is a Watcher for a process without a store: its list has only this process. Set a before
// Watch is called.
func Self(a *atomic.Pointer[Announcement]) Watcher { return self{a} }

type self struct{ announcement *atomic.Pointer[Announcement] }

func (s self) Watch(ctx context.Context, _ string, fn func(values map[string]string)) error {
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
