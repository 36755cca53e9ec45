//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
	"pingd/integration/testkit/manual"
	"pingd/integration/testkit/procs"
)

// The procedures in the manual work as written, on machines with systemd and the package, while
// clients write and send visits. Every command and setting comes from the manual's text.
func TestProcedures(t *testing.T) {
	t.Parallel()
	t.Run("upgrade and change the secret", func(t *testing.T) {
		t.Parallel()
		s := newManualSite(t, packageName+".deb")
		s.upgrade()
		s.changeSecret()
	})
	t.Run("replace a machine and restore", func(t *testing.T) {
		t.Parallel()
		s := newManualSite(t, packageName+".deb")
		s.replaceMachine()
		s.restoreIntoNewCluster()
	})
}

// manualSite is the three machines of docs/operations.md, with a spare machine and one for clients.
// manual.Block(t, document, heading, text) returns the code block under a heading that contains the
// text.
type manualSite struct {
	t             *testing.T
	hosts         []serviceHost // the members of the cluster
	spare, client *procs.Machine

	mu           sync.Mutex
	secret       string   // the secret that clients log in with
	written      int      // the number of writes that were sent
	acknowledged []string // the members that were added to the set "ledger"
}

const setupHeading = "Three machines, step by step"

// newManualSite installs a package on three machines and sets up the cluster.
func newManualSite(t *testing.T, deb string) *manualSite {
	testkit.Need(t, "apt", "apt")
	testkit.Need(t, "curl", "curl")
	lan := procs.NewLAN(t)
	machines := []*procs.Machine{lan.AddMachine("h1"), lan.AddMachine("h2"), lan.AddMachine("h3")}
	s := &manualSite{t: t, spare: lan.AddMachine("h4"), client: lan.AddMachine("client")}
	settings := manual.Block(t, "docs/operations.md", setupHeading, "advertise")
	for _, m := range machines {
		h := newServiceHost(t, m, deb)
		h.writeFile("/etc/pingd.conf", manual.Replace(t, settings, "advertise = h1", "advertise = "+m.Name))
		s.hosts = append(s.hosts, h)
	}
	s.hosts[0].run(manual.Block(t, "docs/operations.md", setupHeading, "urandom"))
	s.secret = s.copyFromFirst("/etc/pingd.secret", s.hosts[1:]...)
	s.startAll()
	return s
}

// copyFromFirst copies a file from h1 with its permissions, and returns its text.
func (s *manualSite) copyFromFirst(path string, to ...serviceHost) string {
	text, mode := s.hosts[0].run("cat "+path), s.hosts[0].run("stat -c %a "+path)
	for _, h := range to {
		h.writeFile(path, text+"\n")
		h.run("chmod " + mode + " " + path)
	}
	return text
}

// startAll starts the machines at the same time, because each waits for the others.
func (s *manualSite) startAll() {
	start := manual.Block(s.t, "docs/operations.md", setupHeading, "systemctl enable")
	var wg sync.WaitGroup
	for _, h := range s.hosts {
		wg.Go(func() {
			if _, err := h.try(testkit.Context(s.t), start); err != nil {
				s.t.Error(err)
			}
		})
	}
	wg.Wait()
	if s.t.Failed() {
		s.t.FailNow()
	}
	s.awaitStatus("3 of 3 members alive")
}

// awaitStatus waits until "pingd status" on h1 prints a text, and returns all of its output.
func (s *manualSite) awaitStatus(want string) (status string) {
	s.t.Helper()
	testkit.Await(s.t, func(ctx context.Context) (err error) {
		// Version 0.2 needs the variable.
		if status, err = s.hosts[0].try(ctx, "PINGD_SECRET_FILE=/etc/pingd.secret pingd status"); err == nil && !strings.Contains(status, want) {
			err = fmt.Errorf("no %q in the status:\n%s", want, status)
		}
		return err
	})
	return status
}

// connect returns a client of one store that never retries.
func (s *manualSite) connect(h serviceHost) *redis.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	return redis.NewClient(&redis.Options{
		Addr: h.lan.IP + ":6379", Password: s.secret, Dialer: s.client.Dial, MaxRetries: -1, DialerRetries: 1, ReadTimeout: testkit.Patience, DisableIdentity: true,
	})
}

