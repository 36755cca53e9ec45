//go:build e2e

package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/manual"
	"pingd/integration/testkit/procs"
)

const patroniGuide = "docs/patroni.md"

// patroniService runs Patroni as Debian's unit does. The private IPC namespace and /dev/shm keep a
// killed PostgreSQL from leaving shared memory on the host.
const patroniService = `unshare --ipc sh -ec '
	mount -t tmpfs tmpfs /dev/shm
	install -d -o postgres /run/postgresql
	cd /
	HOME=/var/lib/postgresql exec setpriv --reuid=postgres --regid=postgres --init-groups patroni /etc/patroni/config.yml'`

// site is three machines that are set up as the guide says, and a machine for the application.
type site struct {
	t           *testing.T
	hosts       []*host
	application *procs.Machine
	psql        string // the guide's command line, without the statement
}

// host is a machine with pingd, Patroni and PostgreSQL.
type host struct {
	*procs.Machine
	pingd, patroni *procs.Process
}

// startSite follows the guide, and returns when both replicas have a table that was created through
// the virtual address. The guide's passwords stay as they are.
func startSite(t *testing.T) *site {
	t.Helper()
	testkit.Need(t, "patroni", "patroni")
	testkit.Need(t, "psql", "postgresql")
	testkit.Need(t, "redis-cli", "redis-tools")
	s := &site{t: t}
	lan := procs.NewLAN(t)
	for _, name := range []string{"h1", "h2", "h3"} {
		s.hosts = append(s.hosts, &host{Machine: lan.AddMachine(name)})
	}
	s.application = lan.AddMachine("application")
	first := s.hosts[0]

	s.run(first.Machine, s.guideBlock("2. Start pingd", "/dev/urandom"))
	secret := first.ReadFile("/etc/pingd.secret")
	for _, h := range s.hosts {
		h.Install(pingdBinary, "pingd")
		h.WriteFile("/etc/pingd.secret", secret, 0o600)
		h.WriteFile("/etc/pingd.conf", manual.Replace(t, s.guideBlock("2. Start pingd", "etcd-addr"), "advertise = 10.0.0.1", "advertise = "+h.IP), 0o644)
		var err error
		h.pingd, err = h.Start(testkit.Context(t), "pingd", "pingd --config=/etc/pingd.conf --data="+procs.DataDir, "PINGD_SECRET_FILE=/etc/pingd.secret")
		must(t, err)
	}
	s.awaitCommand(first.Machine, s.guideBlock("3. Create a user for Patroni", "SETUSER"))

	for _, h := range s.hosts {
		config := manual.Replace(t, s.guideBlock("4. Start Patroni", "scope:"), "name: h1", "name: "+h.Name)
		h.WriteFile("/etc/patroni/config.yml", manual.Replace(t, config, "connect_address: 10.0.0.1", "connect_address: "+h.IP), 0o644)
		s.run(h.Machine, s.guideBlock("4. Start Patroni", "chown"))
		var err error
		h.patroni, err = h.Start(testkit.Context(t), "patroni", patroniService)
		must(t, err)
	}
	s.awaitReplication()
	createTable := s.guideBlock("5. Check it", "psql")
	s.psql, _, _ = strings.Cut(createTable, " -c ")
	s.psql = "env PGCONNECT_TIMEOUT=5 " + s.psql + " -At -v ON_ERROR_STOP=1"
	s.awaitCommand(s.application, manual.Replace(t, createTable, "CREATE TABLE", "CREATE TABLE IF NOT EXISTS"))
	return s
}

func (s *site) guideBlock(heading, containing string) string {
	s.t.Helper()
	return manual.Block(s.t, patroniGuide, heading, containing)
}

func (s *site) run(m *procs.Machine, script string) string {
	s.t.Helper()
	output, err := m.Run(testkit.Context(s.t), script)
	must(s.t, err)
	return strings.TrimSpace(output)
}

// await is testkit.Await with longer pauses, for conditions that cost processes.
func (s *site) await(condition func(context.Context) error) {
	s.t.Helper()
	testkit.Await(s.t, func(ctx context.Context) error {
		err := condition(ctx)
		if err != nil {
			testkit.Sleep(ctx, 250*time.Millisecond)
		}
		return err
	})
}

// awaitCommand waits until a script succeeds, and returns its output.
func (s *site) awaitCommand(m *procs.Machine, script string) (output string) {
	s.t.Helper()
	s.await(func(ctx context.Context) (err error) {
		output, err = m.Run(ctx, script)
		return err
	})
	return strings.TrimSpace(output)
}

// patroniStatus is a part of the response to GET /patroni.
type patroniStatus struct {
	Role        string
	Timeline    int
	StartTime   string `json:"postmaster_start_time"`
	Replication []struct{ State string }
}

func (s *site) statusOf(ctx context.Context, h *host) (status patroniStatus, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.IP+":8008/patroni", nil)
	if err != nil {
		return status, err
	}
	response, err := (&http.Transport{DialContext: s.application.Dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return status, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&status)
	return status, err
}

