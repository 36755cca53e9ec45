package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/cmd/pingd/node/proxyadmin"
)

// runCmd only provides the help for "pingd run", which starts the daemon just like pingd without a
// subcommand.
type runCmd struct {
	Program []string `arg:"" optional:"" name:"PROGRAM"`
}

// Run is never called.
func (c *runCmd) Run(context.Context, *env) error { return nil }

// reloadCmd is "pingd reload".
type reloadCmd struct{}

// Run asks the process on this machine to replace the instances of its program, the one that "pingd
// run" has started. It borrows the client for proxies, which can send any request to an admin
// listener.
func (c *reloadCmd) Run(ctx context.Context, e *env) error {
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return err
	}
	if e.AdminAddr == config.Off {
		return errors.New("--admin-addr=off: this command needs an admin listener\nhint: kill -HUP PID does the same")
	}
	p := &proxyadmin.Client{Secrets: e.AdminLogins(), Dial: e.dial, DialTLS: node.AdminDialer(certificates)}
	err = p.Do(ctx, proxyadmin.Addr{Name: "this machine's", Admin: node.LocalAddr(e.HostPort(e.AdminAddr))}, http.MethodPost, "/program/reload", nil, nil)
	if err != nil {
		return err
	}
	fmt.Fprintln(e.out, "all instances have been replaced")
	return nil
}
