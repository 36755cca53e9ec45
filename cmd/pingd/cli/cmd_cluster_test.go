package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/cmd/pingd/cli/top"
	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/kv/client"
)

// "pingd replace s3 s4" removes s3 only when s4 has joined, responds and has become a voter. Until
// then it prints what it waits for. Each step changes the fake cluster, and names the expected
// message.
func TestReplaceWaitsForTheNewNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		oldNode, newNode := client.Member{Name: "s3", Leader: true, Voter: true, Alive: true}, client.Member{Name: "s4"}
		c := &changingCluster{fakeCluster: fakeCluster{members: []client.Member{oldNode}}}
		var out bytes.Buffer
		done := make(chan error, 1)
		e := newEnv(config.Options{}, nil, &out, &out)
		go func() { done <- (&replaceCmd{Old: "s3", New: "s4"}).runWith(t.Context(), e, c) }()
		for _, step := range []struct {
			with func()
			want string
		}{
			{func() {}, "it has not joined yet"},
			{func() { c.members = []client.Member{oldNode, newNode} }, "it does not respond"},
			{func() { newNode.Alive = true; c.members = []client.Member{oldNode, newNode} }, "it is still receiving the data"},
			{func() { c.err = client.ErrUnavailable }, "no store node"},
		} {
			c.change(step.with)
			<-time.After(2 * replaceProgress)
			synctest.Wait()
			if !strings.Contains(out.String(), "waiting: ") || !strings.Contains(out.String(), step.want) || c.changes != "" {
				t.Fatalf("output %q, changes %q, want %q", &out, c.changes, step.want)
			}
			out.Reset()
		}
		c.change(func() {
			newNode.Voter = true
			c.err = nil
			c.members = []client.Member{oldNode, newNode}
		})
		if err := <-done; err != nil || c.changes != "remove s3" {
			t.Fatal(err, c.changes)
		}
		// A node that never joins makes the command time out, with a hint on how to add the node.
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := (&replaceCmd{Old: "s3", New: "s5"}).runWith(ctx, e, c)
		if !errors.Is(err, errNotReady) || (!strings.Contains(err.Error(), "hint") && !strings.Contains(err.Error(), "--join")) {
			t.Fatal(err)
		}
	})
}

// If the leader keeps refusing the new node, "pingd replace" fails with the reason instead of
// waiting for its timeout.
func TestReplaceNamesAnAddressConflict(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := &fakeCluster{status: `{"refused_nodes": {"s4": "s4 advertises the address of s1"}}`, members: []client.Member{{Name: "s3"}}}
		ctx, cancel := context.WithTimeout(t.Context(), replaceTimeout)
		defer cancel()
		err := (&replaceCmd{Old: "s3", New: "s4"}).runWith(ctx, newEnv(config.Options{}, nil, io.Discard, io.Discard), c)
		if err == nil || !strings.Contains(err.Error(), "s4 advertises the address of s1") || ctx.Err() != nil || c.changes != "" {
			t.Errorf("error %v, context %v, changes %q", err, ctx.Err(), c.changes)
		}
	})
}

// fakeCluster implements clusterAdmin and records the changes that commands make.
type fakeCluster struct {
	status  string
	err     error
	members []client.Member
	changes string
}

func (f *fakeCluster) Status(context.Context) (json.RawMessage, error) {
	return json.RawMessage(f.status), f.err
}

func (f *fakeCluster) Members(context.Context) ([]client.Member, error) { return f.members, f.err }

func (f *fakeCluster) Remove(_ context.Context, name string) error {
	f.changes += "remove " + name
	return f.err
}

func (f *fakeCluster) Transfer(_ context.Context, name string) error {
	f.changes += "transfer " + name
	return f.err
}

// exitingLeader is a cluster whose leader, s1, exits before it replies to a transfer. s1 is listed
// as dead from the fourth query on, and the node named next as the leader from the seventh.
type exitingLeader struct {
	fakeCluster
	next    string
	queries int
}

func (c *exitingLeader) Transfer(context.Context, string) error {
	return errors.New("connection lost")
}

func (c *exitingLeader) Members(context.Context) ([]client.Member, error) {
	c.queries++
	c.members[0].Alive = c.queries < 4 // the other nodes do not notice the exit at once
	for i := range c.members {
		if c.queries <= 6 {
			c.members[i].Leader = i == 0
		} else {
			c.members[i].Leader = c.members[i].Name == c.next
		}
	}
	return c.members, nil
}

