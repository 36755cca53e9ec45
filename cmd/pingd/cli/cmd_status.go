package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"pingd/cmd/pingd/cli/top"
	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/cmd/pingd/node/proxyadmin"
	"pingd/kv/client"
	"pingd/kv/replica"
	"pingd/kv/replica/consistency"
	"pingd/monitor/adminclient"
	"pingd/monitor/cluster"
)

// errNoLeader makes "pingd status" exit with status 1, which scripts rely on.
var errNoLeader = errors.New("the cluster has no leader: writes and reads wait for a majority of the members")

// noLeaderError returns errNoLeader with a hint. If too many voters are dead, the hint says how to
// recover.
func noLeaderError(members []client.Member) error {
	var dead, alive []string
	for _, m := range members {
		switch {
		case m.Voter && m.Alive:
			alive = append(alive, m.Name)
		case m.Voter:
			dead = append(dead, m.Name)
		}
	}
	if len(alive) == 0 || len(alive) > len(dead) {
		return fmt.Errorf("%w\nhint: pingd members shows which ones are dead", errNoLeader)
	}
	verb := "does"
	if len(dead) > 1 {
		verb = "do"
	}
	return fmt.Errorf("%w, and %s %s not respond\nhint: start it again, and nothing is lost. If its disk is lost for good, stop %s and see what it could continue with alone: pingd recover --data=DIR",
		errNoLeader, strings.Join(dead, ", "), verb, alive[0])
}

// warnIfTwoVoters warns about a cluster of two voters, which tolerates no more failures than one
// voter and is down more often.
func (e *env) warnIfTwoVoters(members []client.Member) {
	voters := slices.DeleteFunc(slices.Clone(members), func(m client.Member) bool { return !m.Voter })
	if len(voters) != 2 || len(members) != 2 {
		return // with two voters, a third member is about to become a voter
	}
	fmt.Fprintf(e.msg, "warning: the cluster has two voting stores, so it stops serving if either fails\n"+
		"hint: add a third store: pingd --role=store --name=NAME --join=%s; if one is lost for good, stop the other and run pingd recover\n", e.storeAddrs()[0])
}

// memberStatus is a store node as seen by the node that was queried.
type memberStatus struct {
	client.Member
	Lag         uint64  `json:"lag_entries"`          // entries not applied yet
	LastContact float64 `json:"last_contact_seconds"` // seconds since its last response; -1 means never
}

// clusterStatus is the part of the reply to PINGD STATUS that the table shows. It is also the
// output of "pingd status --json".
type clusterStatus struct {
	Leader  string         `json:"leader"`
	Term    uint64         `json:"term"`
	Members []memberStatus `json:"members"`

	Stuck *replica.StuckEntry `json:"stuck,omitempty"` // an entry that the queried node cannot apply

	Refused map[string]string `json:"refused_nodes,omitempty"` // why nodes cannot join, by name

	Etcd *cluster.Etcd `json:"etcd,omitempty"` // from the admin listeners of the members

	Node json.RawMessage `json:"node"` // the complete status of the queried node
}

// statusCmd is "pingd status".
type statusCmd struct{ jsonFlag }

// Run prints the monitor's verdict (its one-line summary of the cluster's health), the store nodes,
// the proxies and the virtual addresses.
func (c *statusCmd) Run(ctx context.Context, e *env) error {
	return e.withStore(defaultTryTimeout, func(store *client.Client) error {
		queryCtx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if c.JSON {
			return c.runWith(queryCtx, e, store)
		}
		// The verdict comes first in the output, but is requested only if a store responds.
		var table bytes.Buffer
		buffered := *e
		buffered.out = &table
		err := c.runWith(queryCtx, &buffered, store)
		if table.Len() > 0 {
			e.showVerdict(ctx, store)
		}
		_, writeErr := table.WriteTo(e.out)
		if err != nil || writeErr != nil {
			return errors.Join(err, writeErr)
		}
		err = e.showProxies(ctx, store)
		e.showVirtualAddresses(ctx, store)
		return err
	})
}

// verdictTimeout is how long to wait for a monitor. After that, the verdict is omitted.
const verdictTimeout = time.Second

