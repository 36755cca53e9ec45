package host

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// The expected values in this file come from machine, the recorded /proc and /sys in
// testdata/machine.txtar. Its method write puts the files into a temporary directory.

// Only file systems on local disks are listed, and octal escapes in their paths are decoded.
func TestMounts(t *testing.T) {
	got := parseMounts(machine["proc/1/mountinfo"])
	want := []mount{
		{point: "/", fs: "ext4", device: "/dev/vda1"},
		{point: "/mnt/again", fs: "xfs", device: "/dev/nvme0n1p1"},
	}
	// Of two mounts of one device, the one with the shorter path is kept.
	if !reflect.DeepEqual(got, want) {
		t.Errorf("mounts\n got %+v\nwant %+v", got, want)
	}
	if got := unescapeMountField(`/srv/my\040data\134x\9`); got != `/srv/my data\x\9` {
		t.Errorf("unescaped %q", got)
	}
	if got := unescapeMountField(`\377`); got != "\uFFFD" {
		t.Errorf("an invalid byte: %q", got)
	}
}

// Without Roots.Root, the file systems can be measured only through the root directory of process
// 1.
func TestSpacesSeenFromAContainer(t *testing.T) {
	proc, sys := machine.write(t)
	if all, err := (Roots{Proc: proc, Sys: sys}).Spaces(); err == nil {
		t.Errorf("spaces %+v without access to the machine's root", all)
	}
	// It works with permission to read the root directory of process 1.
	root := filepath.Join(proc, "1/root")
	if err := os.MkdirAll(filepath.Join(root, "mnt/again"), 0o755); err != nil {
		t.Fatal(err)
	}
	all, err := (Roots{Proc: proc, Sys: sys}).Spaces()
	if err != nil || len(all) != 2 || all[1].Mount != "/mnt/again" || all[1].Device != "/dev/nvme0n1p1" || all[0].Size == 0 {
		t.Errorf("spaces %+v, %v", all, err)
	}
	if _, err := (Roots{Proc: t.TempDir()}).Spaces(); err == nil {
		t.Error("no error without mountinfo")
	}
}

func TestSpaceUsed(t *testing.T) {
	// 100 blocks, 20 free, 5 of them reserved for root: df shows 84 %.
	s := Space{Size: 100, Free: 20, Avail: 15}
	if u := s.Used(); u < 0.842 || u > 0.843 {
		t.Errorf("used %v", u)
	}
	if u := (&Space{}).Used(); u != 0 {
		t.Errorf("used %v of an empty file system", u)
	}
}

// A chip is named after its bus and device if it has a device link, and otherwise by its name file.
func TestTemperatures(t *testing.T) {
	proc, sys := machine.write(t)
	device := filepath.Join(sys, "devices/platform/coretemp.0")
	if err := os.MkdirAll(device, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(device, filepath.Join(sys, "class/hwmon/hwmon0/device")); err != nil {
		t.Fatal(err)
	}
	got := Roots{Proc: proc, Sys: sys}.Temperatures()
	want := []Temperature{
		{Chip: "nvme", Sensor: "temp1", Label: "temp1", Celsius: -5},
		{Chip: "platform_coretemp_0", Sensor: "temp1", Label: "Package id 0", Celsius: 41.5, Limit: 100},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("temperatures\n got %+v\nwant %+v", got, want)
	}
	if none := (Roots{Sys: t.TempDir()}).Temperatures(); none != nil {
		t.Errorf("temperatures %v of a machine without sensors", none)
	}
}

func TestInterfaces(t *testing.T) {
	proc, sys := machine.write(t)
	got := Roots{Proc: proc, Sys: sys}.Interfaces()
	want := []Interface{
		{Name: "eth0", Up: true, Speed: 125_000_000, MTU: 1500},
		{Name: "lo", MTU: 65536},
		{Name: "veth12"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("interfaces\n got %+v\nwant %+v", got, want)
	}
}

// Sensors get distinct names, because duplicate metrics make a scrape fail.
func TestDuplicateSensors(t *testing.T) {
	sys := t.TempDir()
	for file, text := range map[string]string{
		"hwmon0/name": "acpitz", "hwmon0/temp1_input": "41000", "hwmon0/temp2_input": "43000",
		"hwmon1/name": "acpitz", "hwmon1/temp1_input": "42000", "hwmon1/temp1_crit": "x",
		"hwmon2/name": "acpitz", "hwmon2/temp1_input": "-1500",
		"hwmon3/name": "\xff\xfe", "hwmon3/temp1_input": "1",
		"hwmon4/temp1_input": "hot",
	} {
		path := filepath.Join(sys, "class/hwmon", file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got := map[string]float64{}
	for _, s := range (Roots{Sys: sys}).Temperatures() {
		name := s.Chip + " " + s.Sensor
		if _, again := got[name]; again {
			t.Errorf("%s is listed twice", name)
		}
		got[name] = s.Celsius
	}
	want := map[string]float64{
		"acpitz temp1": 41, "acpitz temp2": 43, "acpitz_hwmon1 temp1": 42, "acpitz_hwmon2 temp1": -1.5, "hwmon3 temp1": 0.001,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