// If the reply to a transfer is lost, "pingd transfer" looks at who became the leader. to is the
// requested leader (empty for any), next the actual one, and err the start of the expected error.
func TestTransferWhoseReplyIsLost(t *testing.T) {
	for _, tt := range []struct{ to, next, err string }{
		{"", "s2", ""},
		{"s2", "s2", ""},
		{"s2", "s3", "s3 is the leader: connection lost"},
		{"s9", "s2", "connection lost"},
		{"", "", "transfer leadership: the cluster has no leader"},
	} {
		testkit.Simulate(t, func(t *testing.T) {
			c := &exitingLeader{next: tt.next, fakeCluster: fakeCluster{members: []client.Member{
				{Name: "s1", Voter: true, Alive: true, Leader: true}, {Name: "s2", Voter: true, Alive: true}, {Name: "s3", Voter: true, Alive: true},
			}}}
			var out bytes.Buffer
			err := (&transferCmd{tt.to}).runWith(t.Context(), newEnv(config.Options{}, nil, &out, &out), c)
			ok := err == nil && out.String() == "leadership transferred\n"
			if tt.err != "" {
				ok = err != nil && strings.HasPrefix(err.Error(), tt.err)
			}
			if !ok {
				t.Errorf("to %q while %q becomes the leader: %v, output %q", tt.to, tt.next, err, &out)
			}
		})
	}
}

// unresponsiveCluster is a cluster in which no node responds.
type unresponsiveCluster struct{ fakeCluster }

var errNoResponse = fmt.Errorf("%w: connection refused", client.ErrUnavailable)

func (*unresponsiveCluster) Members(ctx context.Context) ([]client.Member, error) {
	<-ctx.Done()
	return nil, errNoResponse
}

func (*unresponsiveCluster) Remove(ctx context.Context, _ string) error {
	<-ctx.Done()
	return fmt.Errorf("%w: %w", client.ErrUnavailable, ctx.Err())
}

func (*unresponsiveCluster) Transfer(ctx context.Context, _ string) error {
	<-ctx.Done()
	return fmt.Errorf("%w: %w", client.ErrUnavailable, ctx.Err())
}

func TestCommandsFailQuicklyWithoutStores(t *testing.T) {
	for _, cmd := range []clusterCommand{&removeCmd{"s3"}, &transferCmd{}, &transferCmd{"s2"}} {
		testkit.Simulate(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), changeTimeout)
			defer cancel()
			start := time.Now()
			err := cmd.runWith(ctx, newEnv(config.Options{}, nil, io.Discard, io.Discard), &unresponsiveCluster{})
			if took := time.Since(start); !errors.Is(err, errNoResponse) || took > queryTimeout {
				t.Errorf("%T: %v after %s", cmd, err, took)
			}
		})
	}
}

// changingCluster can be changed while a command uses it.
type changingCluster struct {
	fakeCluster
	mu sync.Mutex
}

func (c *changingCluster) change(how func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	how()
}

func (c *changingCluster) Members(ctx context.Context) ([]client.Member, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fakeCluster.Members(ctx)
}

func (c *changingCluster) Status(ctx context.Context) (json.RawMessage, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fakeCluster.Status(ctx)
}

const threeNodeStatus = `{"leader":"s1","term":7,"members":[
{"name":"s1","redis":"h1:6379","voter":true,"leader":true,"alive":true},
{"name":"s2","redis":"h2:6379","voter":true,"alive":true,"lag_entries":12,"last_contact_seconds":0.0213},
{"name":"s3","alive":false,"last_contact_seconds":-1}]}`

// clusterCommand is a subcommand that works through a clusterAdmin.
type clusterCommand interface {
	runWith(ctx context.Context, e *env, cluster clusterAdmin) error
}

