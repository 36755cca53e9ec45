//go:build e2e

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
)

// completionScript returns a shell's path and a file with its completion script.
func completionScript(t *testing.T, name string) (path, script string) {
	t.Helper()
	path = testkit.Need(t, name, name)
	script = filepath.Join(t.TempDir(), "_pingd")
	if err := os.WriteFile(script, []byte(config.Completion(name, &commands{})), 0o600); err != nil {
		t.Fatal(err)
	}
	return path, script
}

// runShell runs a shell without the user's settings and returns the words of its output. Its
// working directory holds the file a.conf and the directory a.d, for completing names.
func runShell(t *testing.T, path string, args ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Env = append(os.Environ(), "HOME="+t.TempDir())
	cmd.Dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(cmd.Dir, "a.conf"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(cmd.Dir, "a.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", path, err, out)
	}
	return strings.Fields(string(out))
}

// completions lists what a user types, and what must and must not be offered.
var completions = []struct {
	typed    []string // the last word is incomplete
	want     []string // must be offered
	never    string   // must not be offered
	exact    bool     // nothing but the words in want may be offered
	bashOnly bool     // typed is split at "=", as readline does
}{
	{typed: []string{"ba"}, want: []string{"backup"}, exact: true},
	{typed: []string{""}, want: []string{"status", "completion", "health"}, never: "start"},
	{typed: []string{"--che"}, want: []string{"--check-rise", "--check"}, never: "--role"},
	{typed: []string{"--role", "st"}, want: []string{"store"}, exact: true},
	{typed: []string{"--role", "=", "store,p"}, want: []string{"store,proxy"}, exact: true, bashOnly: true},
	{typed: []string{"--log-level", ""}, want: []string{"debug", "info", "warn", "error"}, never: "status"},
	{typed: []string{"--log-level", "="}, want: []string{"debug", "info", "warn", "error"}, never: "status", bashOnly: true},
	{typed: []string{"--insecure", "sta"}, want: []string{"status"}, exact: true},
	{typed: []string{"--config", "a"}, want: []string{"a.conf"}},
	{typed: []string{"--data", "a"}, want: []string{"a.d"}, never: "a.conf"},
	{typed: []string{"backup", "--f"}, want: []string{"--format"}, exact: true},
	{typed: []string{"backup", "--format", ""}, want: []string{"pingd", "rdb"}, never: "--stale"},
	{typed: []string{"restore", "a.c"}, want: []string{"a.conf"}, exact: true},
	{typed: []string{"status", "--"}, want: []string{"--json", "--join"}, never: "--check-rise"},
	{typed: []string{"completion", ""}, want: config.Shells(), never: "status"},
}

func TestBashCompletes(t *testing.T) {
	path, script := completionScript(t, "bash")
	// The script sets the variables that bash would set on Tab, calls the completion function and
	// prints its offers.
	const run = `source "$1"; shift; COMP_WORDS=(pingd "$@"); COMP_CWORD=$#; _pingd; printf '%s\n' "${COMPREPLY[@]}"`
	for _, tc := range completions {
		got := runShell(t, path, append([]string{"--norc", "-c", run, "bash", script}, tc.typed...)...)
		for i := range got {
			got[i] = strings.TrimSuffix(got[i], "=")
		}
		checkOffered(t, "bash", tc.typed, got, tc.want, tc.never, tc.exact)
	}
}

// fish's "complete -C" prints the offers for a command line, each with a description after a tab.
func TestFishCompletes(t *testing.T) {
	path, script := completionScript(t, "fish")
	for _, tc := range completions {
		if tc.bashOnly {
			continue
		}
		line := strings.Join(append([]string{"pingd"}, tc.typed...), " ")
		got := runShell(t, path, "--no-config", "-c", `source $argv[1]; complete -C $argv[2] | string replace -r '\t.*' '' | string trim -r -c /; true`, script, line)
		for i := range got {
			got[i] = strings.TrimSuffix(got[i], "=")
		}
		checkOffered(t, "fish", tc.typed, got, tc.want, tc.never, tc.exact)
	}
}

func checkOffered(t *testing.T, shell string, typed, got, required []string, never string, exact bool) {
	t.Helper()
	for _, want := range required {
		if !slices.Contains(got, want) {
			t.Errorf("%s: %q offers %q, without %s", shell, typed, got, want)
		}
	}
	offersMore := exact && len(got) != len(required)
	offersForbidden := never != "" && slices.Contains(got, never)
	if offersMore || offersForbidden {
		t.Errorf("%s: %q offers %q", shell, typed, got)
	}
}

// zsh completes only in a terminal. This tests that it accepts the script, and that every flag
// is quoted as _arguments needs it.
func TestZshAcceptsTheScript(t *testing.T) {
	path, script := completionScript(t, "zsh")
	const run = `autoload -Uz compinit; compinit -u -D; source $1; print -r -- $_comps[pingd]
_arguments() { print -rl -- "$@"; }; state=; _pingd; words=(backup); state=argument; _pingd`
	got := strings.Join(runShell(t, path, "-f", "-c", run, "zsh", script), " ")
	for _, want := range []string{
		"_pingd -C --help[", // registered and called
		`--role=[Roles to start\: any of store, proxy, counter, sentinel, monitor, or all]:role:_values -s , role store proxy`,
		"--insecure[Let Redis, Raft, Sentinel, etcd and admin listen beyond loopback without a secret or client certificates]",
		`--backend=[A static backend, repeatable\: "host\:port \[weight=N\] \[check=/path\]"]:backend:`,
		"--data=[Directory for all durable state, used by one process at a time]:data:_files -/",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
}
