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

// errNoLeader gives "pingd status" the exit status 1, for scripts.
var errNoLeader = errors.New("the cluster has no leader: writes and reads wait for a majority of the members")

// noLeader returns errNoLeader with the way out, if dead members are the cause.
func noLeader(members []client.Member) error {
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
	return fmt.Errorf("%w, and %s %s not answer\nhint: start it again: nothing is lost. If its disk is lost for good, stop %s and see what it can continue with alone: pingd recover --data=DIR",
		errNoLeader, strings.Join(dead, ", "), verb, alive[0])
}

// warnOfTwo warns if two members vote: that is no safer than one, and stops more often.
func (e *env) warnOfTwo(members []client.Member) {
	voters := slices.DeleteFunc(slices.Clone(members), func(m client.Member) bool { return !m.Voter })
	if len(voters) != 2 || len(members) != 2 {
		return // another one is on its way to vote
	}
	fmt.Fprintf(e.msg, "warning: two stores vote: without either of them nothing is served\n"+
		"hint: a third one keeps the rest up: pingd --role=store --name=NAME --join=%s; if one is lost for good: pingd recover, with the other one stopped\n", e.storeAddrs()[0])
}

// member is a store node as the answering node sees it.
type member struct {
	client.Member
	Lag         uint64  `json:"lag_entries"`          // entries not applied yet
	LastContact float64 `json:"last_contact_seconds"` // since its last answer; -1 = never
}

// clusterStatus is the part of a node's PINGD STATUS that the table shows, and the output
// of "pingd status --json".
type clusterStatus struct {
	Leader  string   `json:"leader"`
	Term    uint64   `json:"term"`
	Members []member `json:"members"`

	Stuck *replica.StuckEntry `json:"stuck,omitempty"` // of the answering node

	Refused map[string]string `json:"refused_nodes,omitempty"` // why nodes cannot join, by name

	Node json.RawMessage `json:"node"` // the whole status of the answering node
}

type statusCmd struct{ jsonFlag }

// Run shows the cluster.
func (c *statusCmd) Run(ctx context.Context, e *env) error {
	return e.withStore(0, func(store *client.Client) error {
		asked, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		if c.JSON {
			return c.ask(asked, e, store)
		}
		var table bytes.Buffer
		after := *e
		after.out = &table
		err := c.ask(asked, &after, store)
		if table.Len() > 0 { // a store answers
			e.showVerdict(ctx, store)
		}
		if _, failed := table.WriteTo(e.out); err != nil || failed != nil {
			return errors.Join(err, failed)
		}
		err = e.showProxies(ctx, store)
		e.showAddresses(ctx, store)
		return err
	})
}

// verdictTimeout is the time for the monitors to answer: their part is left out rather than waited for.
const verdictTimeout = time.Second

// showVerdict prints what the page of a monitor says first. It prints nothing if none answers.
func (e *env) showVerdict(ctx context.Context, cluster clusterAdmin) {
	ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	members, err := cluster.Members(ctx)
	if err != nil {
		return
	}
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return
	}
	transport, scheme := &http.Transport{DialContext: e.dial, DialTLSContext: node.AdminDialer(certificates)}, "http://"
	if certificates != nil {
		scheme = "https://"
	}
	defer transport.CloseIdleConnections()
	answers := make(chan []top.Line, len(members))
	for _, m := range members {
		go func() {
			var lines []top.Line
			if m.Admin != "" && m.Alive {
				c := &top.Client{Base: scheme + m.Admin, HTTP: http.Client{Transport: adminclient.LoggedIn(transport, e.AdminLogins())}}
				if awaitLossesNoticed(ctx, c, members) {
					lines, _ = c.Summary(ctx, time.Now()) // one without a monitor answers 404
				}
			}
			answers <- lines
		}()
	}
	said := false
	for range members {
		lines := <-answers
		if lines == nil || said {
			continue
		}
		said = true
		cancel()
		for _, l := range lines {
			fmt.Fprintln(e.out, l)
		}
		fmt.Fprintln(e.out)
	}
}

// awaitLossesNoticed waits until a monitor counts no more voters than are alive among the members, and
// reports whether it does. A monitor polls once a second; until then its verdict would promise a spare
// store that the table of members does not show.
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

