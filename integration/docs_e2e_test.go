//go:build e2e

package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

var (
	// shellBlockPattern captures the language of a code block and its text.
	shellBlockPattern = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")
	// pingdLinePattern captures the prompt of a pingd command, if any, and its arguments.
	pingdLinePattern = regexp.MustCompile(`(?m)^ *((?:\$ )?)pingd( .*)?$`)
	pipeOrRedirect   = regexp.MustCompile(` (?:\||&&|>) `)
)

// Every pingd command in the documentation is valid as written, because users paste these commands.
// Each is run with --check, which validates the arguments.
func TestCommandsInDocumentsAreValid(t *testing.T) {
	t.Parallel()
	binary, dir := buildPingd(t), t.TempDir()
	secret := filepath.Join(dir, "pingd.secret")
	if err := os.WriteFile(secret, []byte("c2VjcmV0IG9mIHRoZSBkb2N1bWVudHM=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	type command struct{ document, line string }
	var commands []command
	var script strings.Builder
	for name, text := range readAllDocuments(t) {
		for _, b := range shellBlockPattern.FindAllStringSubmatch(text, -1) {
			joined := strings.ReplaceAll(b[2], "\\\n", " ") // join continuation lines
			for _, line := range pingdLinePattern.FindAllStringSubmatch(joined, -1) {
				if b[1] == "console" && line[1] == "" {
					continue // output
				}
				args := pipeOrRedirect.Split(strings.ReplaceAll(line[2], "/etc/pingd.secret", secret), 2)[0]
				if strings.Contains(args, "--config") || strings.Contains(args, "--check ") {
					continue // the configuration file has its own test, and examples with --check show mistakes
				}
				commands = append(commands, command{name, line[0]})
				fmt.Fprintf(&script, "printf '%%s\\0' %s\nprintf '\\n'\n", args)
			}
		}
	}
	// Let a shell split the words, so that quotes and comments are handled correctly. It prints a
	// line for each command, with a NUL after each word.
	words, err := exec.CommandContext(testkit.Context(t), "sh", "-c", script.String()).Output()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]int{}
	for i, line := range strings.Split(strings.TrimSuffix(string(words), "\n"), "\n") {
		c := commands[i]
		found[c.document]++
		args := strings.FieldsFunc(line, func(r rune) bool { return r == 0 })
		check := exec.CommandContext(testkit.Context(t), binary, append(args, "--check")...)
		check.Dir, check.Env = dir, []string{"HOME=" + dir}
		if c.document == "docs/security.md" {
			check.Env = append(check.Env, "PINGD_SECRET=stands for the certificates of the lines before")
		}
		// Ignore errors about files that the document mentions, such as certificates, which this
		// machine lacks.
		out, _ := check.CombinedOutput()
		status := check.ProcessState.ExitCode()
		isUsageError := status != 0 && status != 1
		if isUsageError && !bytes.Contains(out, []byte("no such file or directory")) {
			t.Errorf("%s: %s: %s", c.document, c.line, out)
		}
	}
	for _, name := range []string{"README.md", "docs/operations.md", "docs/migration.md", "docs/proxy.md", "docs/backup.md", "docs/repair.md"} {
		if found[name] == 0 {
			t.Errorf("%s: no command found", name)
		}
	}
}

// pingdFlags returns the flags of pingd and its subcommands, from their help.
func pingdFlags(t *testing.T) map[string]bool {
	t.Helper()
	binary := buildPingd(t)
	flag, flags := regexp.MustCompile(`(?m)^  (--[a-z][a-z0-9-]*)`), map[string]bool{"--help": true}
	helpOf := func(args ...string) string {
		out, err := exec.CommandContext(testkit.Context(t), binary, append(args, "--help")...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	help := helpOf()
	_, rest, _ := strings.Cut(help, "\ncommands:\n")
	commands, _, _ := strings.Cut(rest, "\n\n")
	texts := []string{help}
	for line := range strings.Lines(commands) {
		if name, _, _ := strings.Cut(strings.TrimPrefix(line, "  "), " "); name != "" {
			texts = append(texts, helpOf(name))
		}
	}
	for _, text := range texts {
		for _, f := range flag.FindAllStringSubmatch(text, -1) {
			flags[f[1]] = true
		}
	}
	if len(texts) < 15 || !flags["--role"] || !flags["--dry-run"] {
		t.Fatalf("the help names %d commands, flags %v", len(texts)-1, flags)
	}
	return flags
}

// otherFlags lists flags of other programs. They are accepted on lines that contain the key.
var otherFlags = map[string]string{
	"aws ec2":        "--allow-reassignment --private-ip-addresses --network-interface-id",
	"docker":         "--build --scale --target --volumes",
	"docker run":     "--cap-add --cap-drop --network --user",
	"docker.sock":    "--group-add",
	"CMD":            "--listen",
	"COPY":           "--from",
	"of Compose":     "--scale",
	"redis-cli":      "--user --pass --rdb --tls --cacert --cert --key",
	"etcdctl":        "--endpoints --user --keys-only",
	"patronictl":     "--force --wait",
	"pg_dropcluster": "--stop",
	"env_file":       "--config-file",
	"--etcd-":        "--initial-cluster --quota-backend-bytes --auto-compaction-retention", // etcd's flags next to pingd's
	"systemctl":      "--now",
	"sha256sum":      "--ignore-missing",
	"useradd":        "--system --user-group --home-dir --no-create-home",
}

// benchCommand matches commands of bench, which has its own test.
var benchCommand = regexp.MustCompile("[`/]bench ")

// Every flag that the documentation mentions exists.
func TestFlagsInDocumentsExist(t *testing.T) {
	t.Parallel()
	flag, pingdFlagSet, found := regexp.MustCompile(`(?:^|[^a-zA-Z0-9-])(--[a-z][a-z0-9-]*)`), pingdFlags(t), map[string]int{}
	for name, text := range readAllDocuments(t) {
		for line := range strings.Lines(text) {
			if name == "docs/benchmarks.md" || benchCommand.MatchString(line) || strings.HasPrefix(line, "```") {
				continue
			}
			for _, f := range flag.FindAllStringSubmatch(line, -1) {
				found[name]++
				known := pingdFlagSet[f[1]]
				for program, flags := range otherFlags {
					if strings.Contains(line, program) && slices.Contains(strings.Fields(flags), f[1]) {
						known = true
					}
				}
				if !known {
					t.Errorf("%s: no program has a flag %s: %s", name, f[1], line)
				}
			}
		}
	}
	for name, atLeast := range map[string]int{"README.md": 10, "docs/operations.md": 40, "docs/migration.md": 40, "docs/proxy.md": 30} {
		if found[name] < atLeast {
			t.Errorf("%s: only %d flags found", name, found[name])
		}
	}
}
