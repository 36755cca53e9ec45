package procs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"pingd/integration/testkit"
)

// Unplug pulls the machine's cable. Its interface loses the carrier.
func (m *Machine) Unplug() error { return ip("-n", m.lan.switchNS, "link", "set", m.port, "down") }

// Plug ends Unplug.
func (m *Machine) Plug() error { return ip("-n", m.lan.switchNS, "link", "set", m.port, "up") }

// DropFrames makes the switch drop a percentage of the frames that the machine sends, and of the
// frames that it should receive, including ARP. The machine's interface stays up. DropFrames(0, 0)
// ends the loss.
func (m *Machine) DropFrames(sentPercent, receivedPercent int) error {
	// Adding and deleting the table first removes earlier rules, whether or not there are any. Each
	// rule draws a number from 1 to 100 for each frame.
	rules := fmt.Sprintf(`
		add table bridge %[1]s
		delete table bridge %[1]s
		table bridge %[1]s {
			chain forward {
				type filter hook forward priority 0
				iifname %[1]s numgen random mod 100 offset 1 <= %[2]d drop
				oifname %[1]s numgen random mod 100 offset 1 <= %[3]d drop
			}
		}`, m.port, sentPercent, receivedPercent)
	return runProgram("ip", "netns", "exec", m.lan.switchNS, "nft", rules)
}

// StopProcesses stops every process of the machine with SIGSTOP. Its kernel still accepts
// connections and acknowledges data.
func (m *Machine) StopProcesses() error {
	// A process may start another one between the listing and the signal.
	stopped := map[int]bool{}
	for {
		pids, err := m.signalProcesses(syscall.SIGSTOP)
		before := len(stopped)
		for _, pid := range pids {
			stopped[pid] = true
		}
		if err != nil || len(stopped) == before {
			return err
		}
	}
}

// ContinueProcesses ends StopProcesses.
func (m *Machine) ContinueProcesses() error {
	_, err := m.signalProcesses(syscall.SIGCONT)
	return err
}

// PowerOff cuts the power. The machine falls silent before its processes die, so no peer receives a
// FIN or a reset. Its Disk loses everything that was not synced.
func (m *Machine) PowerOff() error {
	if err := errors.Join(m.Unplug(), m.StopProcesses()); err != nil {
		return err
	}
	if m.Disk != nil {
		if err := m.Disk.Fail(); err != nil {
			return err
		}
	}
	return errors.Join(m.killProcesses(), ip("-n", m.lan.switchNS, "link", "del", m.port), ip("netns", "del", m.netNS))
}

// PowerOn boots the machine after PowerOff, with a new network stack. It starts no process.
func (m *Machine) PowerOn() error {
	if m.Disk != nil {
		// The threads of a killed process may still hold files.
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		if err := testkit.Poll(ctx, func(context.Context) error { return m.Disk.Remount() }); err != nil {
			return err
		}
	}
	return m.connect()
}

// killProcesses kills every process of the machine and waits for their end.
func (m *Machine) killProcesses() error {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	return testkit.Poll(ctx, func(context.Context) error {
		pids, err := m.signalProcesses(syscall.SIGKILL)
		if err == nil && len(pids) > 0 {
			return fmt.Errorf("the processes %v of %s are still running", pids, m.Name)
		}
		return err
	})
}

// signalProcesses sends a signal to the processes that Run and Start have started on the machine
// and to their descendants, and returns their IDs. It recognizes them by the machine's UTS
// namespace, because descendants may leave their process group. It spares m.keeper, the process
// that keeps the machine's namespaces alive.
func (m *Machine) signalProcesses(signal syscall.Signal) (pids []int, err error) {
	keeper := m.keeper.PID()
	namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/uts", keeper))
	if err != nil || !m.keeper.Running() {
		return nil, errors.Join(fmt.Errorf("list the processes of %s: %w", m.Name, ErrNotRunning), err)
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list the processes of %s: %w", m.Name, err)
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == keeper {
			continue
		}
		// Both calls fail if the process has just ended.
		if link, _ := os.Readlink("/proc/" + entry.Name() + "/ns/uts"); link == namespace && syscall.Kill(pid, signal) == nil {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}