// showProxies prints how many servers each proxy of the cluster has, and which are not up.
func (e *env) showProxies(ctx context.Context, store *client.Client) error {
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return err
	}
	p := &proxyadmin.Client{Secrets: e.AdminLogins(), Dial: e.dial, DialTLS: node.AdminDialer(certificates)}
	if p.Proxies, err = announced(ctx, store, config.Proxy); err != nil {
		return nil // there are none, or the list is not there yet: the stores were shown
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	rows, silent, _ := p.Servers(ctx)
	fmt.Fprintln(e.out)
	for _, to := range p.Proxies {
		if err := silent[to.Name]; err != nil {
			fmt.Fprintf(e.out, "proxy %s does not answer: %v\n", to.Name, err)
			continue
		}
		fmt.Fprintln(e.out, serversOf(to.Name, rows))
	}
	return nil
}

// serversOf describes the servers of a proxy in a line.
func serversOf(name string, rows []proxyadmin.ServerRow) string {
	const most = 5
	all := 0
	var others []string
	for _, r := range rows {
		b, has := r.Seen[name]
		if !has {
			continue
		}
		if all++; b.State != "UP" {
			others = append(others, fmt.Sprintf("%s %s (%s)", r.Name, b.State, orDash(cluster.CheckText(b.Check))))
		}
	}
	line := fmt.Sprintf("proxy %s: %d of %d servers up", name, all-len(others), all)
	if len(others) > most {
		others = append(others[:most], fmt.Sprintf("%d more: pingd servers", len(others)-most))
	}
	if len(others) > 0 {
		line += "; " + strings.Join(others, ", ")
	}
	return line
}

func (c *statusCmd) ask(ctx context.Context, e *env, cluster clusterAdmin) error {
	raw, err := cluster.Status(ctx)
	if err != nil {
		return err
	}
	var st clusterStatus
	if err := json.Unmarshal(raw, &st); err != nil {
		return fmt.Errorf("read the status of the store: %w", err)
	}
	st.Node = raw
	if c.JSON {
		err = e.writeJSON(st)
	} else {
		err = st.table(e.out)
	}
	members := make([]client.Member, len(st.Members))
	for i, m := range st.Members {
		members[i] = m.Member
	}
	switch {
	case err != nil:
		return err
	case st.Stuck != nil:
		return fmt.Errorf("the node that answered is %w\nhint: its log shows the commands of the entry, and how to get past it", st.Stuck)
	case st.Leader == "":
		return noLeader(members)
	}
	e.warnOfTwo(members)
	return nil
}

func (st clusterStatus) table(w io.Writer) error {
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
		fmt.Fprintf(w, "%s runs on a busy machine: a silent leader is replaced after %.1fs\n", node.Name, node.Timeout)
	}
	if st.Stuck != nil {
		fmt.Fprintf(w, "%s is %v\n", node.Name, st.Stuck)
	}
	if node.Refuses != "" {
		fmt.Fprintf(w, "%s answers writes with an error: %s\n", node.Name, node.Refuses)
	}
	for _, name := range slices.Sorted(maps.Keys(st.Refused)) {
		fmt.Fprintln(w, st.Refused[name])
	}
	printConsistency(w, node.Name, node.Consistency, time.Now())
	fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "NAME\tROLE\tSTATE\tREDIS\tLAG\tLAST CONTACT")
	for _, m := range st.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s\n", m.Name, memberRole(m.Member), memberState(m.Member), orDash(m.Redis), m.Lag, m.contact())
	}
	return t.Flush()
}

// contact returns the time since the member's last answer.
func (m member) contact() string {
	switch {
	case m.Leader:
		return "-"
	case m.LastContact < 0:
		return "never"
	default:
		return time.Duration(m.LastContact * float64(time.Second)).Round(time.Millisecond).String()
	}
}

type membersCmd struct{ jsonFlag }

// Run lists the store nodes.
func (c *membersCmd) Run(ctx context.Context, e *env) error {
	return e.askCluster(ctx, askTimeout, c.ask)
}

func (c *membersCmd) ask(ctx context.Context, e *env, cluster clusterAdmin) error {
	members, err := cluster.Members(ctx)
	if err != nil {
		return err
	}
	if c.JSON {
		return e.writeJSON(members)
	}
	t := tabwriter.NewWriter(e.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "NAME\tROLE\tSTATE\tREDIS\tRAFT\tSENTINEL\tADMIN")
	for _, m := range members {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, memberRole(m), memberState(m), m.Redis, m.Raft, orDash(m.Sentinel), orDash(m.Admin))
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
