package procs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"pingd/integration/testkit/respclient"
)

// ClusterConfig describes the processes to start. Each process has a single role, so that it can be
// killed, paused and measured on its own.
type ClusterConfig struct {
	Binary   string // path of pingd; required
	Stores   int    // voters of one cluster, formed by --expect
	Counters int    // requires at least one store
	Proxies  int
	Monitor  bool
	Etcd     bool // the stores serve etcd's API
	// StoreArgs, CounterArgs, ProxyArgs and MonitorArgs are added to the flags
	// of each process of the role.
	StoreArgs, CounterArgs, ProxyArgs, MonitorArgs []string
	// TLS is the client configuration for connecting to stores and admin listeners, if the
	// arguments above give the processes certificates. nil means no TLS.
	TLS *tls.Config
	// Secret is the password of the cluster (PINGD_SECRET); empty = none.
	Secret string
	// Hosts has the host of each store. If it is empty, all stores run on loopback.
	Hosts []Host
	// Prefix precedes the names (store1, counter1, ...), for several clusters in one
	// Lab.
	Prefix string
}

// CalmElections is a flag for stores in tests that an unplanned election would break. With the
// default timeout, a leader that waits 150 ms for a CPU is replaced.
const CalmElections = "--election-timeout=3s"

// Host is a network host that runs processes.
type Host struct {
	IP    string
	Under []string // a command prefix that runs a program on this host
}

// Node is one pingd process and its addresses. An address is empty if the process does not have the
// role that uses it.
type Node struct {
	*Process
	Redis, Raft, Sentinel, Admin string
	HTTP                         string // of a counter or proxy
	Etcd                         string // of a store, with ClusterConfig.Etcd

	host Host
}

// Cluster is a running stack.
type Cluster struct {
	Stores, Counters, Proxies []*Node
	Monitor                   *Node // nil unless asked for

	lab    *Lab
	config ClusterConfig
}

// StartCluster starts all processes at once, as a user would with one command per machine. It
// returns when the stores have a leader and every process is ready. After an error, the processes
// that were started run until the Lab is closed.
func StartCluster(ctx context.Context, lab *Lab, config ClusterConfig) (*Cluster, error) {
	c := &Cluster{lab: lab, config: config}
	for i := range config.Stores {
		host := Host{}
		if len(config.Hosts) > 0 {
			host = config.Hosts[i]
		}
		n, err := c.planNodeOn(host, fmt.Sprintf("%sstore%d", config.Prefix, i+1), "store")
		if err != nil {
			return nil, err
		}
		c.Stores = append(c.Stores, n)
	}
	for _, n := range c.Stores {
		if err := c.launch(ctx, n, "store", c.storeArgs(n, fmt.Sprintf("--expect=%d", config.Stores))); err != nil {
			return nil, err
		}
	}
	for range config.Counters {
		if _, err := c.AddCounter(ctx); err != nil {
			return nil, err
		}
	}
	for range config.Proxies {
		if _, err := c.AddProxy(ctx); err != nil {
			return nil, err
		}
	}
	if config.Monitor {
		n, err := c.startNode(ctx, config.Prefix+"monitor", "monitor", config.MonitorArgs)
		if err != nil {
			return nil, err
		}
		c.Monitor = n
	}
	return c, c.WaitReady(ctx)
}

// planNode chooses the addresses of a node.
func (c *Cluster) planNode(name, role string) (*Node, error) { return c.planNodeOn(Host{}, name, role) }

func (c *Cluster) planNodeOn(host Host, name, role string) (*Node, error) {
	n := &Node{host: host}
	addrs := []*string{&n.Admin}
	switch role {
	case "store":
		addrs = append(addrs, &n.Redis, &n.Raft, &n.Sentinel)
		if c.config.Etcd {
			addrs = append(addrs, &n.Etcd)
		}
	case "counter", "proxy":
		addrs = append(addrs, &n.HTTP)
	}
	for _, addr := range addrs {
		a, err := c.lab.Addr()
		if err != nil {
			return nil, fmt.Errorf("plan %s: %w", name, err)
		}
		if _, port, err := net.SplitHostPort(a); err == nil && host.IP != "" {
			a = net.JoinHostPort(host.IP, port)
		}
		*addr = a
	}
	p, err := newProcess(c.lab, Spec{Name: name, Path: c.config.Binary})
	if err != nil {
		return nil, err
	}
	n.Process = p
	return n, nil
}

