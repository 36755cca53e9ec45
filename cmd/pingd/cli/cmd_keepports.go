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

// Run puts the proxy's sockets of a process of version 0.2 or earlier into systemd's file descriptor store.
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
		err = fmt.Errorf("process %d does not listen on %s\nhint: --config names the settings of the service", pid, strings.Join(addrs, ", "))
	}
	return err
}
