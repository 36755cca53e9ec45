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

// These applications use libraries that keep queues, locks and rate limits in Redis, with their own
// Lua scripts and blocking commands. The Go programs are in apps/golang, which is a separate
// module, and the Node.js programs are in apps/node. The others use libraries from Debian packages.

// application is a program that takes the URL of a store as its last argument, and exits with
// status 0 if its work succeeds.
type application struct {
	name    string
	command func(t *testing.T) *exec.Cmd
}

var applications = []application{
	{"Asynq", goApplication("asynq")},
	{"redislock", goApplication("redislock")},
	{"BullMQ", nodeApplication("queue.mjs")},
	{"rate-limiter-flexible", nodeApplication("limiter.mjs")},
	{"Redlock", nodeApplication("redlock.mjs")},
	{"Celery", debianApplication("python3-celery", DebianPython, "-c", "import celery, redis", "apps/python/orders.py")},
	{"Sidekiq", debianApplication("ruby-sidekiq", "/usr/bin/ruby", "-e", "require 'sidekiq'", "apps/ruby/mails.rb")},
}

// TestApplications runs the applications concurrently on a cluster of three stores. They are spread
// over the stores, so that both the leader and the followers serve some of them.
func TestApplications(t *testing.T) {
	lab := procs.ForTest(t)
	program, err := buildPingd()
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
				cmd.Args = append(cmd.Args, "redis://:correct%20horse@"+cluster.Stores[i%3].Redis+"/0") // the password is the constant secret
				cmd.WaitDelay = time.Second
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%v\n%s", err, out)
				}
			})
		}
	})
}

// applicationContext returns a context with a timeout for one application, including the download
// of its libraries.
func applicationContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), npmTimeout)
	t.Cleanup(cancel)
	return ctx
}

func goApplication(name string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		t.Helper()
		path, err := procs.Build(applicationContext(t), t.TempDir(), "integration/clients/apps/golang/"+name)
		if err != nil {
			t.Fatal(err)
		}
		return exec.CommandContext(applicationContext(t), path)
	}
}

func nodeApplication(script string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		t.Helper()
		program, libraries, err := NPM(applicationContext(t), "apps/node")
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(applicationContext(t), program, filepath.Join("apps/node", script))
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(libraries, "node_modules"))
		return cmd
	}
}

// debianApplication runs a script whose libraries come from the Debian package name. It first
// checks that they are installed, by running the interpreter with option and probe.
func debianApplication(name, interpreter, option, probe, script string) func(*testing.T) *exec.Cmd {
	return func(t *testing.T) *exec.Cmd {
		t.Helper()
		if exec.CommandContext(applicationContext(t), interpreter, option, probe).Run() != nil {
			t.Fatal("install the Debian package " + name)
		}
		return exec.CommandContext(applicationContext(t), interpreter, script)
	}
}
