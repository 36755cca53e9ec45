//go:build e2e

package drills

import (
	"context"
	"errors"
	"fmt"
)

// fault is one way in which a machine fails.
type fault struct {
	name           string
	inject, repair action
	// noticed, if set, returns nil once the cluster has reacted. The fault is held at least until then.
	noticed func(target *node, now roles) error
	// losesMachine says that clients which are connected to the machine itself cannot be served.
	losesMachine bool
	// delaysPackets says that requests may be late for as long as the fault lasts. The time until
	// service is normal then counts from the repair.
	delaysPackets bool
	// extraPositions are drilled in addition to positions.
	extraPositions []position
}

// action changes the state of a machine.
type action func(ctx context.Context, n *node) error

var faults = []fault{
	{
		name: "power-loss", noticed: hasNoRole, losesMachine: true, extraPositions: []position{leaderAndHolder},
		inject: func(_ context.Context, n *node) error { return n.PowerOff() },
		repair: func(ctx context.Context, n *node) error { return n.boot(ctx) },
	},
	{
		name: "cable-cut", noticed: hasNoRole, losesMachine: true,
		inject: func(_ context.Context, n *node) error { return n.Unplug() },
		repair: func(_ context.Context, n *node) error { return n.Plug() },
	},
	{name: "cannot-send", noticed: hasNoRole, losesMachine: true, inject: dropFrames(100, 0), repair: dropFrames(0, 0)},
	{name: "cannot-receive", noticed: hasNoRole, losesMachine: true, inject: dropFrames(0, 100), repair: dropFrames(0, 0)},
	{
		// Nothing is acknowledged, and the processes later continue where they stopped.
		name: "frozen-machine", noticed: hasNoRole, losesMachine: true,
		inject: func(_ context.Context, n *node) error { return errors.Join(n.DropFrames(100, 100), n.StopProcesses()) },
		repair: func(_ context.Context, n *node) error { return errors.Join(n.DropFrames(0, 0), n.ContinueProcesses()) },
	},
	{
		// The kernel still accepts connections and acknowledges data, as on a machine that swaps.
		name: "frozen-processes", noticed: hasNoRole, losesMachine: true,
		inject: func(_ context.Context, n *node) error { return n.StopProcesses() },
		repair: func(_ context.Context, n *node) error { return n.ContinueProcesses() },
	},
	{name: "packet-loss", delaysPackets: true, inject: dropFrames(5, 5), repair: dropFrames(0, 0)},
	{
		// The machine is back before the others have noticed its loss, and resets their
		// connections.
		name: "reboot", losesMachine: true,
		inject: func(ctx context.Context, n *node) error { return errors.Join(n.PowerOff(), n.boot(ctx)) },
		repair: func(context.Context, *node) error { return nil },
	},
	{
		name: "full-disk", noticed: doesNotLead,
		inject: func(_ context.Context, n *node) error { return n.Disk.FillCompletely() },
		repair: func(_ context.Context, n *node) error { return n.Disk.Empty() },
	},
	{
		name: "planned-stop", noticed: hasNoRole, losesMachine: true,
		inject: func(ctx context.Context, n *node) error { return n.shutDown(ctx) },
		repair: func(ctx context.Context, n *node) error { return n.boot(ctx) },
	},
}

// dropFrames returns an action that makes the switch drop percentages of a machine's frames.
func dropFrames(sentPercent, receivedPercent int) action {
	return func(_ context.Context, n *node) error { return n.DropFrames(sentPercent, receivedPercent) }
}

func doesNotLead(target *node, now roles) error {
	if now.leader == target {
		return fmt.Errorf("%s is still the leader", target.Name)
	}
	return nil
}

func hasNoRole(target *node, now roles) error {
	if now.holder == target {
		return fmt.Errorf("%s still holds the virtual address", target.Name)
	}
	return doesNotLead(target, now)
}

// position says which roles the failing machine has: whether it leads the stores, and whether it
// holds the virtual address.
type position struct {
	name         string
	leads, holds bool
}

var (
	positions       = []position{{name: "leader", leads: true}, {name: "holder", holds: true}, {name: "neither"}}
	leaderAndHolder = position{name: "both", leads: true, holds: true}
)

// find returns the machine in this position, or nil if there is none.
func (p position) find(s *site, now roles) *node {
	for _, n := range s.nodes {
		if (n == now.leader) == p.leads && (n == now.holder) == p.holds {
			return n
		}
	}
	return nil
}

// arrange transfers the leadership until a machine is in this position, and returns that machine.
func (p position) arrange(ctx context.Context, s *site) (target *node, err error) {
	err = await(ctx, func(ctx context.Context) error {
		now, err := s.readRoles(ctx, s.nodes[0])
		if err != nil {
			return err
		}
		together := p.leads && p.holds
		// If the two roles are already on one machine or on two, as the position needs, nothing has
		// to move.
		if (now.leader == now.holder) == together {
			target = p.find(s, now)
			return nil
		}
		successor := now.holder
		if !together {
			successor = s.others(now.holder)[0]
		}
		_, err = s.runPingd(ctx, "transfer "+successor.Name+" --join="+now.leader.Name)
		return errors.Join(fmt.Errorf("%s leads and %s holds the address", now.leader.Name, now.holder.Name), err)
	})
	return target, err
}
