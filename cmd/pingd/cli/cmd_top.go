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

// adminTransport returns a transport for the admin listener at --admin-addr, and that listener's
// base URL. It ignores HTTP_PROXY, because the listener is usually on this machine.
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

// topCmd is "pingd top".
type topCmd struct {
	Name string `arg:"" optional:"" name:"NAME"`
	Once bool   `name:"once" help:"Print the state once, as text. This is the default if the output is not a terminal."`
}

// Run shows the state that a monitor reports, in the terminal or once as text.
func (c *topCmd) Run(ctx context.Context, e *env) error {
	monitor, err := c.monitorClient(ctx, e)
	if err != nil {
		return err
	}
	defer monitor.HTTP.CloseIdleConnections()
	if c.Once || !isTerminal(e.raw) {
		return top.Once(ctx, monitor, e.raw) // replaces control characters itself
	}
	screen, err := tcell.NewScreen()
	if err != nil {
		return fmt.Errorf("open the terminal: %w\nhint: pingd top --once prints the same as text", err)
	}
	return top.Follow(ctx, monitor, screen)
}

// monitorClient returns a client for the monitor at --admin-addr or, if only --join is on the
// command line, for a monitor of that cluster.
func (c *topCmd) monitorClient(ctx context.Context, e *env) (*top.Client, error) {
	m := &top.Client{Node: c.Name}
	// Variables and files do not count, because subcommands share them with the daemon.
	onCommandLine := func(flag string) bool {
		at, given := e.Given[flag]
		return given && at.Kind == config.FromFlag
	}
	if !onCommandLine("join") || onCommandLine("admin-addr") {
		transport, base, err := e.adminTransport()
		m.Base, m.HTTP.Transport = base, adminclient.WithSecrets(transport, e.AdminLogins())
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
	m.HTTP.Transport = adminclient.WithSecrets(transport, e.AdminLogins())
	return m, e.withStore(defaultTryTimeout, func(store *client.Client) error {
		if err := pingStore(ctx, store); err != nil {
			return err
		}
		if chooseMemberMonitor(ctx, m, scheme, store) {
			return nil
		}
		monitors, err := announcedNodes(ctx, store, config.Monitor)
		if err != nil {
			return err
		}
		var bases []string
		for _, a := range monitors { // a monitor that has just died is still announced
			if a.Admin != "" {
				bases = append(bases, scheme+a.Admin)
			}
		}
		return chooseMonitor(ctx, m, bases)
	})
}

// chooseMemberMonitor points m at the monitor of a store node, and reports whether one responds.
// Unlike the list of all processes, the list of members can be read without a leader.
func chooseMemberMonitor(ctx context.Context, m *top.Client, scheme string, cluster clusterAdmin) bool {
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
