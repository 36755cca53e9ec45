package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"pingd/monitor/adminclient"

	"github.com/gdamore/tcell/v2"
	"golang.org/x/term"

	"pingd/cmd/pingd/cli/top"
	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/kv/client"
)

// adminTransport returns a transport to the admin listener of --admin-addr, and the URL of
// that. It ignores HTTP_PROXY: the listener is on this machine.
func (e *env) adminTransport() (t *http.Transport, base string, err error) {
	if e.AdminAddr == config.Off {
		return nil, "", errors.New("--admin-addr=off: this command needs an admin listener\nhint: --admin-addr=:19999")
	}
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return nil, "", err
	}
	t = &http.Transport{DialContext: e.dial}
	scheme := "http"
	if certificates != nil {
		scheme = "https"
		t.DialTLSContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return certificates.DialSelf(ctx, addr) }
	}
	return t, scheme + "://" + node.LocalAddr(e.HostPort(e.AdminAddr)), nil
}

type topCmd struct {
	Name string `arg:"" optional:"" name:"NAME"`
	Once bool   `name:"once" help:"Print the state once, as text. This is the default if the output is not a terminal."`
}

// Run shows the state that a monitor reports, in the terminal or once as text.
func (c *topCmd) Run(ctx context.Context, e *env) error {
	m, err := c.monitor(ctx, e)
	if err != nil {
		return err
	}
	defer m.HTTP.CloseIdleConnections()
	if c.Once || !isTerminal(e.raw) {
		return top.Once(ctx, m, e.raw) // replaces control characters itself
	}
	screen, err := tcell.NewScreen()
	if err != nil {
		return fmt.Errorf("open the terminal: %w\nhint: pingd top --once prints the same as text", err)
	}
	return top.Follow(ctx, m, screen)
}

// monitor returns a client of the monitor at --admin-addr, or of one in the cluster at --join.
func (c *topCmd) monitor(ctx context.Context, e *env) (*top.Client, error) {
	m := &top.Client{Node: c.Name}
	typed := func(flag string) bool { // not in a variable or file, which nodes and commands share
		at, given := e.Given[flag]
		return given && at.Kind == config.FromFlag
	}
	if !typed("join") || typed("admin-addr") {
		transport, base, err := e.adminTransport()
		m.Base, m.HTTP.Transport = base, adminclient.LoggedIn(transport, e.AdminLogins())
		return m, err
	}
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return nil, err
	}
	transport, scheme := &http.Transport{DialContext: e.dial, DialTLSContext: node.AdminDialer(certificates)}, "http://"
	if certificates != nil {
		scheme = "https://"
	}
	m.HTTP.Transport = adminclient.LoggedIn(transport, e.AdminLogins())
	return m, e.withStore(0, func(store *client.Client) error {
		if err := storeAnswers(ctx, store); err != nil || ofMember(ctx, m, scheme, store) {
			return err
		}
		monitors, err := announced(ctx, store, config.Monitor)
		if err != nil {
			return err
		}
		var bases []string
		for _, a := range monitors { // one that has just died is still announced
			if a.Admin != "" {
				bases = append(bases, scheme+a.Admin)
			}
		}
		return chooseMonitor(ctx, m, bases)
	})
}

// ofMember lets m ask the monitor of a store node, and reports whether one answers. The list of members can be
// read without a leader, unlike that of all processes.
func ofMember(ctx context.Context, m *top.Client, scheme string, cluster clusterAdmin) bool {
	members, err := cluster.Members(ctx)
	if err != nil {
		return false
	}
	var bases []string
	for _, member := range members {
		if member.Admin != "" && member.Alive {
			bases = append(bases, scheme+member.Admin)
		}
	}
	return len(bases) > 0 && chooseMonitor(ctx, m, bases) == nil
}

// chooseMonitor sets m.Base to the first of bases that responds. If none does, it returns the last error.
func chooseMonitor(ctx context.Context, m *top.Client, bases []string) (err error) {
	template := *m
	m.Base, err = firstToRespond(ctx, bases, func(ctx context.Context, base string) error {
		candidate := template
		candidate.Base = base
		_, err := candidate.Summary(ctx, time.Now())
		return err
	})
	return err
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
