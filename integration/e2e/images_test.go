//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// Anyone can verify a published image: the same source gives the same binary and layers anywhere.
func TestImagesAreReproducible(t *testing.T) {
	t.Parallel()
	needDocker(t)
	// Build the images' root file system twice: from this checkout, and from a copy in another directory.
	first, err := rootfs()
	if err != nil {
		t.Fatal(err)
	}
	elsewhere := filepath.Join(t.TempDir(), "a", "longer", "path")
	if err := os.CopyFS(elsewhere, goSources{os.DirFS(moduleRoot)}); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(elsewhere, ".ci", "release"), 0o755); err != nil {
		t.Fatal(err)
	}
	second, err := releaseRootfs(elsewhere)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(first, second) {
		t.Errorf("builds in two directories differ (%d and %d bytes)", len(first), len(second))
	}
	layers := func(dir string) string {
		return docker(t, "inspect", "-f", "{{json .RootFS.Layers}}", buildImage(t, dir, "store", "--no-cache"))
	}
	if a, b := layers(buildContext(t)), layers(buildContext(t)); a != b {
		t.Errorf("layers %s in one directory, %s in another", a, b)
	}
}

// Every image is small, runs without root, contains nothing but the binary, has a health check, and
// reports which settings it needs.
func TestImages(t *testing.T) {
	t.Parallel()
	needDocker(t)
	dir := buildContext(t)
	const maxSize = 40 << 20
	// Each role has an image. The map holds the variable that its container must ask for.
	for role, requiredSetting := range map[string]string{
		"store": "PINGD_SECRET=", "monitor": "PINGD_SECRET=", "all": "PINGD_SECRET=",
		"counter": "PINGD_JOIN=", "sentinel": "PINGD_JOIN=", "proxy": "PINGD_BACKEND=",
	} {
		image := buildImage(t, dir, role, "--build-arg", "VERSION=1.2.3")
		var info []struct {
			Size   int64
			Config struct {
				User, WorkingDir string
				Env, Entrypoint  []string
				Volumes          map[string]any
				Healthcheck      struct{ Test []string }
				Labels           map[string]string
			}
		}
		if err := json.Unmarshal([]byte(docker(t, "image", "inspect", image)), &info); err != nil {
			t.Fatal(err)
		}
		c := info[0].Config
		runsAsNonRoot := c.User == "65532:65532"
		hasHealthCheck := strings.Join(c.Healthcheck.Test, " ") == "CMD /pingd health"
		if info[0].Size > maxSize || !runsAsNonRoot || !hasHealthCheck || c.Labels["org.opencontainers.image.version"] != "1.2.3" {
			t.Errorf("%s: %+v", role, info[0])
		}
		wantVolume := role == "store" || role == "monitor" || role == "all"
		if hasVolume := c.Volumes["/data"] != nil; hasVolume != wantVolume {
			t.Errorf("%s: volumes %v", role, c.Volumes)
		}
		// Without settings, the container exits with a hint about the missing setting.
		out, err := exec.CommandContext(testkit.Context(t), dockerCLI, "run", "--rm", "--read-only", image).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "hint: "+requiredSetting) {
			t.Errorf("%s without settings: %v\n%s", role, err, out)
		}
	}
	container := docker(t, "create", "--name", "pingd-"+imageTag(), buildImage(t, dir, "all"))
	defer docker(t, "rm", "-v", container)
	list, err := exec.CommandContext(testkit.Context(t), "sh", "-c", dockerCLI+" export "+container+" | tar -t | grep -v -e '^dev/' -e '^etc/' -e '^proc/' -e '^sys/'").Output()
	if err != nil || strings.Join(strings.Fields(string(list)), " ") != ".dockerenv data/ pingd" {
		t.Errorf("the image holds %q, %v", list, err)
	}
}

// Users can run all roles in one container with a read-only root file system and a password.
func TestImageOfWholeStack(t *testing.T) {
	t.Parallel()
	needDocker(t)
	image := buildImage(t, buildContext(t), "all")
	id := docker(t, "run", "-d", "--read-only", "--cap-drop=ALL", "-e", "PINGD_SECRET=hush", "-p", "127.0.0.1::8080", image)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s", docker(t, "logs", id))
		}
		_ = exec.Command(dockerCLI, "rm", "-f", "-v", id).Run()
	})
	url := func() string { return "http://" + strings.Split(docker(t, "port", id, "8080"), "\n")[0] + "/" }
	awaitBody(t, url(), "1") // the first visit
	testkit.Await(t, func(ctx context.Context) error {
		if state := docker(t, "inspect", "-f", "{{.State.Health.Status}}", id); state != "healthy" {
			return fmt.Errorf("container is %s", state)
		}
		return nil
	})
	// A command in the container uses the same settings.
	if out := docker(t, "exec", id, "/pingd", "status"); !strings.Contains(out, "1 of 1 members alive") {
		t.Errorf("status in the container:\n%s", out)
	}
	docker(t, "restart", "--time=30", id)
	awaitBody(t, url(), "2") // the count has survived the restart
}
