package host

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The cgroup names of each engine are recognized. An empty id means that the cgroup is no
// container. dockerID and podID are IDs of 64 hex digits.
func TestParseCgroupName(t *testing.T) {
	for _, tc := range []struct{ parent, name, id, engine string }{
		{"docker", dockerID, dockerID, "docker"},
		{"system.slice", "docker-" + dockerID + ".scope", dockerID, "docker"},
		{"pod1", "cri-containerd-" + podID + ".scope", podID, "containerd"},
		{"pod1", "crio-" + podID + ".scope", podID, "crio"},
		{"machine.slice", "libpod-" + podID + ".scope", podID, "podman"},
		{"kubepods", podID, podID, ""},
		{"", "lxc.payload.web", "web", "lxc"},
		{"lxc", "db", "db", "lxc"},
		{"machine.slice", "systemd-nspawn@box.service", "box", "nspawn"},
		{"system.slice", "docker.service", "", ""},
		{"system.slice", "docker-short.scope", "", ""},
		{"machine.slice", "libpod-conmon-" + podID + ".scope", "", ""},
		{"", strings.ToUpper(dockerID), "", ""},
		{"", "lxc.payload.", "", ""},
	} {
		id, engine, ok := parseCgroupName(tc.parent, tc.name)
		if ok != (tc.id != "") || (ok && (id != tc.id || engine != tc.engine)) {
			t.Errorf("parseCgroupName(%q, %q) = %q, %q, %v; want %q, %q", tc.parent, tc.name, id, engine, ok, tc.id, tc.engine)
		}
	}
}

// No parser of a cgroup file panics, whatever the input.
func FuzzCgroupFiles(f *testing.F) {
	for path, content := range readTree("cgroup-v1", "cgroup-v2") {
		if strings.HasPrefix(path, "sys/") {
			f.Add([]byte(content))
		}
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		var c Container
		for _, list := range [...][]cgroupFile{cgroupFilesV1, cgroupFilesV2} {
			for _, file := range list {
				file.parse(b, &c)
			}
		}
		parseContainerNet(b, &c)
		c.WorkingSet()
	})
}

// A process finds the ID of its own container in its mountinfo or cgroup file.
func TestOwnContainer(t *testing.T) {
	id := dockerID
	writeProcessDir := func(mountinfo, group string) string {
		dir := t.TempDir()
		for name, text := range map[string]string{"mountinfo": mountinfo, "cgroup": group} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	other := podID
	for name, tc := range map[string]struct{ mountinfo, group, want string }{
		"docker, own cgroup namespace":                {"1 2 3:4 / / rw - overlay overlay rw\n5 6 254:1 /var/lib/docker/containers/" + id + "/hostname /etc/hostname rw - ext4 /dev/vda rw\n", "0::/\n", id},
		"cgroupfs driver":                             {"", "12:memory:/docker/" + id + "\n0::/\n", id},
		"systemd driver":                              {"", "0::/system.slice/docker-" + id + ".scope\n", id},
		"no container":                                {"1 2 3:4 / / rw - ext4 /dev/vda rw\n", "0::/user.slice/session-1.scope\n", ""},
		"a directory of another container is mounted": {"5 6 254:1 /var/lib/docker/containers/" + other + "/x /logs rw - ext4 /dev/vda rw\n", "0::/\n", ""},
	} {
		if got := OwnContainerID(writeProcessDir(tc.mountinfo, tc.group)); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
	if got := OwnContainerID(filepath.Join(t.TempDir(), "none")); got != "" {
		t.Errorf("of a missing process: %q", got)
	}
}
