//go:build e2e

package e2e

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// notices is the notification socket of a service manager.
type notices struct {
	t    *testing.T
	conn *net.UnixConn
}

func listenForNotices(t *testing.T) *notices {
	t.Helper()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &notices{t, conn}
}

// awaitLine reads messages until one has the line.
func (n *notices) awaitLine(line string) {
	n.t.Helper()
	b := make([]byte, 4096)
	_ = n.conn.SetReadDeadline(time.Now().Add(testkit.Patience))
	for {
		size, err := n.conn.Read(b)
		if err != nil {
			n.t.Fatalf("wait for %s: %v", line, err)
		}
		if slices.Contains(strings.Split(string(b[:size]), "\n"), line) {
			return
		}
	}
}

// discard drops the messages that have arrived.
func (n *notices) discard() {
	b := make([]byte, 4096)
	for err := error(nil); err == nil; _, err = n.conn.Read(b) {
		_ = n.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
	}
}

// systemd starts dependent services when the stack is ready, and restarts a process that hangs:
// it is notified of start, stop and watchdog pings, which a frozen process does not send.
func TestServiceNotifications(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	n := listenForNotices(t)
	admin, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--data=" + dirOf(t, lab, "data"), "--admin-addr=" + admin}
	for _, flag := range []string{"proxy", "counter", "redis", "raft", "sentinel"} {
		args = append(args, "--"+flag+"-addr=:0")
	}
	p, err := lab.Start(testkit.Context(t), procs.Spec{
		Name: "pingd", Path: pingd(t), Args: args,
		Env: []string{"NOTIFY_SOCKET=" + n.conn.LocalAddr().String(), "WATCHDOG_USEC=200000"},
	})
	if err != nil {
		t.Fatal(err)
	}
	n.awaitLine("READY=1")
	mustGet(t, "http://"+admin+"/readyz")
	n.awaitLine("WATCHDOG=1")
	if err := p.Pause(); err != nil {
		t.Fatal(err)
	}
	// After pending messages, none may arrive for five watchdog intervals.
	for err == nil {
		_ = n.conn.SetReadDeadline(time.Now().Add(time.Second))
		_, err = n.conn.Read(make([]byte, 4096))
	}
	if err := p.Resume(); err != nil {
		t.Fatal(err)
	}
	n.awaitLine("WATCHDOG=1")
	if err := p.BeginTerminate(); err != nil {
		t.Fatal(err)
	}
	n.awaitLine("STOPPING=1")
	if err := p.Terminated(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
}

// Users install docs/pingd.service: systemd accepts it and rates it as well protected.
func TestSystemdUnit(t *testing.T) {
	t.Parallel()
	analyze := testkit.Need(t, "systemd-analyze", "systemd")
	unit, err := os.ReadFile("../../docs/pingd.service")
	if err != nil {
		t.Fatal(err)
	}
	// The test's binary.
	text := strings.ReplaceAll(string(unit), "/usr/local/bin/pingd", pingd(t))
	path := filepath.Join(t.TempDir(), "pingd.service")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(testkit.Context(t), analyze, "verify", "--man=no", "--recursive-errors=no", path).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
	// The score is 0 (best) to 10; --threshold is ten times the score.
	if out, err := exec.CommandContext(testkit.Context(t), analyze, "security", "--offline=true", "--threshold=25", path).CombinedOutput(); err != nil {
		t.Errorf("systemd-analyze security: %v\n%s", err, out)
	}
}

// The commands of docs/repair.md repair a service that runs as docs/pingd.service says. systemctl is
// a script that does what systemd does for StateDirectory and DynamicUser.
func TestRepairPageWithUnit(t *testing.T) {
	t.Parallel()
	setpriv := testkit.Need(t, "setpriv", "util-linux")
	testkit.NeedRoot(t)
	lab := procs.ForTest(t)
	dir, err := os.MkdirTemp("", "pingd-service") // that of t is closed to other users
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = exec.Command(dir+"/bin/systemctl", "stop").Run() // the last run has no other end
		os.RemoveAll(dir)
	})
	admin, err1 := lab.Addr()
	redis, err2 := lab.Addr()
	start := regexp.MustCompile(`(?m)^ExecStart=/usr/local/bin/(pingd .*)$`).FindStringSubmatch(document(t, "docs/pingd.service"))
	if start == nil || err1 != nil || err2 != nil {
		t.Fatal(start, err1, err2)
	}
	const user = "61184" // of those that DynamicUser takes
	here := strings.NewReplacer("%S", dir+"/lib", "/etc/", dir+"/", "/var/", dir+"/")
	files := map[string]string{
		"secret":     "c2VjcmV0IG9mIHRoZSBzZXJ2aWNl",
		"pingd.conf": "name = h1\nrole = store\nraft-addr = :0\nsentinel-addr = off\nredis-addr = " + redis + "\nadmin-addr = " + admin + "\n",
		"bin/systemctl": `#!/bin/sh -e
cd ` + dir + `
case $1 in
start)
	mkdir -p lib/private/pingd
	chown ` + user + " lib/private/pingd secret" + `
	ln -sfn private/pingd lib/pingd
	CREDENTIALS_DIRECTORY=$PWD ` + setpriv + " --reuid " + user + " --clear-groups " + here.Replace(start[1]) + ` >>log 2>&1 &
	echo $! >pid
	pingd health --ready --wait=30s;;
stop)
	kill $(cat pid)
	while kill -0 $(cat pid) 2>/dev/null; do sleep 0.02; done;;
esac
`,
	}
	binary, err := os.ReadFile(pingd(t))
	if err != nil {
		t.Fatal(err)
	}
	files["bin/pingd"] = string(binary)
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(dir+"/secret", 0o400)); err != nil {
		t.Fatal(err)
	}
	shell := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(testkit.Context(t), "sh", "-ec", script)
		cmd.Env = append(os.Environ(), "PATH="+dir+"/bin:"+os.Getenv("PATH"), "PINGD_ADMIN_ADDR="+admin, "PINGD_SECRET_FILE="+dir+"/secret", "REDISCLI_AUTH="+files["secret"])
		cmd.WaitDelay = time.Second // the service keeps the output open
		out, err := cmd.CombinedOutput()
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			log, _ := os.ReadFile(filepath.Join(dir, "log"))
			t.Fatalf("%s\n%v\n%s\n%s", script, err, out, log)
		}
		return strings.TrimSpace(string(out))
	}
	_, port, _ := net.SplitHostPort(redis)
	count := func(want string) {
		t.Helper()
		if got := shell("pingd redis-cli -p " + port + " INCR n"); got != want {
			t.Errorf("the count is %s, not %s", got, want)
		}
	}
	var steps []string
	_, page, _ := strings.Cut(document(t, "docs/repair.md"), "## Replace a node's data")
	for _, b := range shellBlock.FindAllStringSubmatch(page, -1) {
		steps = append(steps, here.Replace(b[2]))
	}
	if len(steps) != 7 {
		t.Fatalf("the page has %d blocks of commands; known are replace, recover and undo, and four to drop entries", len(steps))
	}
	shell("systemctl start")
	count("1")
	shell(steps[1]) // recover
	count("2")
	shell(steps[2]) // undo
	count("2")
	shell(steps[0]) // replace
	count("1")
	if _, err := os.Stat(filepath.Join(dir, "lib/pingd.damaged/stable.db")); err != nil {
		t.Error(err)
	}

	shell("pingd redis-cli -p " + port + " FLUSHALL; systemctl stop")
	index := entryOf(t, shell("pingd recover --data="+dir+"/lib/pingd --until=10m --list"), "FLUSHALL")
	drop := func(step int) { shell(strings.ReplaceAll(steps[step], "1234", index)) }
	shell("systemctl start")
	drop(3) // dry run
	drop(4) // confirm
	count("2")
	drop(6) // start over
	shell("systemctl start")
	count("1")
	shell("systemctl stop")
	drop(5) // another node
	count("1")
}

// shellBlock matches a block of commands in a document.
var shellBlock = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")
