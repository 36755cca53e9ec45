//go:build e2e

package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// Applications whose libraries keep queues, locks and limits in Redis, with their own Lua
// scripts and blocking commands: Go's in apps/golang, a module of its own, npm's in apps/node,
// and those of Debian packages.

// application is a program that exits with 0 once its work on a server is done, whose URL it
// gets as its last argument.
type application struct {
	name    string
	command func(t *testing.T) *exec.Cmd
}

var applications = []application{
	{"Asynq", golang("asynq")},
	{"redislock", golang("redislock")},
	{"BullMQ", node("queue.mjs")},
	{"rate-limiter-flexible", node("limiter.mjs")},
	{"Redlock", node("redlock.mjs")},
	{"Celery", debian("python3-celery", DebianPython, "-c", "import celery, redis", "apps/python/orders.py")},
	{"Sidekiq", debian("ruby-sidekiq", "/usr/bin/ruby", "-e", "require 'sidekiq'", "apps/ruby/mails.rb")},
}

// TestApplications runs the applications side by side on a cluster of three stores. Each talks
// to a store of its own, so that leader and followers both serve some.
func TestApplications(t *testing.T) {
	lab := procs.ForTest(t)
	program, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	ctx := testkit.Context(t)
	cluster, err := procs.StartCluster(ctx, lab, procs.ClusterConfig{Binary: program, Stores: 3, Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	t.Run("all", func(t *testing.T) {
		for i, app := range applications {
			t.Run(app.name, func(t *testing.T) {
				t.Parallel()
				cmd := app.command(t)
				cmd.Args = append(cmd.Args, "redis://:correct%20horse@"+cluster.Stores[i%3].Redis+"/0")
				cmd.WaitDelay = time.Second
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%v\n%s", err, out)
				}
			})
		}
	})
}

// applicationTime returns a context that bounds one application, the download of its libraries
// included.
func applicationTime(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), npmTimeout)
	t.Cleanup(cancel)
	return ctx
}

func golang(name string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		t.Helper()
		path, err := procs.Build(applicationTime(t), t.TempDir(), "integration/clients/apps/golang/"+name)
		if err != nil {
			t.Fatal(err)
		}
		return exec.CommandContext(applicationTime(t), path)
	}
}

func node(script string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		t.Helper()
		program, libraries, err := NPM(applicationTime(t), "apps/node")
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(applicationTime(t), program, filepath.Join("apps/node", script))
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(libraries, "node_modules"))
		return cmd
	}
}

// debian is a script whose interpreter finds the libraries of a Debian package; option and
// probe load them.
func debian(name, interpreter, option, probe, script string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		t.Helper()
		if exec.CommandContext(applicationTime(t), interpreter, option, probe).Run() != nil {
			t.Fatal("install the Debian package " + name)
		}
		return exec.CommandContext(applicationTime(t), interpreter, script)
	}
}