// Each case runs a subcommand against a fake cluster, and checks its output, its changes and its
// error.
func TestClusterCommands(t *testing.T) {
	members := []client.Member{{Name: "s1", Redis: "h1:6379", Raft: "h1:16379", Leader: true, Voter: true, Alive: true}, {Name: "s2"}}
	tests := []struct {
		name    string
		cluster fakeCluster
		cmd     clusterCommand
		want    []string // in the output
		did     string   // the changes that the command must make
		err     string
	}{
		{name: "status", cluster: fakeCluster{status: threeNodeStatus}, cmd: &statusCmd{}, want: []string{
			"leader s1, term 7, 2 of 3 members alive\n",
			"s1     leader     alive   h1:6379   0     -\n",
			"s2     follower   alive   h2:6379   12    21ms\n",
			"s3     learner    dead    -         0     never\n",
		}},
		{name: "status with a full disk", cluster: fakeCluster{status: `{"name":"s2","refuses_writes":"MISCONF the disk is full",` + threeNodeStatus[1:]}, cmd: &statusCmd{}, want: []string{
			"s2 refuses writes: MISCONF the disk is full\n",
		}},
		{name: "status of a busy machine", cluster: fakeCluster{status: `{"name":"s2","machine_busy":true,"election_timeout_seconds":0.41,` + threeNodeStatus[1:]}, cmd: &statusCmd{}, want: []string{
			"s2 runs on a busy machine: an unresponsive leader is replaced after 0.4s\n",
		}},
		{
			name: "status as JSON", cluster: fakeCluster{status: threeNodeStatus}, cmd: &statusCmd{jsonFlag{JSON: true}},
			want: []string{`"leader": "s1"`, `"lag_entries": 12`, `"node": {`},
		},
		{
			name: "status without a leader", cluster: fakeCluster{status: `{"term":3,"members":[]}`}, cmd: &statusCmd{},
			want: []string{"no leader, term 3, 0 of 0"}, err: "the cluster has no leader",
		},
		{
			name: "status with two voters", cluster: fakeCluster{status: `{"leader":"s1","members":[{"name":"s1","voter":true,"alive":true},{"name":"s2","voter":true,"alive":true}]}`},
			cmd: &statusCmd{}, want: []string{"warning: the cluster has two voting stores", "--join=127.0.0.1:6379", "pingd recover"},
		},
		{
			name: "status with one of two voters dead", cluster: fakeCluster{status: `{"members":[{"name":"s1","voter":true,"alive":true},{"name":"s2","voter":true}]}`},
			cmd: &statusCmd{}, err: "s2 does not respond\nhint: start it again, and nothing is lost. If its disk is lost for good, stop s1",
		},
		{
			name: "remove one of three voters", cluster: fakeCluster{members: []client.Member{{Name: "s1", Voter: true, Leader: true, Alive: true}, {Name: "s2", Voter: true, Alive: true}}},
			cmd: &removeCmd{"s3"}, did: "remove s3", want: []string{"s3 is no longer a member", "warning: the cluster has two voting stores"},
		},
		{name: "invalid status", cluster: fakeCluster{status: `[]`}, cmd: &statusCmd{}, err: "read the status of the store"},
		{name: "status without a store", cluster: fakeCluster{err: client.ErrUnavailable}, cmd: &statusCmd{}, err: "no store node"},
		{name: "members", cluster: fakeCluster{members: members}, cmd: &membersCmd{}, want: []string{
			"NAME   ROLE      STATE   REDIS     RAFT       SENTINEL   ADMIN\n", "s1     leader    alive   h1:6379   h1:16379   -          -\n", "s2     learner   dead",
		}},
		{
			name: "members with etcd's API", cluster: fakeCluster{members: []client.Member{{Name: "s1", Redis: "h1:6379", Etcd: "http://h1:2379"}, {Name: "s2", Redis: "h2:6379"}}},
			cmd: &membersCmd{}, want: []string{"REDIS     ETCD             RAFT", "h1:6379   http://h1:2379", "h2:6379   -"},
		},
		{name: "members as JSON", cluster: fakeCluster{members: members}, cmd: &membersCmd{jsonFlag{JSON: true}}, want: []string{`"name": "s2"`}},
		{name: "members without a store", cluster: fakeCluster{err: client.ErrUnavailable}, cmd: &membersCmd{}, err: "no store node"},
		{name: "remove", cmd: &removeCmd{"s3"}, want: []string{"s3 is no longer a member"}, did: "remove s3"},
		{name: "remove refused", cluster: fakeCluster{err: errors.New("no such member")}, cmd: &removeCmd{"x"}, did: "remove x", err: "no such member"},
		{
			name: "replace", cluster: fakeCluster{members: []client.Member{{Name: "s3"}, {Name: "s4", Voter: true, Alive: true}}},
			cmd: &replaceCmd{"s3", "s4"}, want: []string{"s4 has replaced s3"}, did: "remove s3",
		},
		{
			name: "replace an unknown node", cluster: fakeCluster{members: []client.Member{{Name: "s4", Voter: true, Alive: true}}},
			cmd: &replaceCmd{"s3", "s4"}, err: "no such member",
		},
		{name: "transfer", cmd: &transferCmd{}, want: []string{"leadership transferred"}, did: "transfer "},
		{name: "transfer refused", cluster: fakeCluster{err: errors.New("s9 is unknown")}, cmd: &transferCmd{"s9"}, did: "transfer s9", err: "s9 is unknown"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out bytes.Buffer
			err := tt.cmd.runWith(t.Context(), newEnv(config.Options{}, nil, &out, &out), &tt.cluster)
			if (err == nil) != (tt.err == "") || (err != nil && !strings.Contains(err.Error(), tt.err)) {
				t.Errorf("error %v, want %q", err, tt.err)
			}
			for _, want := range tt.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("want %q in\n%s", want, &out)
				}
			}
			if tt.cluster.changes != tt.did {
				t.Errorf("changes %q, want %q", tt.cluster.changes, tt.did)
			}
		})
	}
}

