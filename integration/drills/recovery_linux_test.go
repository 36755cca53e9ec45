//go:build e2e

package drills

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// recoveryConditions describe a healthy site. After the repair, a drill waits for each in turn.
var recoveryConditions = []struct {
	name  string
	check func(*site, context.Context) error
}{
	{"three voting members", (*site).checkMembers},
	{"all backends up", (*site).checkBackends},
	{"one holder and no stray address or rule", (*site).checkNetworks},
	{"equal data", (*site).checkData},
}

func (s *site) awaitRecovery(ctx context.Context) error {
	for _, condition := range recoveryConditions {
		if err := await(ctx, func(ctx context.Context) error { return condition.check(s, ctx) }); err != nil {
			return fmt.Errorf("waiting for %s: %w", condition.name, err)
		}
	}
	return nil
}

func (s *site) checkMembers(ctx context.Context) error {
	for _, n := range s.nodes {
		members, err := s.membersSeenBy(ctx, n)
		if err != nil {
			return err
		}
		hasLeader := slices.ContainsFunc(members, func(m member) bool { return m.Leader })
		hasAbsentee := slices.ContainsFunc(members, func(m member) bool { return !m.Voter || !m.Alive })
		if len(members) != len(s.nodes) || !hasLeader || hasAbsentee {
			return fmt.Errorf("%s reports %+v", n.Name, members)
		}
	}
	return nil
}

// getAdmin decodes the JSON at a path of a node's admin listener.
func (s *site) getAdmin(ctx context.Context, n *node, path string, result any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+n.IP+":19999"+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+s.secret)
	transport := &http.Transport{DialContext: s.dial, TLSClientConfig: s.tlsConfig("pingd"), DisableKeepAlives: true}
	response, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("get %s of %s: %w", path, n.Name, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("get %s of %s: %s", path, n.Name, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}

func (s *site) checkBackends(ctx context.Context) error {
	const services = 2 // the counter and the application
	type backend struct{ Service, Name, State string }
	for _, n := range s.nodes {
		var backends []backend
		if err := s.getAdmin(ctx, n, "/proxy/servers", &backends); err != nil {
			return err
		}
		// A backend whose registration had expired is listed a second time while it has open connections.
		backends = slices.DeleteFunc(backends, func(b backend) bool { return b.State == "LEAVING" })
		if len(backends) != services*len(s.nodes) || slices.ContainsFunc(backends, func(b backend) bool { return b.State != "UP" }) {
			return fmt.Errorf("the proxy on %s has %+v", n.Name, backends)
		}
	}
	return nil
}

// checkNetworks checks that only one machine has the virtual address, and that clients reach that
// machine.
func (s *site) checkNetworks(ctx context.Context) error {
	current, err := s.readRoles(ctx, s.nodes[0])
	if err != nil {
		return err
	}
	for _, n := range s.nodes {
		added, err := n.networkAdditions(ctx)
		if err != nil {
			return err
		}
		// A running pingd may keep the nftables tables that silence the address.
		added = slices.DeleteFunc(added, func(line string) bool {
			return strings.HasPrefix(line, "table ") && strings.Contains(line, virtualIP)
		})
		hasAddress := slices.ContainsFunc(added, func(line string) bool { return strings.Contains(line, "inet "+virtualIP+"/") })
		isHolder := n == current.holder
		if (isHolder && !hasAddress) || (!isHolder && len(added) > 0) {
			return fmt.Errorf("clients reach the virtual address at %s, and %s has %q", current.holder.Name, n.Name, added)
		}
	}
	return nil
}

// networkAdditions lists the addresses, routes and nftables tables that the machine did not boot with.
// It returns an error if the machine's own address or route is missing.
func (n *node) networkAdditions(ctx context.Context) ([]string, error) {
	state, err := n.Run(ctx, "ip -4 -oneline address show dev eth0; ip -4 route; nft list tables")
	if err != nil {
		return nil, err
	}
	lines := slices.Collect(strings.Lines(state))
	for _, own := range []string{"inet " + n.IP + "/24", "10.0.0.0/24 dev eth0 proto kernel scope link src " + n.IP + " "} {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, own) })
		if i < 0 {
			return nil, fmt.Errorf("%s has lost %q:\n%s", n.Name, own, state)
		}
		lines = slices.Delete(lines, i, i+1)
	}
	return lines, nil
}

// checkData compares the stores. A store that differs rebuilds itself, which checkNoRebuild detects.
func (s *site) checkData(ctx context.Context) error {
	_, err := s.runPingd(ctx, "check --cluster --join=h1,h2,h3")
	return err
}
