package procs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
)

// DataDir is the data directory of the shipped systemd unit.
const DataDir = "/var/lib/pingd"

// Machine is a computer in a LAN, on which commands of the manual run unchanged. It has its own host
// name, its own network stack with the interface eth0, an empty /run, and private copy-on-write views
// of /etc, /usr, /var/lib and /var/log. It shares all other directories with the test, and it has no
// service manager.
//
// The files and the host name live in namespaces that one idle process keeps for the whole test. The
// network namespace is separate, because a machine that loses power must forget its sockets, addresses
// and firewall rules: PowerOn creates a new one.
//
// Methods that set a machine up fail the test. The other methods return errors.
type Machine struct {
	Name string
	IP   string
	MAC  string
	Home string // the working directory of commands, at the same path for the test
	Disk *Disk  // nil before AttachDisk

	lan    *LAN
	netNS  string   // the name of the network namespace
	port   string   // the machine's interface on the switch
	keeper *Process // keeps the mount and UTS namespaces
}

// keepNamespaces sets up the files of the machine $1, with the changes in the directory $2, and waits.
// The empty /run hides the sockets of the host's service manager and container engine.
const keepNamespaces = `
echo "$1" >/proc/sys/kernel/hostname
mount -t tmpfs tmpfs "$2"
for dir in /etc /usr /var/lib /var/log; do
	mkdir -p "$2/upper$dir" "$2/work$dir"
	mount -t overlay -o "lowerdir=$dir,upperdir=$2/upper$dir,workdir=$2/work$dir" overlay "$dir"
done
mkdir -p "$2/run/netns"
mount --rbind /run/netns "$2/run/netns"
mount --rbind "$2/run" /run
rm -rf /etc/hosts /etc/hostname /etc/resolv.conf /etc/pingd /etc/pingd.* /var/lib/pingd
echo "$1" >/etc/hostname
echo "nameserver 127.0.0.1" >/etc/resolv.conf
echo ready
exec sleep infinity`

