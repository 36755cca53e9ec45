//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// composeLoad sends visits in the background and accounts for every number.
type composeLoad struct {
	t    *testing.T
	url  string
	rec  *loadgen.Recorder
	stop func() error
}

func startComposeLoad(t *testing.T, url string, clients int) *composeLoad {
	t.Helper()
	base, _, err := loadgen.VisitOnce(testkit.Context(t), url, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	l := &composeLoad{t: t, url: url, rec: loadgen.NewRecorder(base)}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		// The pause leaves CPU time for the container engine.
		v := loadgen.Visits{URLs: []string{url}, Clients: clients, For: time.Hour, Pause: 20 * time.Millisecond, Timeout: 5 * time.Second}
		_, err := v.Run(ctx, l.rec)
		done <- err
	}()
	l.stop = func() error {
		cancel()
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	}
	return l
}

// awaitProgress waits until a new visit is acknowledged.
func (l *composeLoad) awaitProgress() {
	l.t.Helper()
	testkit.Await(l.t, l.rec.AckedSince(l.rec.Since()))
}

// during runs do under load and logs the longest time without a response.
func (l *composeLoad) during(what string, do func()) {
	l.t.Helper()
	began, at := time.Now(), l.rec.Since()
	do()
	l.awaitProgress()
	l.t.Logf("%-44s longest gap %s, done in %.1f s", what, l.rec.LongestWithin(at, l.rec.Since()).Length.Round(time.Millisecond), time.Since(began).Seconds())
}

// check stops the load and fails the test if a visit was lost or counted twice.
func (l *composeLoad) check() {
	l.t.Helper()
	if err := l.stop(); err != nil {
		l.t.Fatal(err)
	}
	final, _, err := loadgen.VisitOnce(testkit.Context(l.t), l.url, 5*time.Second)
	if err != nil {
		l.t.Fatal(err)
	}
	a := l.rec.Account(final - 1) // without the visit that read the value
	failed, kinds := l.rec.Errors()
	l.t.Logf("acked %d, lost %d, duplicates %d, errors %d %v", a.Acked, a.Lost, a.Duplicates, failed, kinds)
	if a.Acked == 0 || a.Lost != 0 || a.Duplicates != 0 {
		l.t.Errorf("visits were lost or counted twice: %+v", a)
	}
}

// The stack of compose.yaml neither loses nor duplicates a visit when containers are paused,
// killed, disconnected, scaled, restarted or replaced under load.
func TestComposeStack(t *testing.T) {
	lab := procs.ForTest(t)
	first := testkit.Ports(t, 2) // one for each proxy
	second := first + 1
	page, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	stack := startCompose(t, fmt.Sprintf("%d-%d", first, second), page)
	url := stack.proxyURLs(t)[0]
	awaitBothProxies := func() {
		t.Helper()
		for _, port := range []int{first, second} {
			awaitServed(t, fmt.Sprintf("http://127.0.0.1:%d/", port))
		}
	}
	awaitBothProxies()
	stack.awaitHealthy(t, 3 /* stores */)
	t.Run("etcd", func(t *testing.T) { checkEtcdClientInNetwork(t, stack) })
	load := startComposeLoad(t, url, 20)

	leader := stack.leader(t)
	load.during("docker pause of the leader", func() { docker(t, "pause", leader); load.awaitProgress() })
	load.during("docker unpause", func() { docker(t, "unpause", leader); stack.awaitHealthy(t, 3) })

	network := stack.project + "_default"
	leader = stack.leader(t)
	load.during("network disconnect of the leader", func() { docker(t, "network", "disconnect", network, leader); load.awaitProgress() })
	load.during("network connect", func() { docker(t, "network", "connect", "--alias", "store", network, leader); stack.awaitHealthy(t, 3) })

	load.during("docker kill of a counter", func() { docker(t, "kill", stack.container(t, "counter")) })
	load.during("counters 3 to 4, stores 3 to 4", func() { stack.scale(t, "counter=4", "store=4"); stack.awaitHealthy(t, 4) })
	load.during("counters 4 to 2, stores 4 to 3", func() { stack.scale(t, "counter=2", "store=3"); stack.awaitHealthy(t, 3) })
	t.Run("monitor", func(t *testing.T) { checkMonitorShowsHost(t, page) })

	// A restarted proxy keeps its port.
	load.during("restart of all", func() { stack.mustRun(t, "restart"); stack.awaitHealthy(t, 3); awaitBothProxies() })
	// The new containers use the old volumes.
	load.during("replaced by a new image", func() {
		stack.env = append(stack.env, "PINGD_TAG="+imageTag()+"next", "VERSION=2")
		stack.mustRun(t, "up", "-d", "--build")
		stack.awaitHealthy(t, 3)
		awaitBothProxies()
	})
	load.check()
}

