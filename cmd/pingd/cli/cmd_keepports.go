package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/cmd/pingd/node/hotrestart"
)

// keepPortsCmd is "pingd keep-ports". Version 0.2 cannot hand its sockets to systemd, so the
// upgrade runs this command to do that for it, and no connection is refused during the restart.
type keepPortsCmd struct {
	PID string `arg:"" name:"PID"`
}

// Problems implements config.Checker.
func (c *keepPortsCmd) Problems(config.Options) []config.Problem {
	if pid, err := strconv.ParseInt(c.PID, 10, 32); err == nil && pid > 0 {
		return nil
	}
	return []config.Problem{{
		Where: "pingd keep-ports " + c.PID, Rule: "needs the ID of a running process", Hint: "systemctl show pingd --value -p MainPID",
	}}
}

// Run puts the proxy sockets of the process into systemd's file descriptor store.
func (c *keepPortsCmd) Run(_ context.Context, e *env) error {
	pid, _ := strconv.Atoi(c.PID) // checked by Problems
	var addrs []string
	for _, l := range e.Listeners() {
		if node.KeptDuringRestart(l) {
			addrs = append(addrs, l.Addr)
		}
	}
	stored, err := hotrestart.StoreSocketsOf(pid, addrs)
	if err == nil && stored == 0 && len(addrs) > 0 {
		err = fmt.Errorf("process %d does not listen on %s\nhint: pass the service's configuration file with --config", pid, strings.Join(addrs, ", "))
	}
	return err
}
