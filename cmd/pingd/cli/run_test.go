package cli

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

func allPortsFree(string) error { return nil }

// runPingd runs the program in this process, on a machine whose ports are all free.
func runPingd(t *testing.T, environ []string, args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	status = run(t.Context(), args, environ, allPortsFree, &out, &errs)
	return status, out.String(), errs.String()
}

// simulatedEnv returns an env that dials the simulated network and writes to out.
func simulatedEnv(t *testing.T, o config.Options, out io.Writer) *env {
	e := newEnv(o, strings.NewReader(""), out, out)
	e.dial = testkit.Dialer(t).DialContext
	return e
}

// packageDir is the working directory before any test changes it.
var packageDir, _ = os.Getwd()

// checkGolden compares an output with a file in testdata. With PINGD_TEST_UPDATE=1 it writes the file.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join(packageDir, "testdata", name+".golden")
	if os.Getenv("PINGD_TEST_UPDATE") != "" {
		writeFile(t, path, got, 0o644)
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the output differs from %s; PINGD_TEST_UPDATE=1 accepts it:\n%s", path, got)
	}
}

// writeFile writes a file with exactly this mode, whatever the umask is.
func writeFile(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}

// matches reports whether text matches a regular expression in which ^ and $ match at each line.
func matches(text, expr string) bool { return regexp.MustCompile("(?m)" + expr).MatchString(text) }

// The program exits with 0 on success, 1 on failure and 2 for invalid settings. out and errors must
// match its standard output and standard error; an empty expression matches anything.
func TestRunExitStatus(t *testing.T) {
	t.Chdir(t.TempDir())
	const nothing = `\A\z`
	for _, tt := range []struct {
		line        string
		status      int
		out, errors string // regular expressions
	}{
		{"--help", 0, `^usage:\n  pingd \[flags\]`, ""},
		{"version", 0, `^pingd \S+.* go1\.\d+\S* \w+/\w+$`, ""},
		{"--version", 0, `^pingd \S+.* go1`, ""},
		{"version --json", 0, `"go": "go1\.\d+`, ""},
		{"completion bash", 0, `^complete -F _pingd pingd$`, ""},
		{"completion tcsh", 2, "", `^hint: pingd completion bash$`},
		{"--check", 0, `^configuration ok$`, ""},
		{"--check --proxy-cert=/no/such/file", 1, "", "/no/such/file"},
		{"--check --access-log=/no/such/file", 0, `^configuration ok$`, "pingd: warning: --access-log=/no/such/file: no such file or directory for this user"},

		// Invalid command lines.
		{"--no-such", 2, nothing, "pingd: --no-such: unknown flag"},
		{"--raft-adr=:1", 2, nothing, `\Apingd: --raft-adr=:1: unknown flag\nhint: --raft-addr=:1\n\z`},
		{"stauts", 2, nothing, `^hint: pingd status$`},
		{"remove", 2, nothing, `^pingd: pingd remove: needs NAME$`},
		{"health --wait=2h", 2, nothing, `--wait=2h0m0s: must be from 0s to 1h`},
		{
			"--role=store --proxy-addr=:1", 2, nothing,
			`\Apingd: --proxy-addr: belongs to role proxy, which is not started\nhint: --role=store,proxy, or leave --proxy-addr out\n\z`,
		},

		// Listening beyond loopback without a secret.
		{
			"--role=store --bind=0.0.0.0", 2, nothing,
			`^pingd: --bind=0.0.0.0: without a secret, anyone who can reach 0.0.0.0:19999, 0.0.0.0:6379, 0.0.0.0:16379, 0.0.0.0:26379 .*\n` +
				`hint: --secret-file=pingd.secret, created with .* or --insecure in a closed network$`,
		},
		{"--role=store --bind=0.0.0.0 --insecure --check", 0, `^configuration ok$`, ""},

		// Missing files.
		{"restore none", 1, "", `^pingd: read none: no such file or directory$`},
		{"check none", 1, "", `^hint: pingd check DIR, `},
		{"recover --data=none", 1, "", `^hint: pingd recover --data=DIR, `},

		{"health --admin-addr=off", 1, "", "this command needs an admin listener"},
		{"top --admin-addr=off", 1, "", "this command needs an admin listener"},
	} {
		status, out, errs := runPingd(t, []string{"PINGD_NAME=n1"}, strings.Fields(tt.line)...)
		if status != tt.status || !matches(out, tt.out) || !matches(errs, tt.errors) {
			t.Errorf("pingd %s: status %d, output %q, errors %q", tt.line, status, out, errs)
		}
	}
}

// The help is what a new user reads first.
func TestHelpText(t *testing.T) {
	for name, args := range map[string][]string{"help": {"--help"}, "help-transfer": {"transfer", "-h"}} {
		status, out, _ := runPingd(t, nil, args...)
		if status != statusOK {
			t.Errorf("%q: status %d", args, status)
		}
		checkGolden(t, name, out)
	}
	if status, out, _ := runPingd(t, nil, "completion", "--help"); status != statusOK || strings.Contains(out, "flags") {
		t.Errorf("a command without flags: status %d\n%s", status, out)
	}
}

func TestAllMistakesAreReportedAtOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "some.conf", "# comment\nporxy-addr = :80\ncheck-fall = 0\n", 0o600)
	status, _, errs := runPingd(t, []string{"PINGD_LOG_LEVEL=loud", "PINGD_NAME=n1"}, "--bogus", "--check-rise=x", "--proxy-addr=8080", "--config=some.conf")
	if status != statusUsage {
		t.Errorf("status %d", status)
	}
	checkGolden(t, "several-mistakes", errs)
}