// "pingd status" begins with the verdict of the monitor page, from whichever monitor responds.
func TestStatusBeginsWithTheVerdict(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		noMonitor := simhttp.NewServer(t, http.NotFoundHandler())
		monitor := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/api/v1/verdict" {
				_, _ = io.WriteString(w, `{"word": "DEGRADED", "headline": "h2 is down, visits go on", "why": "start\u001b it"}`)
				return
			}
			_, _ = io.WriteString(w, `{"problems": [{"severity": "warn", "title": "h2 does not answer", "do": "systemctl start pingd"}]}`)
		}))
		var out bytes.Buffer
		e := simulatedEnv(t, config.Options{}, &out)
		member := func(s *httptest.Server) client.Member {
			return client.Member{Alive: true, Admin: s.Listener.Addr().String()}
		}
		e.showVerdict(t.Context(), &fakeCluster{members: []client.Member{member(noMonitor), member(monitor), {Name: "s3"}}})
		if got := out.String(); !strings.HasPrefix(got, "! h2 is down, visits go on\n  start. it\n  ! h2 does not answer") || !strings.Contains(got, "do: systemctl start pingd\n") {
			t.Errorf("%q", got)
		}
		// pingd top finds the same monitor, even while the cluster has no leader.
		m := &top.Client{HTTP: *simhttp.Client(t)}
		if !chooseMemberMonitor(t.Context(), m, "http://", &fakeCluster{members: []client.Member{member(noMonitor), member(monitor)}}) || m.Base != monitor.URL {
			t.Errorf("pingd top asks %s, want %s", m.Base, monitor.URL)
		}
		out.Reset()
		e.showVerdict(t.Context(), &fakeCluster{members: []client.Member{member(noMonitor)}})
		e.showVerdict(t.Context(), &fakeCluster{err: client.ErrUnavailable})
		if out.Len() > 0 {
			t.Errorf("without a monitor: %q", &out)
		}
	})
}

// The verdict of a monitor that has not noticed the loss of a member yet is left out. Each call of
// showVerdict waits up to verdictTimeout for the monitor, which notices the loss during the second
// call.
func TestStatusOmitsAnOutdatedVerdict(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		noticed := time.Now().Add(verdictTimeout * 3 / 2)
		monitor := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"headline": "the verdict", "stores": [{"alive": true, "voter": true}, {"alive": %t, "voter": true}]}`, time.Now().Before(noticed))
		}))
		members := &fakeCluster{members: []client.Member{{Voter: true, Alive: true, Admin: monitor.Listener.Addr().String()}, {Voter: true}}}
		var out bytes.Buffer
		e := simulatedEnv(t, config.Options{}, &out)
		e.showVerdict(t.Context(), members)
		if out.Len() > 0 {
			t.Errorf("before the monitor has noticed: %q", &out)
		}
		e.showVerdict(t.Context(), members)
		if !strings.Contains(out.String(), "the verdict") {
			t.Errorf("after the monitor has noticed: %q", &out)
		}
	})
}