// checkEtcdClientInNetwork runs the host's etcdctl in another container of the stack's network. It
// uses the v2 API, as confd does, and shares the registry with pingd's own processes.
func checkEtcdClientInNetwork(t *testing.T, stack *compose) {
	program := testkit.Need(t, "/usr/bin/etcdctl", "etcd-client")
	run := func(args ...string) string {
		container := []string{"run", "--rm", "--no-healthcheck", "--network=" + stack.project + "_default", "--env=ETCDCTL_API=2", "--entrypoint=" + program}
		// The image has only pingd, so the program and its libraries come from the host.
		for _, dir := range []string{"/usr", "/lib", "/lib64"} {
			if _, err := os.Stat(dir); err == nil {
				container = append(container, "--volume="+dir+":"+dir+":ro")
			}
		}
		return docker(t, slices.Concat(container, []string{"pingd-counter:" + imageTag(), "--endpoints=http://etcd:2379", "--timeout=1m", "--total-timeout=1m"}, args)...)
	}
	// This is a second name for the counters, so it serves visits like the other backends.
	run("set", "/app/servers/app1", "counter:8000")
	store := stack.container(t, "store")
	expectOutput(t, docker(t, "exec", store, "/pingd", "redis-cli", "GET", "/app/servers/app1"), "counter:8000")
	if keys := strings.Fields(run("ls", "/app/servers")); len(keys) < 2 {
		t.Errorf("etcdctl lists %v, without the registrations of the counters", keys)
	}
	docker(t, "exec", store, "/pingd", "redis-cli", "DEL", "/app/servers/app1")
}

// awaitServed waits for a successful response. Each attempt has a short timeout, because a
// connection that the engine accepted before the container was ready may hang.
func awaitServed(t *testing.T, url string) {
	t.Helper()
	testkit.Await(t, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		_, err := getter(url)(ctx)
		return err
	})
}

// checkMonitorShowsHost checks that the monitor in a container reports the host and not the
// container.
func checkMonitorShowsHost(t *testing.T, page string) {
	testkit.Await(t, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		body, err := getAsCurl(ctx, "http://"+page+"/")
		if err == nil && !strings.Contains(body, " leader ") {
			err = fmt.Errorf("the page says:\n%s", body)
		}
		return err
	})
	metrics := mustGet(t, "http://"+page+"/metrics")
	linesWithPrefix := func(name string) (values []string) {
		for line := range strings.Lines(metrics) {
			if strings.HasPrefix(line, name) {
				values = append(values, strings.TrimSpace(line))
			}
		}
		return values
	}
	var total int64
	meminfo, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(string(meminfo), "MemTotal: %d kB", &total); err != nil {
		t.Fatal(err)
	}
	var reported float64
	for _, line := range linesWithPrefix("node_memory_MemTotal_bytes ") {
		if _, err := fmt.Sscanf(line, "node_memory_MemTotal_bytes %g", &reported); err != nil {
			t.Fatal(err)
		}
	}
	if int64(reported) != total<<10 {
		t.Errorf("memory %g, the host has %d kB", reported, total)
	}
	// The monitor must report the host's network interfaces, not the container's.
	dev, err := os.Open("/proc/net/dev")
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	var physical []string
	for lines := bufio.NewScanner(dev); lines.Scan(); {
		name, _, ok := strings.Cut(strings.TrimSpace(lines.Text()), ":")
		if ok && name != "lo" && !strings.HasPrefix(name, "veth") {
			physical = append(physical, name)
		}
	}
	for _, name := range physical {
		if !slices.ContainsFunc(linesWithPrefix("node_network_receive_bytes_total"), func(l string) bool { return strings.Contains(l, `"`+name+`"`) }) {
			t.Errorf("interface %s of the host is missing", name)
		}
	}
	if len(linesWithPrefix("node_cpu_seconds_total")) == 0 {
		t.Error("no CPU is reported")
	}
}