// startClients starts clients that send writes and visits to each host. A write may fail while its
// store restarts, but a visit may not.
func (s *manualSite) startClients(hosts ...serviceHost) *workload {
	w := newWorkload(s.t)
	for _, h := range hosts {
		w.repeat("visit to "+h.lan.Name, 50*time.Millisecond, w.visit(&http.Transport{DialContext: s.client.Dial, DisableKeepAlives: true}, "http://"+h.lan.Name+":8080/"))
		w.repeat("write to "+h.lan.Name, 50*time.Millisecond, func(ctx context.Context) error {
			probe, err := s.client.Dial(ctx, "tcp", h.lan.Name+":6379") // go-redis would log each refusal
			if err != nil {
				return errNotAcknowledged
			}
			_ = probe.Close()
			store := s.connect(h)
			defer store.Close()
			s.mu.Lock()
			s.written++
			member := fmt.Sprint(s.written)
			s.mu.Unlock()
			if err := store.SAdd(ctx, "ledger", member).Err(); redis.IsAuthError(err) {
				return err
			} else if err != nil {
				return errNotAcknowledged
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.acknowledged = append(s.acknowledged, member)
			return nil
		})
	}
	w.check("the start of the clients")
	return w
}

// checkLedger checks that every member returns every acknowledged write. No client may be writing.
func (s *manualSite) checkLedger(after string) {
	s.t.Helper()
	for _, h := range s.hosts {
		store := s.connect(h)
		defer store.Close()
		var stored map[string]struct{}
		testkit.Await(s.t, func(ctx context.Context) (err error) {
			stored, err = store.SMembersMap(ctx, "ledger").Result()
			return err
		})
		lost := slices.DeleteFunc(slices.Clone(s.acknowledged), func(member string) bool { _, found := stored[member]; return found })
		if len(lost) > 0 {
			s.t.Fatalf("after %s, %s lacks %d of %d acknowledged writes: %v", after, h.lan.Name, len(lost), len(s.acknowledged), lost)
		}
	}
}

// steps returns the blocks of commands of a procedure. Their number is checked, so that a new step is not left out.
func (s *manualSite) steps(document, heading string, count int) []string {
	s.t.Helper()
	blocks := manual.Blocks(s.t, document, heading)
	if len(blocks) != count {
		s.t.Fatalf("%s, %q has %d blocks of commands; the test knows %d", document, heading, len(blocks), count)
	}
	return blocks
}

// leaderLast returns the hosts with the leader at the end. It finds the leader in the output of
// "pingd status".
func (s *manualSite) leaderLast(status string) []serviceHost {
	s.t.Helper()
	leader := regexp.MustCompile(`(?m)^leader (\w+),`).FindStringSubmatch(status)
	if leader == nil {
		s.t.Fatalf("no leader in the status:\n%s", status)
	}
	i := slices.IndexFunc(s.hosts, func(h serviceHost) bool { return h.lan.Name == leader[1] })
	return slices.Concat(s.hosts[i+1:], s.hosts[:i+1])
}

// upgrade takes the first step of the procedure on h1, and then installs the package on each
// machine, the leader last.
func (s *manualSite) upgrade() {
	steps := s.steps("docs/operations.md", "Upgrade", 2)
	install := manual.Replace(s.t, steps[1], "pingd-VERSION-amd64", packageName)
	clients := s.startClients(s.hosts...)
	for _, h := range s.leaderLast(s.hosts[0].run("cd /root; export PINGD_SECRET_FILE=/etc/pingd.secret\n" + steps[0])) {
		// Reinstall, because the package may have the same version as the installed one. Skip the
		// package lists and the index of manual pages, which are slow.
		h.run("rm -f /var/lib/man-db/auto-update")
		h.writeFile("/etc/apt/apt.conf.d/99test", `APT::Get::ReInstall "true"; APT::Get::Assume-Yes "true";
Dir::Etc::SourceList "/dev/null"; Dir::Etc::SourceParts "/dev/null";
DPkg::Options { "--force-unsafe-io"; };
#clear DPkg::Pre-Install-Pkgs;
`)
		const process = "systemctl show pingd --value -p InvocationID"
		before := h.run(process)
		h.run("cd /mnt\n" + install)
		if h.run(process) == before {
			s.t.Fatalf("the upgrade has not restarted %s", h.lan.Name)
		}
	}
	clients.stop("the upgrade")
	s.checkLedger("the upgrade")
}

// changeSecret creates the new secret on h1, and takes each of the three other steps on all
// machines. The clients switch to the new secret before the last step.
func (s *manualSite) changeSecret() {
	steps := s.steps("docs/security.md", "Change a secret", 4)
	onEachMachine := func(step string) {
		// Use the worst order: always pick the current leader, unless it has already been done.
		for remaining := slices.Clone(s.hosts); len(remaining) > 0; {
			leader := s.leaderLast(s.awaitStatus("3 of 3 members alive"))[len(s.hosts)-1]
			next := max(0, slices.Index(remaining, leader))
			remaining[next].run(step)
			remaining = slices.Delete(remaining, next, next+1)
		}
	}
	clients := s.startClients(s.hosts...)
	withOldSecret := s.connect(s.hosts[0])
	defer withOldSecret.Close()

	s.hosts[0].run(steps[0])
	secret := s.copyFromFirst("/etc/pingd.secret.new", s.hosts[1:]...)
	onEachMachine(steps[1])
	onEachMachine(steps[2])
	s.mu.Lock()
	s.secret = secret
	s.mu.Unlock()
	clients.check("the clients got the new secret")
	onEachMachine(steps[3])

	clients.stop("the change of the secret")
	s.checkLedger("the change of the secret")
	if err := withOldSecret.Ping(testkit.Context(s.t)).Err(); !redis.IsAuthError(err) {
		s.t.Errorf("login with the old secret: %v", err)
	}
	for _, h := range s.hosts {
		if alerts := h.run(`curl -fsS -u ":$(cat /etc/pingd.secret)" localhost:19999/metrics`); leaderFlapping.MatchString(alerts) {
			s.t.Errorf("the restarts have raised an alert on %s: %s", h.lan.Name, leaderFlapping.FindString(alerts))
		}
	}
}

var leaderFlapping = regexp.MustCompile(`(?m)^pingd_alert\{.*leader_flapping.*\} [1-9]`)

// replaceMachine powers h3 off and replaces it with the spare machine h4.
func (s *manualSite) replaceMachine() {
	steps := s.steps("docs/repair.md", "Replace a machine", 3)
	h1, h2, h3 := s.hosts[0], s.hosts[1], s.hosts[2]
	if err := h3.lan.PowerOff(); err != nil {
		s.t.Fatal(err)
	}
	h4 := newServiceHost(s.t, s.spare, packageName+".deb")
	s.copyFromFirst("/etc/pingd.conf", h4)
	s.copyFromFirst("/etc/pingd.secret", h4)

	// Make the typical mistake of starting h4 with an unchanged copy of h1's settings.
	const conflict = "h4 advertises h1:16379, which is the address of h1"
	h4.run("systemctl start --no-block pingd")
	h4.awaitOutput("systemctl show pingd --value -p StatusText | grep -o '"+conflict+"'", conflict)
	if output, err := h1.try(testkit.Context(s.t), steps[1]); err == nil || !strings.Contains(output, "pingd: replace h3: "+conflict) {
		s.t.Fatalf("replace with a duplicate address: %v\n%s", err, output)
	}
	if status := s.awaitStatus("writes stop if one more store fails"); !strings.Contains(status, " of 3 members alive") || strings.Contains(status, "may fail") {
		s.t.Errorf("status with a duplicate address:\n%s", status)
	}
	h4.run("systemctl stop pingd")

	s.awaitStatus("proxy h1: 2 of 2 backends up") // wait out the loss of h3, which other tests cover
	clients := s.startClients(h1, h2)
	h4.run(steps[0])
	h1.run(steps[1])
	h1.run(steps[2])
	h2.run(steps[2])
	s.hosts[2] = h4
	s.awaitStatus("3 of 3 members alive")
	clients.stop("the replacement")
	s.checkLedger("the replacement")
}

// restoreIntoNewCluster takes a backup, deletes the data of all machines, and restores the backup.
func (s *manualSite) restoreIntoNewCluster() {
	steps := s.steps("docs/backup.md", "Restore into a new cluster", 1)
	h1 := s.hosts[0]
	lastVisit := atoi(s.t, h1.run("curl -fsS h1:8080"))
	backup, _, _ := strings.Cut(manual.Block(s.t, "docs/backup.md", "Take a backup", "pingd backup store.pingd"), "\n")
	h1.run("cd /root\n" + backup)
	for _, h := range s.hosts {
		h.run("systemctl stop pingd; rm -r /var/lib/pingd /var/lib/private/pingd")
	}

	s.startAll()
	s.awaitStatus("proxy h1: 3 of 3 backends up") // the new cluster has written its own keys
	h1.run("cd /root\n" + steps[0])
	s.checkLedger("the restore")
	if visit := atoi(s.t, h1.run("curl -fsS h4:8080")); visit != lastVisit+1 {
		s.t.Errorf("visit %d after the restore, want %d", visit, lastVisit+1)
	}
	s.startClients(s.hosts...).stop("the restore")
}