// showVerdict prints the summary from the top of the monitor page. It asks the monitors on all
// store nodes and uses the first response. If none responds, it prints nothing.
func (e *env) showVerdict(ctx context.Context, cluster clusterAdmin) {
	ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	members, err := cluster.Members(ctx)
	if err != nil {
		return
	}
	admin, scheme, closeConns, err := e.newAdminClient()
	if err != nil {
		return
	}
	defer closeConns()
	summaries := make(chan []top.Line, len(members))
	for _, m := range members {
		go func() {
			var lines []top.Line
			if m.Admin != "" && m.Alive {
				c := &top.Client{Base: scheme + m.Admin, HTTP: *admin}
				if awaitLossesNoticed(ctx, c, members) {
					lines, _ = c.Summary(ctx, time.Now()) // a node without a monitor responds with 404
				}
			}
			summaries <- lines
		}()
	}
	printed := false
	for range members {
		lines := <-summaries
		if lines == nil || printed {
			continue
		}
		printed = true
		cancel()
		for _, l := range lines {
			fmt.Fprintln(e.out, l)
		}
		fmt.Fprintln(e.out)
	}
}

// newAdminClient returns a client for the admin listeners of the cluster, the beginning of their
// URLs, and a function that closes the client's connections.
func (e *env) newAdminClient() (admin *http.Client, scheme string, closeConns func(), err error) {
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return nil, "", nil, err
	}
	transport, scheme := &http.Transport{DialContext: e.dial, DialTLSContext: node.AdminDialer(certificates)}, "http://"
	if certificates != nil {
		scheme = "https://"
	}
	return &http.Client{Transport: adminclient.WithSecrets(transport, e.AdminLogins())}, scheme, transport.CloseIdleConnections, nil
}

// awaitLossesNoticed waits until the monitor counts no more responding voters than members shows as
// alive, and reports whether that happened. A monitor polls once a second, so right after a failure
// its verdict would contradict the table of members.
func awaitLossesNoticed(ctx context.Context, monitor *top.Client, members []client.Member) bool {
	voters := slices.DeleteFunc(slices.Clone(members), func(m client.Member) bool { return !m.Voter })
	alive := slices.DeleteFunc(slices.Clone(voters), func(m client.Member) bool { return !m.Alive })
	if len(alive) == len(voters) {
		return true
	}
	for {
		state, err := monitor.Cluster(ctx)
		if err != nil || state.RespondingVoters() <= len(alive) {
			return err == nil
		}
		select {
		case <-time.After(verdictTimeout / 5):
		case <-ctx.Done():
			return false
		}
	}
}

// showProxies prints, for each proxy, how many backends are up and which are not.
func (e *env) showProxies(ctx context.Context, store *client.Client) error {
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return err
	}
	p := &proxyadmin.Client{Secrets: e.AdminLogins(), Dial: e.dial, DialTLS: node.AdminDialer(certificates)}
	p.Proxies, err = announcedNodes(ctx, store, config.Proxy)
	if err != nil {
		return nil // no proxies, or no list yet; the stores have been shown
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, failed, _ := p.Backends(ctx)
	fmt.Fprintln(e.out)
	for _, addr := range p.Proxies {
		if err := failed[addr.Name]; err != nil {
			fmt.Fprintf(e.out, "proxy %s does not respond: %v\n", addr.Name, err)
			continue
		}
		fmt.Fprintln(e.out, summarizeBackends(addr.Name, rows))
	}
	return nil
}

// summarizeBackends describes the backends of one proxy in a line.
func summarizeBackends(name string, rows []proxyadmin.BackendRow) string {
	const maxListed = 5
	total := 0
	var notUp []string
	for _, r := range rows {
		b, has := r.Seen[name]
		if !has {
			continue
		}
		total++
		if b.State != "UP" {
			notUp = append(notUp, fmt.Sprintf("%s %s (%s)", r.Name, b.State, orDash(cluster.DescribeCheck(b.Check))))
		}
	}
	line := fmt.Sprintf("proxy %s: %d of %d backends up", name, total-len(notUp), total)
	if len(notUp) > maxListed {
		notUp = append(notUp[:maxListed], fmt.Sprintf("%d more: pingd servers", len(notUp)-maxListed))
	}
	if len(notUp) > 0 {
		line += "; " + strings.Join(notUp, ", ")
	}
	return line
}

// runWith prints the status of the store, and returns an error if the store cannot serve. It is
// separate from Run so that tests can pass a fake cluster.
func (c *statusCmd) runWith(ctx context.Context, e *env, cluster clusterAdmin) error {
	raw, err := cluster.Status(ctx)
	if err != nil {
		return err
	}
	var st clusterStatus
	if err := json.Unmarshal(raw, &st); err != nil {
		return fmt.Errorf("read the status of the store: %w", err)
	}
	st.Node = raw
	if st.servesEtcd() {
		st.Etcd = e.fetchEtcdTotal(ctx, st.Members)
	}
	if c.JSON {
		err = e.writeJSON(st)
	} else {
		err = st.writeTable(e.out)
	}
	members := make([]client.Member, len(st.Members))
	for i, m := range st.Members {
		members[i] = m.Member
	}
	switch {
	case err != nil:
		return err
	case st.Stuck != nil:
		return fmt.Errorf("the queried node is %w\nhint: its log shows the commands of the entry, and how to get past it", st.Stuck)
	case st.Leader == "":
		return noLeaderError(members)
	}
	e.warnIfTwoVoters(members)
	return nil
}

