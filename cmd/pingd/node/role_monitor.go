package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"

	"pingd/cmd/pingd/config"
	"pingd/monitor"
	"pingd/monitor/api"
	"pingd/monitor/clusterstatus"
	"pingd/monitor/notify"
)

// monitorRole is the monitor together with the collectors that supply the cluster's state.
type monitorRole struct {
	*monitor.Monitor
	cluster *clusterstatus.Collector // collects the status of all processes; nil if only this host is monitored
	keys    *clusterstatus.KeySizes  // finds the sizes of the store's keys; nil without a store
}

// Run serves until ctx ends.
func (m monitorRole) Run(ctx context.Context) error {
	if m.cluster == nil {
		return m.Monitor.Run(ctx)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.Monitor.Run(ctx) })
	g.Go(func() error { return m.cluster.Follow(ctx) })
	if m.keys != nil {
		g.Go(func() error { return m.keys.Run(ctx) })
	}
	return g.Wait()
}

// newMonitor builds the monitor role. The admin listener serves its page.
func newMonitor(p *process) (role, error) {
	channels, err := p.alertChannels()
	if err != nil {
		return nil, err
	}
	cfg := monitor.Config{
		Name: p.opts.Name, Version: p.build.Short(),
		HostProc: p.opts.MonitorProc, HostSys: p.opts.MonitorSys, HostRoot: p.opts.MonitorRoot, Engine: p.opts.MonitorDocker,
		Keep: p.opts.MonitorHistory, Rules: p.opts.AlertRules(), Channels: channels, Page: p.pageURL(), Heartbeat: p.opts.MonitorHeartbeat, Actions: p.opts.MonitorActions,
		Hosts: p.adminHosts(), DialTLS: AdminDialer(p.certs), Logger: p.log, Metrics: p.metrics,
	}
	if p.opts.MonitorHistory > 0 {
		cfg.Dir = filepath.Join(p.opts.Data, "monitor")
	}
	var collector *clusterstatus.Collector
	switch {
	case p.store != nil:
		collector = clusterstatus.New(p.store, p.opts.AdminLogins(), AdminDialer(p.certs), p.log)
		cfg.Silences = alertSilences{p.store, p.log}
		cfg.Notes = NoteStore{p.store, p.log}
	case len(p.opts.StartedRoles()) > 1: // without a store, the cluster is just this process
		collector = clusterstatus.New(clusterstatus.Self(&p.announced), p.opts.AdminLogins(), AdminDialer(p.certs), p.log)
	}
	if collector != nil {
		actions := pageActions{collector, p.proxyClient()}
		cfg.Cluster = collector.State
		cfg.Past = collector.History
		cfg.Peer = collector.Peer
		cfg.Operator = actions
		cfg.Inspect.Requests = actions.failedRequests
		cfg.Inspect.Log = collector.LogLines
		cfg.Inspect.Troubles = collector.Troubles
	}
	var keys *clusterstatus.KeySizes
	if p.store != nil {
		keys = clusterstatus.NewKeySizes(p.store)
		cfg.Inspect.Keys = keys.Get
		cfg.Inspect.Slow = func(ctx context.Context) ([]api.SlowCommand, error) { return slowCommands(ctx, p.store, p.opts.Prefix) }
	}
	if p.admin != nil {
		cfg.Inspect.Trusts = p.admin.Trusts
	}
	m, err := monitor.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("%w\nhint: choose another directory with --data=DIR, or keep history only in memory with --monitor-history=0s", err)
	}
	return monitorRole{Monitor: m, cluster: collector, keys: keys}, nil
}

// alertChannels returns the channels that alerts are sent to.
func (p *process) alertChannels() ([]notify.Channel, error) {
	var all []notify.Channel
	if p.opts.MonitorWebhook != "" {
		all = append(all, notify.Webhook(p.opts.MonitorWebhook))
	}
	if p.opts.MonitorSlack != "" {
		all = append(all, notify.Slack(p.opts.MonitorSlack))
	}
	if len(p.opts.MonitorMailTo) > 0 {
		password, err := readPassword(p.opts.MonitorSMTPFile)
		if err != nil {
			return nil, err
		}
		all = append(all, notify.Mail(notify.MailConfig{
			Server: p.opts.MonitorSMTP, From: p.mailSender(), To: p.opts.MonitorMailTo, User: p.opts.MonitorSMTPUser, Password: password,
		})...)
	}
	for _, line := range p.opts.MonitorPost {
		all = append(all, notify.Post(config.SplitPost(line)))
	}
	if len(all) > 0 || p.opts.MonitorHeartbeat != "" {
		trustPublicRoots() // these servers are outside the cluster, and a container may have no CA bundle
	}
	return all, nil
}

// mailSender returns the sender address for alert emails. It prefers a fully qualified domain,
// because most mail servers refuse other senders.
func (p *process) mailSender() string {
	switch user := p.opts.MonitorSMTPUser; {
	case p.opts.MonitorMailFrom != "":
		return p.opts.MonitorMailFrom
	case strings.Contains(user, "@"):
		return user
	case strings.Contains(p.opts.Name, "."):
		return "pingd@" + p.opts.Name
	}
	if host, err := os.Hostname(); err == nil && strings.Contains(host, ".") {
		return "pingd@" + host
	}
	p.log.Warn("many mail servers refuse a sender without a domain; --monitor-mail-from sets one", "component", "monitor", "sender", "pingd@"+p.opts.Name)
	return "pingd@" + p.opts.Name
}

// pageURL returns the URL of the monitor page, for links in alerts.
func (p *process) pageURL() string {
	if p.opts.MonitorURL != "" {
		return p.opts.MonitorURL
	}
	if p.certs != nil {
		return "https://" + p.listenerAddr("admin-addr") + "/"
	}
	return "http://" + p.listenerAddr("admin-addr") + "/"
}
