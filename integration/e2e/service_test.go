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

// notifySocket stands in for systemd's notification socket (see sd_notify(3)).
type notifySocket struct {
	t    *testing.T
	conn *net.UnixConn
}

func listenNotifySocket(t *testing.T) *notifySocket {
	t.Helper()
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &notifySocket{t: t, conn: conn}
}

// awaitLine reads messages until one contains the line.
func (n *notifySocket) awaitLine(line string) {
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
func (n *notifySocket) discard() {
	b := make([]byte, 4096)
	for {
		_ = n.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		if _, err := n.conn.Read(b); err != nil {
			return
		}
	}
}

// pingd notifies systemd when it is ready and when it stops, so that dependent services start at
// the right time. It also sends watchdog pings, which stop when the process is frozen, so that
// systemd can restart a process that hangs.
func TestServiceNotifications(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	n := listenNotifySocket(t)
	admin, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--data=" + labDir(t, lab, "data"), "--admin-addr=" + admin}
	for _, flag := range []string{"proxy", "counter", "redis", "raft", "sentinel"} {
		args = append(args, "--"+flag+"-addr=:0")
	}
	p, err := lab.Start(testkit.Context(t), procs.Spec{
		Name: "pingd", Path: pingdPath(t), Args: args,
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

// systemd accepts docs/pingd.service and rates it as well sandboxed.
func TestSystemdUnit(t *testing.T) {
	t.Parallel()
	analyze := testkit.Need(t, "systemd-analyze", "systemd")
	unit, err := os.ReadFile("../../docs/pingd.service")
	if err != nil {
		t.Fatal(err)
	}
	// Point the unit at the binary under test.
	text := strings.ReplaceAll(string(unit), "/usr/local/bin/pingd", pingdPath(t))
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

// The commands in docs/repair.md repair a service that runs under docs/pingd.service. A script
// stands in for systemctl and imitates StateDirectory and DynamicUser.
//
// The test runs the page's blocks of shell commands, and increments a counter between them to see
// which data has survived. In the order of the page, the blocks are:
//
// 0 replaces the node's data with an empty directory. 1 copies the directory and recovers the node
// as a new cluster. 2 undoes that by restoring the copy. 3 is a dry run of dropping a log entry,
// and 4 really drops the entry. 5 empties the directory of another node. 6 restores the log from
// before block 4.
func TestRepairPageWithUnit(t *testing.T) {
	t.Parallel()
	setpriv := testkit.Need(t, "setpriv", "util-linux")
	testkit.NeedRoot(t)
	lab := procs.ForTest(t)
	dir, err := os.MkdirTemp("", "pingd-service") // other users cannot access t.TempDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = exec.Command(dir+"/bin/systemctl", "stop").Run() // stop the service that the last step started
		os.RemoveAll(dir)
	})
	admin, err1 := lab.Addr()
	redis, err2 := lab.Addr()
	start := regexp.MustCompile(`(?m)^ExecStart=/usr/local/bin/(pingd .*)$`).FindStringSubmatch(readDocument(t, "docs/pingd.service"))
	if start == nil || err1 != nil || err2 != nil {
		t.Fatal(start, err1, err2)
	}
	const user = "61184" // a user ID in the range of DynamicUser
	relocate := strings.NewReplacer("%S", dir+"/lib", "/etc/", dir+"/", "/var/", dir+"/")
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
	CREDENTIALS_DIRECTORY=$PWD ` + setpriv + " --reuid " + user + " --clear-groups " + relocate.Replace(start[1]) + ` >>log 2>&1 &
	echo $! >pid
	pingd health --ready --wait=30s;;
stop)
	kill $(cat pid)
	while kill -0 $(cat pid) 2>/dev/null; do sleep 0.02; done;;
esac
`,
	}
	binary, err := os.ReadFile(pingdPath(t))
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
	// checkIncr increments a key. Its new value shows which data has survived the last step.
	checkIncr := func(want string) {
		t.Helper()
		if got := shell("pingd redis-cli -p " + port + " INCR n"); got != want {
			t.Errorf("the count is %s, want %s", got, want)
		}
	}
	var steps []string
	_, page, _ := strings.Cut(readDocument(t, "docs/repair.md"), "## Replace a node's data")
	for _, b := range shellBlock.FindAllStringSubmatch(page, -1) {
		steps = append(steps, relocate.Replace(b[2]))
	}
	if len(steps) != 7 {
		t.Fatalf("the page has %d blocks of commands; want 7: replace, recover, undo, and four that drop entries", len(steps))
	}
	shell("systemctl start")
	checkIncr("1")
	shell(steps[1]) // recover: the count is kept
	checkIncr("2")
	shell(steps[2]) // undo: the count returns to 1
	checkIncr("2")
	shell(steps[0]) // replace: the count is lost
	checkIncr("1")
	if _, err := os.Stat(filepath.Join(dir, "lib/pingd.damaged/stable.db")); err != nil {
		t.Error(err)
	}

	shell("pingd redis-cli -p " + port + " FLUSHALL; systemctl stop")
	index := findEntryIndex(t, shell("pingd recover --data="+dir+"/lib/pingd --until=10m --list"), "FLUSHALL")
	// In the document, 1234 stands for the index of the log entry to drop.
	runDropStep := func(step int) { shell(strings.ReplaceAll(steps[step], "1234", index)) }
	shell("systemctl start")
	runDropStep(3) // dry run
	runDropStep(4) // confirm: without the FLUSHALL, the count is 1 again
	checkIncr("2")
	runDropStep(6) // start over: the FLUSHALL is back in the log
	shell("systemctl start")
	checkIncr("1")
	shell("systemctl stop")
	runDropStep(5) // another node: its directory is empty
	checkIncr("1")
}

// shellBlock matches a block of commands in a document.
var shellBlock = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")