// launch starts a planned node.
func (c *Cluster) launch(ctx context.Context, n *Node, role string, args []string) error {
	spec := n.spec
	spec.Args = []string{
		"--role=" + role, "--name=" + spec.Name, "--data=" + spec.Dir, "--admin-addr=" + n.Admin,
	}
	if len(c.Stores) > 0 {
		spec.Args = append(spec.Args, "--join="+strings.Join(c.RedisAddrs(), ","))
	}
	spec.Args = append(spec.Args, args...)
	if c.config.Secret != "" {
		spec.Env = append(spec.Env, "PINGD_SECRET="+c.config.Secret)
	}
	if n.host.IP != "" {
		spec.Args = append(spec.Args, "--bind="+n.host.IP)
	}
	if under := n.host.Under; len(under) > 0 {
		spec.Args = slices.Concat(under[1:], []string{spec.Path}, spec.Args)
		spec.Path = under[0]
	}
	p, err := c.lab.Start(ctx, spec)
	if err != nil {
		return err
	}
	n.Process = p
	return nil
}

func (c *Cluster) startNode(ctx context.Context, name, role string, args []string) (*Node, error) {
	n, err := c.planNode(name, role)
	if err != nil {
		return nil, err
	}
	switch role {
	case "counter":
		args = append([]string{"--counter-addr=" + n.HTTP}, args...)
	case "proxy":
		args = append([]string{"--proxy-addr=" + n.HTTP}, args...)
	}
	return n, c.launch(ctx, n, role, args)
}

func (c *Cluster) storeArgs(n *Node, more ...string) []string {
	addrs := []string{"--redis-addr=" + n.Redis, "--raft-addr=" + n.Raft, "--sentinel-addr=" + n.Sentinel}
	if n.Etcd != "" {
		addrs = append(addrs, "--etcd-addr="+n.Etcd)
	}
	return slices.Concat(addrs, more, c.config.StoreArgs)
}

// AddStore starts a store that joins the others, under a new name, and returns without
// waiting for it. It is not added to Stores.
func (c *Cluster) AddStore(ctx context.Context, name string) (*Node, error) {
	n, err := c.planNode(name, "store")
	if err != nil {
		return nil, err
	}
	return n, c.launch(ctx, n, "store", c.storeArgs(n))
}

// AddCounter starts one more counter and returns without waiting for it.
func (c *Cluster) AddCounter(ctx context.Context) (*Node, error) {
	n, err := c.startNode(ctx, fmt.Sprintf("%scounter%d", c.config.Prefix, len(c.Counters)+1), "counter", c.config.CounterArgs)
	if err != nil {
		return nil, err
	}
	c.Counters = append(c.Counters, n)
	return n, nil
}

// AddProxy starts one more proxy and returns without waiting for it.
func (c *Cluster) AddProxy(ctx context.Context) (*Node, error) {
	n, err := c.startNode(ctx, fmt.Sprintf("%sproxy%d", c.config.Prefix, len(c.Proxies)+1), "proxy", c.config.ProxyArgs)
	if err != nil {
		return nil, err
	}
	c.Proxies = append(c.Proxies, n)
	return n, nil
}

// RedisAddrs returns the Redis address of every store.
func (c *Cluster) RedisAddrs() []string {
	var addrs []string
	for _, n := range c.Stores {
		addrs = append(addrs, n.Redis)
	}
	return addrs
}

// Nodes returns every process, stores first.
func (c *Cluster) Nodes() []*Node {
	nodes := slices.Concat(c.Stores, c.Counters, c.Proxies)
	if c.Monitor != nil {
		nodes = append(nodes, c.Monitor)
	}
	return nodes
}

// WaitReady waits until the stores agree on a leader, /readyz of every process returns 200, and
// every proxy reaches a counter.
func (c *Cluster) WaitReady(ctx context.Context) error {
	if len(c.Stores) > 0 {
		if _, err := c.WaitLeader(ctx); err != nil {
			return err
		}
	}
	scheme := "http"
	if c.config.TLS != nil {
		scheme = "https"
	}
	for _, n := range c.Nodes() {
		if err := n.WaitReady(respclient.WithTLS(ctx, c.config.TLS), RespondsOK(scheme+"://"+n.Admin+"/readyz")); err != nil {
			return err
		}
	}
	if len(c.Counters) == 0 {
		return nil
	}
	for _, n := range c.Proxies {
		// HEAD reaches a counter through the proxy and counts no visit.
		if err := n.WaitReady(ctx, RespondsToHead("http://"+n.HTTP+"/")); err != nil {
			return err
		}
	}
	return nil
}

// errNotYet means that the expected state is not reached.
var errNotYet = errors.New("not ready")

// RespondsToHead returns a condition for testkit.Poll that holds when a HEAD request for url
// returns 200.
func RespondsToHead(url string) func(context.Context) error {
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodHead, url, nil)
		if err != nil {
			return fmt.Errorf("ask %s: %w", url, err)
		}
		req.Close = true
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		res.Body.Close()
		if res.StatusCode != http.StatusOK {
			return fmt.Errorf("%w: HEAD %s answers %s", errNotYet, url, res.Status)
		}
		return nil
	}
}
