package procs

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"pingd/integration/testkit"
)

// LAN is a network of Machines on one switch, with the addresses that the manual uses: 10.0.0.0/24.
// Unlike a Network, it has no connection to the host of the test or to anything else. The test
// reaches it through Machine.Dial and Machine.Run.
//
//	lan := procs.NewLAN(t)
//	h1, h2 := lan.AddMachine("h1"), lan.AddMachine("h2") // 10.0.0.1, 10.0.0.2
//	h1.Install(binary, "pingd")
//	h1.AttachDisk(512)
//	service, err := h1.Start(ctx, "pingd", "pingd --config=/etc/pingd.conf --data=/var/lib/pingd")
//	output, err := h2.Run(ctx, "curl h1:8080")
//
// A LAN needs root, and is removed with all its processes when the test ends.
type LAN struct {
	Machines []*Machine

	t        testkit.TB
	lab      *Lab
	name     string // the prefix of the names of its network namespaces
	switchNS string // the network namespace of the switch
	disksDir string // a shared mount, so that machines see the disks that are mounted below it later
}

// removeLAN kills the processes in the network namespaces whose names begin with $1, and deletes
// these namespaces.
const removeLAN = `
for path in /run/netns/"$1"-*; do
	[ -e "$path" ] || continue
	for pid in $(ip netns pids "${path##*/}"); do kill -9 "$pid" 2>/dev/null; done
	ip netns del "${path##*/}" || exit 1
done`

// NewLAN creates a switch without machines.
func NewLAN(t testkit.TB) *LAN {
	t.Helper()
	testkit.Need(t, "ip", "iproute2")
	testkit.Need(t, "nft", "nftables")
	testkit.Need(t, "nsenter", "util-linux")
	testkit.NeedRoot(t)
	lan := &LAN{t: t, name: fmt.Sprintf("pgd%08x", rand.Uint32())}
	lan.switchNS = lan.name + "-switch"
	lan.disksDir = t.TempDir()
	AtEnd(t, `! mountpoint -q "$1" || umount -l "$1"`, lan.disksDir)
	if err := runProgram("mount", "--bind", "--make-shared", lan.disksDir, lan.disksDir); err != nil {
		t.Fatalf("create a directory for disks: %v", err)
	}
	lan.lab = ForTest(t)
	AtEnd(t, removeLAN, lan.name)
	if err := ip("netns", "add", lan.switchNS); err != nil {
		t.Fatalf("create a switch: %v", err)
	}
	if err := ipBatch(lan.switchNS, "link add br0 up type bridge"); err != nil {
		t.Fatalf("create a switch: %v", err)
	}
	return lan
}

// AddMachine creates a machine that is powered on. The first machine has the address 10.0.0.1, the
// second 10.0.0.2, and so on. The name is added to /etc/hosts of every machine.
func (lan *LAN) AddMachine(name string) *Machine {
	lan.t.Helper()
	m, err := newMachine(lan, name, len(lan.Machines)+1)
	if err != nil {
		lan.t.Fatalf("create the machine %s: %v", name, err)
	}
	lan.Machines = append(lan.Machines, m)
	hosts := "127.0.0.1 localhost\n::1 localhost\n"
	for _, m := range lan.Machines {
		hosts += m.IP + " " + m.Name + "\n"
	}
	for _, m := range lan.Machines {
		m.WriteFile("/etc/hosts", hosts, 0o644)
	}
	return m
}

// ipBatch runs commands of ip(8) in a network namespace.
func ipBatch(namespace string, commands ...string) error {
	return runProgram("sh", "-c", `printf '%s\n' "$2" | ip -n "$1" -batch -`, "sh", namespace, strings.Join(commands, "\n"))
}
