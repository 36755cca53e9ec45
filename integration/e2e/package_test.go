//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// makeRelease runs .ci/release for this machine's platform and returns the output directory.
func makeRelease(t *testing.T, target string) string {
	t.Helper()
	dir := t.TempDir()
	if err := runRelease(moduleRoot, "1.2.3", target, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// runRelease runs .ci/release of a source tree. It has no timeout, because a build may take long.
func runRelease(root, version, target, dir string) error {
	cmd := exec.Command(filepath.Join(root, ".ci", "release"), target, dir)
	cmd.Env = append(os.Environ(), "VERSION="+version)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("release %s: %w\n%s", target, err, out)
	}
	return nil
}

// packageName is the name of the packages in packagesDir, without the extension.
const packageName = "pingd-1.2.3-" + runtime.GOARCH

var buildPackages = sync.OnceValue(func() error { return runRelease(moduleRoot, "1.2.3", "packages", filepath.Join(buildDir, "packages")) })

// packagesDir returns a directory with the packages, which are built once for all tests.
func packagesDir(t *testing.T) string {
	t.Helper()
	testkit.Need(t, "dpkg", "dpkg")
	if err := buildPackages(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(buildDir, "packages")
}

// dpkg is a faster dpkg command, which neither rebuilds the index of manual pages nor syncs the
// disk.
const dpkg = "dpkg --no-triggers --force-unsafe-io "

// systemdMachine is a copy of this machine that runs in namespaces, with its own systemd and
// network.
type systemdMachine struct {
	t       *testing.T
	unshare *procs.Process // the parent process of systemd
}

// bootMachine boots systemd without a network, with the directory shared at /mnt.
func bootMachine(t *testing.T, shared string) systemdMachine {
	t.Helper()
	lab := procs.ForTest(t)
	return bootSystemd(t, shared, func(args []string) (*procs.Process, error) {
		return lab.Start(testkit.Context(t), procs.Spec{Name: "systemd", Path: "unshare", Args: append([]string{"--uts", "--net"}, args...)})
	})
}

// removeCgroup is a script that kills the processes in the cgroup named $1 and removes the cgroup.
const removeCgroup = `
root=$(findmnt -n -f -o TARGET -t cgroup2)
dir=$(find "$root" -type d -name "$1" -prune 2>/dev/null || true)
[ -n "$dir" ] || exit 0
for try in $(seq 600); do
	find "$dir" -depth -type d -delete 2>/dev/null && exit 0
	kill -9 $(find "$dir" -name cgroup.procs -exec cat {} +) 2>/dev/null || true
	sleep 0.1
done
exit 1`

// bootSystemd boots a machine. start runs unshare with the arguments, in a UTS and a network namespace.
func bootSystemd(t *testing.T, shared string, start func(args []string) (*procs.Process, error)) systemdMachine {
	t.Helper()
	testkit.Need(t, "systemctl", "systemd")
	testkit.Need(t, "unshare", "util-linux")
	testkit.NeedRoot(t)
	script, err := filepath.Abs("../testdata/machine.sh")
	if err != nil {
		t.Fatal(err)
	}
	cgroup := "pingd-test-" + rand.Text()
	procs.AtEnd(t, removeCgroup, cgroup)
	systemd, err := start([]string{"--mount", "--pid", "--fork", "--kill-child", "--cgroup", "--mount-proc", "sh", script, "/", shared, cgroup})
	if err != nil {
		t.Fatal(err)
	}
	m := systemdMachine{t: t, unshare: systemd}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.try(context.Background(), "journalctl -u pingd -n 40 --no-pager")
			t.Log(log)
		}
		_ = systemd.Kill() // fails if the test has cut the power
	})
	testkit.Await(t, func(ctx context.Context) error { _, err := m.try(ctx, "systemctl is-active test.target"); return err })
	return m
}

