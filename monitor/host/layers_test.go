package host

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pingd/monitor/series"
)

// stackedMachine returns a sample of a machine that writes to a logical volume on a partition of a
// disk, and sends through a bridge over a bond of two network cards. One of its four cores is
// offline. The sample is taken at second step. In each second, the machine writes 1 MiB (2048
// sectors) and receives and sends 1000 bytes.
func stackedMachine(t *testing.T, step int) Sample {
	t.Helper()
	f := tree{"proc/1/x": "", "proc/stat": fmt.Sprintf("cpu %d 0 0 %d\ncpu0 %d 0 0 %d\ncpu1 0 0 0 %d\ncpu3 0 0 0 %d\n", step*50, step*250, step*50, step*50, step*100, step*100)}
	for _, d := range []string{"sda", "sda1", "dm-0", "zram0"} {
		f["proc/diskstats"] += fmt.Sprintf("8 0 %s 1 0 0 0 %d 0 %d 0 0 0 0\n", d, 1+step, step*2048)
		f["sys/class/block/"+d+"/size"] = "1"
	}
	f["sys/class/block/sda1/partition"], f["sys/class/block/dm-0/slaves/sda1/size"] = "1", "1"
	for _, n := range []string{"lo", "eth0", "eth1", "bond0", "br0", "wg0", "vlan7"} {
		bytes := step * 1000
		if strings.HasPrefix(n, "eth") {
			bytes /= 2
			f["sys/class/net/"+n+"/device/vendor"] = "1"
		}
		f["proc/1/net/dev"] += fmt.Sprintf(" %s: %d 1 0 0 0 0 0 0 %d 1 0 0 0 0 0 0\n", n, bytes, bytes)
		f["sys/class/net/"+n+"/mtu"] = "1500"
	}
	s := NewSampler(f.write(t))
	t.Cleanup(s.Close)
	var out Sample
	s.Read(time.Unix(int64(step), 0), &out)
	return out
}

// Sums count each byte once, however devices are stacked.
func TestStackedDevices(t *testing.T) {
	old, now := stackedMachine(t, 1), stackedMachine(t, 2)
	ring := recorded(t, func(r *series.Recorder) { Record(r, &old, &now) })
	// A name that starts with "-" must have no value.
	expect(t, ring, map[string]float64{
		"disk.write": 1 << 20, "disk.dm-0.write": 1 << 20, "disk.sda1.write": 1 << 20, "-disk.zram0.write": 0, "net.rx": 1000, "net.tx": 1000, "net.br0.rx": 1000,
		"cpu.core.0": 50, "-cpu.core.2": 0, "cpu.core.3": 0,
	})
	var parts []string
	for i := range now.Disks {
		if now.Disks[i].IsPartition(now.Disks) {
			parts = append(parts, now.Disks[i].Name)
		}
	}
	if fmt.Sprint(parts) != "[sda1]" {
		t.Errorf("partitions %s", parts)
	}
}

// A disk that is mounted at a container engine's directory is listed, but mounts below it are not.
func TestMountsOfEngines(t *testing.T) {
	var points []string
	for _, m := range parseMounts(`1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 8:2 / /var/lib/docker rw - ext4 /dev/sdb1 rw
3 2 8:3 / /var/lib/docker/volumes/x rw - ext4 /dev/sdc1 rw
4 1 8:4 / /srv rw - xfs /dev/sdd1 rw
`) {
		points = append(points, m.point)
	}
	if fmt.Sprint(points) != "[/ /srv /var/lib/docker]" {
		t.Errorf("file systems %s", points)
	}
}

// If a cgroup has no process of its own, the first process of its child group "container" is used.
func TestFirstProcess(t *testing.T) {
	_, sys := tree{"proc/x": "", "sys/a/cgroup.procs": "7\n8\n", "sys/b/cgroup.procs": "", "sys/b/container/cgroup.procs": "9\n", "sys/c/cgroup.procs": ""}.write(t)
	for group, want := range map[string]string{"a": "7", "b": "9", "c": "", "gone": ""} {
		if got := firstProcess(filepath.Join(sys, group), true /* deep */); got != want {
			t.Errorf("%s: %q, want %q", group, got, want)
		}
	}
}
