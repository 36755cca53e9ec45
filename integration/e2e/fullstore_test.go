//go:build e2e && linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// site is three nodes that each run a store, a proxy, a monitor and an application that never uses
// the store. The applications register under a custom prefix.
type site struct {
	t     *testing.T
	nodes []*singleProcess
	disks []*procs.Disk
}

const sitePrefix = "/sites/shop/"

func startSite(t *testing.T) *site {
	s := &site{t: t}
	lab := procs.ForTest(t)
	root, err := lab.Dir(".")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		s.disks = append(s.disks, procs.NewDisk(t, filepath.Join(root, fmt.Sprint("h", i+1)), 640 /* MiB */))
	}
	t.Cleanup(func() { // before the disks are unmounted
		if err := lab.Close(); err != nil {
			t.Error(err)
		}
	})
	for i := range 3 {
		// "pingd run" supervises the application after "--", here another pingd with a fixed
		// response.
		args := []string{"run", "--copies=1", "--store-maxmemory=4mb", "--prefix=" + sitePrefix, fmt.Sprint("--app-ports=", testkit.Ports(t, 4))}
		if i > 0 {
			args = append(args, "--join="+s.nodes[0].Redis)
		}
		args = append(args, "--", pingdPath(t), "--role=proxy", "--admin-addr=off", "--proxy-addr=127.0.0.1:", "--route=/ answer=200:hello")
		node := startSingle(t, lab, fmt.Sprint("h", i+1), "store,proxy,monitor", args...)
		awaitBody(t, "http://"+node.Proxy+"/", "hello")
		s.nodes = append(s.nodes, node)
	}
	s.awaitStatus(s.nodes, "/metrics", "pingd_raft_voters 3")
	return s
}

func (s *site) ask(ctx context.Context, args ...string) (respclient.Reply, error) {
	return respclient.Ask(ctx, s.nodes[1].Redis, args...)
}

func (s *site) awaitAccepted(args ...string) {
	s.t.Helper()
	testkit.Await(s.t, func(ctx context.Context) error {
		_, err := s.ask(ctx, args...)
		return err
	})
}

// awaitRefused repeats a command until it gets an error with the given code.
func (s *site) awaitRefused(code string, args ...string) {
	s.t.Helper()
	testkit.Await(s.t, func(ctx context.Context) error {
		if _, err := s.ask(ctx, args...); err == nil || !strings.Contains(err.Error(), code) {
			return fmt.Errorf("%.40q is not refused with %s: %v", args, code, err)
		}
		return nil
	})
}

// awaitStatus waits until a page of the admin listener of one of the nodes contains the text.
func (s *site) awaitStatus(nodes []*singleProcess, path, text string) {
	s.t.Helper()
	testkit.Await(s.t, func(ctx context.Context) error {
		for _, node := range nodes {
			if body, _ := getter("http://" + node.Admin + path)(ctx); strings.Contains(body, text) {
				return nil
			}
		}
		return fmt.Errorf("no node shows %q at %s", text, path)
	})
}

// expiries returns the expiry time of each backend registration and each node announcement. Both
// are keys with a time to live, which their owners renew regularly.
func (s *site) expiries(ctx context.Context) (map[string]int64, error) {
	expiries := map[string]int64{}
	for _, prefix := range []string{sitePrefix, "/pingd/nodes/"} {
		keys, err := s.ask(ctx, "KEYS", prefix+"*")
		if err != nil {
			return nil, err
		}
		for _, key := range keys.Items {
			expiry, err := s.ask(ctx, "PEXPIRETIME", key.Text)
			if err != nil {
				return nil, err
			}
			expiries[key.Text] = expiry.Int
		}
	}
	if len(expiries) != 2*len(s.nodes) {
		return nil, fmt.Errorf("registrations and announcements: %v", expiries)
	}
	return expiries, nil
}

// awaitRenewals waits until every registration and every announcement has been renewed.
func (s *site) awaitRenewals() {
	s.t.Helper()
	var first map[string]int64
	testkit.Await(s.t, func(ctx context.Context) error {
		expiries, err := s.expiries(ctx)
		if first == nil {
			first = expiries
		}
		for key, expiry := range expiries {
			if expiry <= first[key] {
				return fmt.Errorf("%s is not renewed", key)
			}
		}
		return err
	})
}

// startVisits sends requests to all proxies until the returned function is called. Every request must succeed.
func (s *site) startVisits() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	for _, node := range s.nodes {
		clients.Go(func() {
			for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
				if _, err := getter("http://" + node.Proxy + "/")(ctx); err != nil && ctx.Err() == nil {
					s.t.Errorf("a visit to %s failed: %v", node.Name(), err)
					return
				}
			}
		})
	}
	return func() { cancel(); clients.Wait() }
}

// The proxies keep serving an application that does not use the store, even when the store's
// memory, its disks and finally its log are full. Backend registrations must not expire meanwhile.
func TestSiteIsServedThroughoutAFullStore(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	stopVisits := s.startVisits()
	defer stopVisits()

	t.Log("memory is full")
	s.awaitAccepted("SETRANGE", "big", "5000000", "x")
	s.awaitRefused("OOM", "SET", "k", "v")
	s.awaitRenewals()
	s.awaitStatus(s.nodes, "/metrics", "pingd_raft_refuses_writes 1")
	s.awaitStatus(s.nodes, "/api/v1/verdict", "memory is full")

	t.Log("all disks have 0 bytes free as well")
	for i, disk := range s.disks {
		if err := disk.FillCompletely(); err != nil {
			t.Fatal(err)
		}
		// the leadership moves to a node with free space, which needs the votes of nodes with full
		// disks
		if i+1 < len(s.nodes) {
			s.awaitStatus(s.nodes[i+1:], "/metrics", `pingd_raft_state{state="leader"} 1`)
		}
	}
	s.awaitRefused("MISCONF", "SET", "k", "v")
	mustRun(t, "reload", "--admin-addr="+s.nodes[2].Admin) // a new instance has to register
	s.awaitAccepted("DEL", "big")
	s.awaitRenewals()

	t.Log("the log is full")
	// pingd's own keys, below /pingd/, are still accepted until the log has no space left.
	filler := strings.Repeat("x", 900<<10)
	s.awaitAccepted("SET", "/pingd/filler", filler)
	for ctx := testkit.Context(t); ; {
		if _, err := s.ask(ctx, "SET", "/pingd/filler", filler); err != nil {
			break
		}
	}
	s.awaitRefused("MISCONF", "SET", "/pingd/filler", filler)
	s.awaitRefused("MISCONF", "SET", "/pingd/filler", "x")
	testkit.Await(t, func(ctx context.Context) error {
		expiries, err := s.expiries(ctx)
		for _, expiry := range expiries {
			if time.Since(time.UnixMilli(expiry)) < 4*time.Second { // other keys are gone after 3 s
				return errors.New("a registration is not overdue yet")
			}
		}
		return err
	})

	t.Log("the disks have space again")
	for _, disk := range s.disks {
		if err := disk.Empty(); err != nil {
			t.Fatal(err)
		}
	}
	s.awaitAccepted("SET", "k", "v")
	for _, node := range s.nodes {
		if !node.Running() {
			t.Errorf("%s has exited", node.Name())
		}
	}
	testkit.Await(t, func(ctx context.Context) error {
		_, err := s.expiries(ctx)
		return err
	})
}