// try runs a script on the machine. A guard keeps the script from running on the host by mistake.
func (m systemdMachine) try(ctx context.Context, script string) (string, error) {
	child, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", m.unshare.PID()))
	if err != nil {
		return "", err
	}
	pid := strings.TrimSpace(string(child))
	if pid == "" {
		return "", errors.New("the machine has not started")
	}
	inside := "test -e /etc/systemd/system/test.target\n" + script
	cmd := exec.CommandContext(ctx, "nsenter", "--mount", "--pid", "--cgroup", "--net", "--uts", "--target", pid, "sh", "-ec", inside)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s\n%w: %s", script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (m systemdMachine) run(script string) string {
	m.t.Helper()
	out, err := m.try(testkit.Context(m.t), script)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

func (m systemdMachine) awaitOutput(script, want string) {
	m.t.Helper()
	testkit.Await(m.t, func(ctx context.Context) error {
		out, err := m.try(ctx, script)
		if err == nil && out != want {
			err = fmt.Errorf("%s: %q, want %q", script, out, want)
		}
		return err
	})
}

// checkVisit makes a visit and checks the count, which shows that earlier visits were kept.
func (m systemdMachine) checkVisit(want string) {
	m.t.Helper()
	if got := m.run("curl -sS localhost:8080"); got != want {
		m.t.Errorf("visit %s, want %s", got, want)
	}
}

// The systemd unit works when installed as docs/install.md describes, and the package can replace
// such a manual installation while it is serving, without losing a visit.
func TestPackageAndUnit(t *testing.T) {
	t.Parallel()
	testkit.Need(t, "curl", "curl")
	dir, name := t.TempDir(), filepath.Join(packagesDir(t), packageName)
	// An RPM file begins with these four bytes.
	if rpm, err := os.ReadFile(name + ".rpm"); err != nil || !bytes.HasPrefix(rpm, []byte("\xed\xab\xee\xdb")) {
		t.Errorf("no RPM package: %v", err)
	}
	if err := errors.Join(os.Link(pingdPath(t), filepath.Join(dir, "pingd")), os.Link(name+".deb", filepath.Join(dir, "pingd.deb"))); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"pingd.service", "pingd.conf"} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(readDocument(t, "docs/"+file)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := bootMachine(t, dir)

	// Install manually, without a secret. The watchdog restarts a process that hangs.
	m.run(`cd /mnt && install pingd /usr/local/bin/ && install -m 644 pingd.service /etc/systemd/system/ && install -m 644 pingd.conf /etc/
mkdir -p /etc/systemd/system/pingd.service.d && printf '[Service]\nWatchdogSec=2s\n' >/etc/systemd/system/pingd.service.d/test.conf
systemctl daemon-reload && systemctl enable --now pingd`)
	m.checkVisit("1")
	m.run("kill -STOP $(systemctl show pingd --value -p MainPID)")
	m.awaitOutput("systemctl show pingd --value -p NRestarts; systemctl show pingd --value -p StatusText", "1\nserving")
	m.checkVisit("2")
	m.run("rm /etc/systemd/system/pingd.service.d/test.conf && systemctl daemon-reload")

	// Install the package, then follow its hint to remove the manual installation.
	output := m.run(dpkg + "-i /mnt/pingd.deb")
	m.checkVisit("3")
	takeOver := regexp.MustCompile(`(?m)^  (rm /etc/systemd/system/pingd.service /usr/local/bin/pingd && .*)$`).FindStringSubmatch(output)
	if takeOver == nil {
		t.Fatalf("no hint about the manual installation in:\n%s", output)
	}
	m.run(takeOver[1])
	m.checkVisit("4")
	if got := m.run("ps -o user= -p $(systemctl show pingd --value -p MainPID); pingd version | cut -d ' ' -f 2; grep -c ^pingd: /etc/passwd"); got != "pingd\n1.2.3\n1" {
		t.Errorf("user, version and accounts of the service: %q", got)
	}

	// Add a secret, certificates, a log file, a privileged port and a virtual address.
	dropIn := regexp.MustCompile("(?s)```ini\n(.*?)```").FindStringSubmatch(readDocument(t, "docs/vip.md"))
	if dropIn == nil {
		t.Fatal("docs/vip.md has no drop-in for --vip")
	}
	m.run(`cat >/etc/systemd/system/pingd.service.d/vip.conf <<'END'
` + dropIn[1] + `END
ip link add wan type veth peer name lan && ip link set lan up && ip link set wan up && ip addr add 10.77.0.1/24 dev wan
(umask 077; head -c 24 /dev/urandom | base64 >/etc/pingd.secret)
cd /etc/pingd
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.crt -subj /CN=ca -days 2
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout node.key -out node.csr -subj /CN=node
printf 'subjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=serverAuth,clientAuth\n' >node.ext
openssl x509 -req -in node.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 -extfile node.ext -out node.crt
chgrp pingd node.key && chmod 640 node.key
cat >/etc/pingd.conf <<'END'
bind = 0.0.0.0
proxy-addr = :80
access-log = /var/log/pingd/access.log
tls-cert = /etc/pingd/node.crt
tls-key = /etc/pingd/node.key
tls-ca = /etc/pingd/ca.crt
vip = 10.77.0.100/24
END
systemctl daemon-reload && systemctl restart pingd`)
	m.awaitOutput("ip -brief addr show wan | grep -c 10.77.0.100", "1")
	if got := m.run("curl -sS http://10.77.0.100/"); got != "5" {
		t.Errorf("visit %s at the virtual address, want 5", got)
	}
	m.awaitOutput("grep -c 'GET 10.77.0.100' /var/log/pingd/access.log", "1")
	m.awaitOutput(`curl -sS --cacert /etc/pingd/ca.crt -H "Authorization: Bearer $(cat /etc/pingd.secret)" https://localhost:19999/metrics | grep -c '^node_timex_sync_status '`, "1")

	// A reload works without procps, and an upgrade consults policy-rc.d before it restarts the
	// service.
	const mainPID = "systemctl show pingd --value -p MainPID"
	before := m.run(mainPID)
	m.run(`rm /bin/kill; mv /var/log/pingd/access.log /var/log/pingd/access.log.1; systemctl reload pingd
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d`)
	m.awaitOutput("ls /var/log/pingd/access.log", "/var/log/pingd/access.log")
	if output := m.run(dpkg + "-i /mnt/pingd.deb; rm /usr/sbin/policy-rc.d"); !strings.Contains(output, "policy-rc.d forbids") || m.run(mainPID) != before {
		t.Errorf("the upgrade has restarted the service, or does not say why not:\n%s", output)
	}

	// A purge stops the service and deletes the settings, but keeps the data.
	m.run(dpkg + "-P pingd; test ! -e /etc/pingd.conf; test $(" + mainPID + ") = 0; rm /etc/pingd.secret")
	m.run(dpkg + "-i /mnt/pingd.deb; systemctl start pingd")
	m.checkVisit("6")
}