func newMachine(lan *LAN, name string, number int) (*Machine, error) {
	m := &Machine{
		Name: name, IP: fmt.Sprintf("10.0.0.%d", number), MAC: fmt.Sprintf("02:00:00:00:00:%02x", number),
		lan: lan, netNS: fmt.Sprintf("%s-%d", lan.name, number), port: fmt.Sprintf("p%d", number),
	}
	changes, err := lan.lab.Dir(name + "-changes")
	if err != nil {
		return nil, err
	}
	if m.Home, err = lan.lab.Dir(name); err != nil {
		return nil, err
	}
	ctx := testkit.Context(lan.t)
	m.keeper, err = lan.lab.Start(ctx, Spec{
		Name: name, Path: "unshare",
		Args: []string{"--mount", "--uts", "--propagation=slave", "sh", "-ec", keepNamespaces, "sh", name, changes},
	})
	if err != nil {
		return nil, err
	}
	err = m.keeper.WaitReady(ctx, func(context.Context) error {
		if m.keeper.Tail(1) != "ready" {
			return errNotYet
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return m, m.connect()
}

// connect creates the network namespace and its cable to the switch.
func (m *Machine) connect() error {
	if err := ip("netns", "add", m.netNS); err != nil {
		return err
	}
	err := ipBatch(m.lan.switchNS,
		fmt.Sprintf("link add %s type veth peer name eth0 address %s netns %s", m.port, m.MAC, m.netNS),
		fmt.Sprintf("link set %s master br0 up", m.port))
	if err != nil {
		return err
	}
	return ipBatch(m.netNS, "link set lo up", "address add "+m.IP+"/24 dev eth0", "link set eth0 up")
}

// AttachDisk gives the machine a Disk of so many MiB at DataDir. A store needs about 400 MiB.
func (m *Machine) AttachDisk(mib int64) {
	t := m.lan.t
	t.Helper()
	m.Disk = NewDisk(t, filepath.Join(m.lan.disksDir, m.Name), mib)
	t.Cleanup(func() { // before the disk is unmounted
		if err := m.killProcesses(); err != nil {
			t.Errorf("stop %s: %v", m.Name, err)
		}
	})
	// A link rather than a mount, which would keep the file system in use during Disk.Remount.
	data := filepath.Join(m.Disk.Dir, "pingd")
	if err := errors.Join(os.Mkdir(data, 0o700), os.Symlink(data, m.Path(DataDir))); err != nil {
		t.Fatalf("attach a disk to %s: %v", m.Name, err)
	}
	if err := runProgram("sync", "--file-system", data); err != nil {
		t.Fatalf("attach a disk to %s: %v", m.Name, err)
	}
}

// Path returns the path at which the test finds a file of the machine.
func (m *Machine) Path(path string) string {
	return fmt.Sprintf("/proc/%d/root%s", m.keeper.PID(), path)
}

// WriteFile writes a file of the machine, and creates its directory if necessary.
func (m *Machine) WriteFile(path, content string, mode fs.FileMode) {
	m.lan.t.Helper()
	path = m.Path(path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), mode)); err != nil {
		m.lan.t.Fatalf("write a file on %s: %v", m.Name, err)
	}
}

// ReadFile returns the content of a file of the machine.
func (m *Machine) ReadFile(path string) string {
	m.lan.t.Helper()
	content, err := os.ReadFile(m.Path(path))
	if err != nil {
		m.lan.t.Fatalf("read a file on %s: %v", m.Name, err)
	}
	return string(content)
}

// Install makes a program available as /usr/local/bin/NAME. It replaces an earlier version.
func (m *Machine) Install(program, name string) {
	m.lan.t.Helper()
	link := m.Path("/usr/local/bin/" + name)
	if err := errors.Join(os.RemoveAll(link), os.Symlink(program, link)); err != nil {
		m.lan.t.Fatalf("install %s on %s: %v", name, m.Name, err)
	}
}

// shell returns the command line that runs a script on the machine.
func (m *Machine) shell(script string) []string {
	return []string{
		"nsenter", "--target=" + strconv.Itoa(m.keeper.PID()), "--mount", "--uts", "ip", "netns", "exec", m.netNS,
		"env", "--chdir=" + m.Home, "HOME=" + m.Home, "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"sh", "-ec", script,
	}
}

// Run runs a shell script as root and returns its standard output and standard error. The script
// stops at the first command that fails; the error then includes the output.
func (m *Machine) Run(ctx context.Context, script string) (string, error) {
	args := m.shell(script)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = baseEnv()
	cmd.WaitDelay = testkit.Patience / 10 // a child of a cancelled script may keep the output open
	output, err := cmd.CombinedOutput()
	if err != nil {
		return string(output), fmt.Errorf("on %s: %s: %w\n%s", m.Name, strings.TrimSpace(script), err, output)
	}
	return string(output), nil
}

// Start starts a command line in the background, as a service manager does. The Process is the
// program itself, so it receives signals, and Process.Restart works after PowerOn. The name
// identifies its log; env has the form KEY=VALUE.
func (m *Machine) Start(ctx context.Context, name, command string, env ...string) (*Process, error) {
	args := m.shell("exec " + command)
	return m.lan.lab.Start(ctx, Spec{Name: m.Name + "-" + name, Path: args[0], Args: args[1:], Env: env, Dir: m.Home})
}

// Dial opens a connection from this machine. The host is an IP address or the name of a machine.
func (m *Machine) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(m.lan.Machines, func(other *Machine) bool { return other.Name == host }); i >= 0 {
		host = m.lan.Machines[i].IP
	}
	if net.ParseIP(host) == nil { // the dialer would ask the DNS of the host
		return nil, fmt.Errorf("dial %s from %s: no machine has this name", address, m.Name)
	}
	// Dialing within InNetwork would occupy a thread for as long as the peer is silent.
	dialer := net.Dialer{Control: func(_, _ string, conn syscall.RawConn) error {
		var errReplace error
		errControl := conn.Control(func(fd uintptr) { errReplace = m.replaceSocket(int(fd)) })
		return errors.Join(errControl, errReplace)
	}}
	return dialer.DialContext(ctx, network, net.JoinHostPort(host, port))
}

// replaceSocket replaces an unused socket by one of the same kind that belongs to the machine.
func (m *Machine) replaceSocket(fd int) error {
	domain, errDomain := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	kind, errKind := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	if err := errors.Join(errDomain, errKind); err != nil {
		return err
	}
	return m.InNetwork(func() error {
		socket, err := unix.Socket(domain, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		return errors.Join(unix.Dup3(socket, fd, unix.O_CLOEXEC), unix.Close(socket))
	})
}

// InNetwork calls f in the machine's network namespace. Sockets that f opens belong to the machine,
// but those of goroutines that f starts do not.
func (m *Machine) InNetwork(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Gettid() == os.Getpid() {
		// The namespace of the main thread counts as the namespace of the whole process. While this
		// goroutine occupies that thread, the next one gets another.
		result := make(chan error)
		go func() { result <- m.InNetwork(f) }()
		return <-result
	}
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	namespace, err := os.Open("/run/netns/" + m.netNS)
	if err == nil {
		err = errors.Join(unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET), namespace.Close())
	}
	if err != nil {
		return fmt.Errorf("enter the network of %s: %w", m.Name, err)
	}
	defer func() {
		if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(fmt.Sprintf("leave the network of %s: %v", m.Name, err)) // other goroutines would run in it
		}
	}()
	return f()
}