// awaitReplication waits until a primary streams to two replicas, and returns it.
func (s *site) awaitReplication() (primary *host, status patroniStatus) {
	s.t.Helper()
	s.await(func(ctx context.Context) (err error) {
		for _, primary = range s.hosts {
			if status, err = s.statusOf(ctx, primary); err != nil {
				return err
			}
			if r := status.Replication; status.Role == "master" && len(r) == 2 && r[0].State == "streaming" && r[1].State == "streaming" {
				return nil
			}
		}
		return errors.New("no primary streams to two replicas")
	})
	return primary, status
}

// writeNote inserts a row through the virtual address, and returns the host that has committed it.
// Like an application, it reconnects until it succeeds.
func (s *site) writeNote(note string) *host {
	s.t.Helper()
	return s.hostAt(s.awaitCommand(s.application, s.psql+` -q -c "INSERT INTO notes VALUES ('`+note+`') RETURNING host(inet_server_addr())"`))
}

func (s *site) hostAt(ip string) *host {
	s.t.Helper()
	i := slices.IndexFunc(s.hosts, func(h *host) bool { return h.IP == ip })
	if i < 0 {
		s.t.Fatalf("no machine has the address %q", ip)
	}
	return s.hosts[i]
}

var etcdPeerPattern = regexp.MustCompile(`(10\.0\.0\.\d):2379`)

// storeNodeOf returns the host to whose store node the Patroni of h is connected.
func (s *site) storeNodeOf(h *host) *host {
	s.t.Helper()
	var peers []string
	s.await(func(ctx context.Context) error {
		output, err := h.Run(ctx, "ss -Htn state established dport = :2379")
		peers = nil
		for _, match := range etcdPeerPattern.FindAllStringSubmatch(output, -1) {
			peers = append(peers, match[1])
		}
		// Patroni has a watch and a connection for requests. It may also keep a connection to the node
		// that it has asked for the members.
		slices.Sort(peers)
		for i := 1; i < len(peers); i++ {
			if peers[i] == peers[i-1] {
				peers = peers[i:]
				return err
			}
		}
		return errors.Join(err, fmt.Errorf("no node has two connections from Patroni: %s", output))
	})
	return s.hostAt(peers[0])
}

// makeStoreLeader transfers the leadership of the store to h.
func (s *site) makeStoreLeader(h *host) {
	s.t.Helper()
	const redisCLI = "REDISCLI_AUTH=$(cat /etc/pingd.secret) redis-cli "
	s.await(func(ctx context.Context) error {
		var members []struct {
			Name   string
			Leader bool
		}
		output, err := h.Run(ctx, redisCLI+"PINGD MEMBERS")
		if err = errors.Join(err, json.Unmarshal([]byte(output), &members)); err != nil {
			return err
		}
		for _, member := range members {
			if member.Name == h.Name && member.Leader {
				return nil
			}
		}
		output, err = h.Run(ctx, redisCLI+"PINGD TRANSFER "+h.Name)
		return errors.Join(err, fmt.Errorf("%s is not the leader: %s", h.Name, output))
	})
}

func (s *site) patroniLog(h *host) string {
	s.t.Helper()
	text, err := os.ReadFile(h.patroni.LogPath())
	must(s.t, err)
	return string(text)
}

// expectPrimaryStays causes a fault, and waits until the primary has renewed its lock so many times.
// It must then still accept writes, and must not have been demoted or restarted meanwhile.
func (s *site) expectPrimaryStays(primary *host, renewals int, fault func()) {
	s.t.Helper()
	before, err := s.statusOf(testkit.Context(s.t), primary)
	must(s.t, err)
	faultBegin := len(s.patroniLog(primary))
	fault()
	faultEnd := len(s.patroniLog(primary))
	s.await(func(context.Context) error {
		log := s.patroniLog(primary)
		if strings.Contains(strings.ToLower(log[faultBegin:]), "demot") {
			s.t.Fatalf("Patroni has demoted the primary:\n%s", log[faultBegin:])
		}
		if count := strings.Count(log[faultEnd:], "the leader with the lock"); count < renewals {
			return fmt.Errorf("the primary has renewed its lock %d times", count)
		}
		return nil
	})
	writer := s.writeNote("after a fault")
	after, err := s.statusOf(testkit.Context(s.t), primary)
	must(s.t, err)
	if writer != primary || after.Timeline != before.Timeline || after.StartTime != before.StartTime {
		s.t.Fatalf("%s has committed a write; the primary %s was %+v and is %+v", writer.Name, primary.Name, before, after)
	}
}

// powerOffStoreLeader cuts the power of a machine that both leads the store and serves the primary's
// Patroni, and returns it.
func (s *site) powerOffStoreLeader(primary *host) *host {
	s.t.Helper()
	victim := s.storeNodeOf(primary)
	if victim == primary { // Patroni chooses at random, and moves on if its node stops
		must(s.t, primary.pingd.Terminate(testkit.Context(s.t)))
		victim = s.storeNodeOf(primary)
		must(s.t, primary.pingd.Restart(testkit.Context(s.t)))
		s.makeStoreLeader(primary) // proves that the node is back
	}
	s.makeStoreLeader(victim)
	must(s.t, victim.PowerOff())
	return victim
}