// servesEtcd reports whether any member serves etcd's API.
func (st clusterStatus) servesEtcd() bool {
	return slices.ContainsFunc(st.Members, func(m memberStatus) bool { return m.Etcd != "" })
}

func (st clusterStatus) writeTable(w io.Writer) error {
	alive := 0
	for _, m := range st.Members {
		if m.Alive {
			alive++
		}
	}
	leader := "leader " + st.Leader
	if st.Leader == "" {
		leader = "no leader"
	}
	fmt.Fprintf(w, "%s, term %d, %d of %d members alive\n", leader, st.Term, alive, len(st.Members))
	var node struct {
		Name    string
		Busy    bool    `json:"machine_busy"`
		Timeout float64 `json:"election_timeout_seconds"`
		Refuses string  `json:"refuses_writes"`

		Consistency consistency.Status
	}
	if json.Unmarshal(st.Node, &node) == nil && node.Busy {
		fmt.Fprintf(w, "%s runs on a busy machine: an unresponsive leader is replaced after %.1fs\n", node.Name, node.Timeout)
	}
	if st.Stuck != nil {
		fmt.Fprintf(w, "%s is %v\n", node.Name, st.Stuck)
	}
	if node.Refuses != "" {
		fmt.Fprintf(w, "%s refuses writes: %s\n", node.Name, node.Refuses)
	}
	for _, name := range slices.Sorted(maps.Keys(st.Refused)) {
		fmt.Fprintln(w, st.Refused[name])
	}
	printConsistency(w, node.Name, node.Consistency, time.Now())
	if st.Etcd != nil {
		fmt.Fprintln(w, "etcd:", st.Etcd.Summary())
	}
	fmt.Fprintln(w)
	etcdCell := optionalColumn(st.servesEtcd())
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "NAME\tROLE\tSTATE\tREDIS\t"+etcdCell("ETCD")+"LAG\tLAST CONTACT")
	for _, m := range st.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s%d\t%s\n", m.Name, memberRole(m.Member), memberState(m.Member), orDash(m.Redis), etcdCell(orDash(m.Etcd)), m.Lag, m.lastContactText())
	}
	return t.Flush()
}

// optionalColumn returns a function that formats a cell of a column, or omits the cell unless shown is set.
func optionalColumn(shown bool) func(text string) string {
	return func(text string) string {
		if !shown {
			return ""
		}
		return text + "\t"
	}
}

// lastContactText returns the time since the member's last response.
func (m memberStatus) lastContactText() string {
	switch {
	case m.Leader:
		return "-"
	case m.LastContact < 0:
		return "never"
	default:
		return time.Duration(m.LastContact * float64(time.Second)).Round(time.Millisecond).String()
	}
}

// membersCmd is "pingd members".
type membersCmd struct{ jsonFlag }

// Run lists the store nodes.
func (c *membersCmd) Run(ctx context.Context, e *env) error {
	return e.withClusterAdmin(ctx, queryTimeout, c.runWith)
}

func (c *membersCmd) runWith(ctx context.Context, e *env, cluster clusterAdmin) error {
	members, err := cluster.Members(ctx)
	if err != nil {
		return err
	}
	if c.JSON {
		return e.writeJSON(members)
	}
	t := tabwriter.NewWriter(e.out, 0, 0, 3, ' ', 0)
	etcdCell := optionalColumn(slices.ContainsFunc(members, func(m client.Member) bool { return m.Etcd != "" }))
	fmt.Fprintln(t, "NAME\tROLE\tSTATE\tREDIS\t"+etcdCell("ETCD")+"RAFT\tSENTINEL\tADMIN")
	for _, m := range members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s%s\t%s\t%s\n", m.Name, memberRole(m), memberState(m), m.Redis, etcdCell(orDash(m.Etcd)), m.Raft, orDash(m.Sentinel), orDash(m.Admin))
	}
	return t.Flush()
}

func memberRole(m client.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "follower"
	default:
		return "learner"
	}
}

func memberState(m client.Member) string {
	if m.Alive {
		return "alive"
	}
	return "dead"
}
