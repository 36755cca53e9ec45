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

// monitorRole is the monitor with its source of the cluster's state.
type monitorRole struct {
	*monitor.Monitor
	cluster *clusterstatus.Collector // nil if it monitors only this host
	keys    *clusterstatus.KeySizes  // nil without a store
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

// newMonitor returns the monitor. The admin listener serves its page.
func newMonitor(p *process) (role, error) {
	channels, err := p.alertChannels()
	if err != nil {
		return nil, err
	}
	cfg := monitor.Config{
		Name: p.o.Name, Version: p.build.Short(),
		HostProc: p.o.MonitorProc, HostSys: p.o.MonitorSys, HostRoot: p.o.MonitorRoot, Engine: p.o.MonitorDocker,
		Keep: p.o.MonitorHistory, Rules: p.o.AlertRules(), Channels: channels, Page: p.pageURL(), Heartbeat: p.o.MonitorHeartbeat, Actions: p.o.MonitorActions,
		Hosts: p.adminHosts(), DialTLS: AdminDialer(p.certs), Logger: p.log, Metrics: p.metrics,
	}
	if p.o.MonitorHistory > 0 {
		cfg.Dir = filepath.Join(p.o.Data, "monitor")
	}
	var c *clusterstatus.Collector
	switch {
	case p.store != nil:
		c = clusterstatus.New(p.store, p.o.AdminLogins(), AdminDialer(p.certs), p.log)
		cfg.Silences, cfg.Notes = alertSilences{p.store, p.log}, NoteStore{p.store, p.log}
	case len(p.o.Started()) > 1: // without a store the cluster is this process
		c = clusterstatus.New(clusterstatus.Self(&p.announced), p.o.AdminLogins(), AdminDialer(p.certs), p.log)
	}
	if c != nil {
		actions := pageActions{c, p.proxyClient()}
		cfg.Cluster, cfg.Past, cfg.Peer, cfg.Operator = c.State, c.History, c.Peer, actions
		cfg.Inspect.Requests, cfg.Inspect.Log, cfg.Inspect.Troubles = actions.troubled, c.LogLines, c.Troubles
	}
	var keys *clusterstatus.KeySizes
	if p.store != nil {
		keys = clusterstatus.NewKeySizes(p.store)
		cfg.Inspect.Keys = keys.Get
		cfg.Inspect.Slow = func(ctx context.Context) ([]api.SlowCommand, error) { return slowCommands(ctx, p.store, p.o.Prefix) }
	}
	if p.admin != nil {
		cfg.Inspect.Trusts = p.admin.Trusts
	}
	m, err := monitor.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("%w\nhint: --data=DIR names another directory, --monitor-history=0s keeps history in memory only", err)
	}
	return monitorRole{m, c, keys}, nil
}

// alertChannels returns the channels that alerts are sent to.
func (p *process) alertChannels() ([]notify.Channel, error) {
	var all []notify.Channel
	if p.o.MonitorWebhook != "" {
		all = append(all, notify.Webhook(p.o.MonitorWebhook))
	}
	if p.o.MonitorSlack != "" {
		all = append(all, notify.Slack(p.o.MonitorSlack))
	}
	if len(p.o.MonitorMailTo) > 0 {
		password, err := readPassword(p.o.MonitorSMTPFile)
		if err != nil {
			return nil, err
		}
		all = append(all, notify.Mail(notify.MailConfig{
			Server: p.o.MonitorSMTP, From: p.mailSender(), To: p.o.MonitorMailTo, User: p.o.MonitorSMTPUser, Password: password,
		})...)
	}
	for _, line := range p.o.MonitorPost {
		all = append(all, notify.Post(config.SplitPost(line)))
	}
	if len(all) > 0 || p.o.MonitorHeartbeat != "" {
		trustPublicRoots()
	}
	return all, nil
}

// mailSender returns the sender of mail. Most servers refuse one without a full domain.
func (p *process) mailSender() string {
	switch user := p.o.MonitorSMTPUser; {
	case p.o.MonitorMailFrom != "":
		return p.o.MonitorMailFrom
	case strings.Contains(user, "@"):
		return user
	case strings.Contains(p.o.Name, "."):
		return "pingd@" + p.o.Name
	}
	if host, err := os.Hostname(); err == nil && strings.Contains(host, ".") {
		return "pingd@" + host
	}
	p.log.Warn("many mail servers refuse a sender without a domain; --monitor-mail-from sets one", "component", "monitor", "sender", "pingd@"+p.o.Name)
	return "pingd@" + p.o.Name
}

// pageURL returns the address of the monitor's page, for links in messages.
func (p *process) pageURL() string {
	if p.o.MonitorURL != "" {
		return p.o.MonitorURL
	}
	if p.certs != nil {
		return "https://" + p.addr("admin-addr") + "/"
	}
	return "http://" + p.addr("admin-addr") + "/"
}