// --check prints each setting with its source, and never the secret. The output is a valid configuration file.
func TestCheckPrintsTheSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "pingd.conf", "backend = 127.0.0.1:9001 weight=3\nbackend = 127.0.0.1:9002\ncheck-fall = 9\nsecret-file = secret\n", 0o600)
	writeFile(t, "secret", "hush\n", 0o600)
	status, out, errs := runPingd(t, []string{"PINGD_CHECK_FALL=4"}, "--check", "--role=proxy", "--name=n1", "--config=pingd.conf", "--check-rise=3")
	if status != statusOK || errs != "" {
		t.Errorf("status %d, errors %q", status, errs)
	}
	checkGolden(t, "check", out)

	writeFile(t, "again.conf", strings.TrimPrefix(out, "configuration ok\n"), 0o600)
	status, out, errs = runPingd(t, nil, "--check", "--config=again.conf")
	if status != statusOK || !matches(out, `^backend = 127.0.0.1:9001 weight=3 +# again.conf:\d+$`) {
		t.Errorf("the output as a configuration file: status %d\n%s%s", status, out, errs)
	}
}

func TestCheckWarnsOfUnusablePorts(t *testing.T) {
	var errs bytes.Buffer
	denied := func(string) error { return syscall.EACCES }
	status := run(t.Context(), []string{"--check", "--name=n1", "--role=monitor", "--admin-addr=:80"}, nil, denied, io.Discard, &errs)
	if status != statusOK || !matches(errs.String(), `^pingd: warning: --admin-addr=127.0.0.1:80: permission denied; `) {
		t.Errorf("status %d, errors %q", status, &errs)
	}
}

// Variables that Kubernetes sets for a Service named pingd are ignored, a mistyped variable is a warning,
// and PINGD_SECRET is read.
func TestEnvironmentVariables(t *testing.T) {
	t.Chdir(t.TempDir())
	status, out, errs := runPingd(t, []string{
		"PINGD_PORT=tcp://10.0.0.1:8080", "PINGD_SERVICE_HOST=10.0.0.1", "PINGD_PORT_8080_TCP_ADDR=10.0.0.1", "PINGD_PORXY_ADDR=:80", "PINGD_SECRET=hush",
	}, "--check", "--name=n1")
	const warning = "pingd: warning: environment variable PINGD_PORXY_ADDR is not a setting of pingd; did you mean PINGD_PROXY_ADDR?\n"
	if status != statusOK || errs != warning || !matches(out, `^# secret: set$`) || strings.Contains(out, "hush") {
		t.Errorf("status %d\n%s%s", status, out, errs)
	}
	status, out, errs = runPingd(t, []string{"PINGD_SECRET=hush"}, "--check", "--name=n1", "--role=store", "--bind=0.0.0.0")
	if status != statusOK || strings.Contains(out, "hush") {
		t.Errorf("listening beyond loopback with a secret: status %d\n%s%s", status, out, errs)
	}
}

func TestSecretFileThatAllCanRead(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "secret", "hush\n", 0o644)
	status, _, errs := runPingd(t, []string{"PINGD_SECRET="}, "--check", "--name=n1", "--secret-file=secret")
	if status != statusOK || !strings.Contains(errs, "secret file secret is readable by all users of this machine; chmod o-r secret") {
		t.Errorf("status %d, errors %q", status, errs)
	}
}

// runCommand runs a subcommand on the simulated network, and returns what it prints.
func runCommand(t *testing.T, args ...string) (status int, output string) {
	t.Helper()
	loaded := loadArgs(args...)
	if loaded.Problems != nil {
		t.Fatal(loaded.Problems)
	}
	var out bytes.Buffer
	status = exitStatusFor(&out, loaded.Command.(command).Run(t.Context(), simulatedEnv(t, loaded.Options, &out)))
	return status, out.String()
}

func TestCommandsWithoutAdminListener(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr := "--admin-addr=" + testkit.Addr(t)
		for line, want := range map[string]string{
			"health":     `connection refused\nhint: this checks the process on this machine; use --admin-addr=HOST:PORT for another process$`,
			"top --once": `^hint: use --admin-addr=HOST:PORT with the admin listener of a process with role monitor$`,
		} {
			if status, out := runCommand(t, append(strings.Fields(line), addr)...); status != statusFailed || !matches(out, want) {
				t.Errorf("pingd %s: status %d\n%s", line, status, out)
			}
		}
	})
}

// pingd health retries until the process is healthy or --wait has passed.
func TestHealthWaits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		began := time.Now()
		status, out := runCommand(t, "health", "--wait=10s", "--admin-addr="+testkit.Addr(t))
		if status != statusFailed || !strings.Contains(out, "connection refused") || time.Since(began) != 10*time.Second {
			t.Errorf("without a process: status %d after %v\n%s", status, time.Since(began), out)
		}

		began = time.Now()
		srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if time.Since(began) < 5*time.Second {
				http.Error(w, "store: no leader known", http.StatusServiceUnavailable)
			}
		}))
		status, out = runCommand(t, "health", "--ready", "--wait=10s", "--admin-addr="+srv.Listener.Addr().String())
		if status != statusOK || out != "ok\n" || time.Since(began) != 5*time.Second {
			t.Errorf("a process that is ready after 5s: status %d after %v\n%s", status, time.Since(began), out)
		}
	})
}
