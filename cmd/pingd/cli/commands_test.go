package cli

import (
	"cmp"
	"reflect"
	"strings"
	"testing"
	"time"

	"pingd/cmd/pingd/cli/datacmd"
	"pingd/cmd/pingd/config"
)

// loadArgs parses a command line for a node named n1, without files or environment variables.
func loadArgs(args ...string) config.Loaded {
	return config.Load(append([]string{"--name=n1"}, args...), config.Sources{}, &commands{})
}

// Each command line is parsed into the struct of its subcommand, with its flags and arguments.
func TestCommandLines(t *testing.T) {
	for line, want := range map[string]any{
		"":                                       nil,
		"version":                                &versionCmd{},
		"--join h1 status --json":                &statusCmd{jsonFlag{JSON: true}},
		"members":                                &membersCmd{},
		"remove s1 --join=h1":                    &removeCmd{"s1"},
		"replace s3 s4":                          &replaceCmd{"s3", "s4"},
		"transfer":                               &transferCmd{},
		"transfer s2":                            &transferCmd{"s2"},
		"servers --json":                         &serversCmd{jsonFlag: jsonFlag{JSON: true}},
		"drain a --service=b":                    &drainCmd{backendArgs{Backend: "a", Service: "b"}},
		"ready a":                                &readyCmd{backendArgs{Backend: "a"}},
		"weight a own":                           &weightCmd{backendArgs{Backend: "a"}, "own"},
		"explain 1 --json":                       &explainCmd{"1", jsonFlag{JSON: true}},
		"note deployed 1.4 --join=h1":            &noteCmd{[]noteWord{"deployed", "1.4"}},
		"health --admin-addr=:1":                 &healthCmd{},
		"health --ready --wait=3s":               &healthCmd{Ready: true, Wait: 3 * time.Second},
		"top h2 --once":                          &topCmd{Name: "h2", Once: true},
		"backup b":                               &backupCmd{datacmd.Backup{File: "b", Format: "pingd"}},
		"backup - --format rdb --stale":          &backupCmd{datacmd.Backup{File: "-", Format: "rdb", Stale: true}},
		"restore b --join=h1":                    &restoreCmd{datacmd.Restore{File: "b"}},
		"restore --merge --dry-run -":            &restoreCmd{datacmd.Restore{File: "-", Merge: true, DryRun: true}},
		"restore --replace --skip-unsupported b": &restoreCmd{datacmd.Restore{File: "b", Replace: true, SkipUnsupported: true}},
		"recover":                                &recoverCmd{},
		"recover --confirm=n1":                   &recoverCmd{Confirm: "n1"},
		"check d":                                &checkCmd{Path: "d"},
		"completion zsh":                         &completionCmd{"zsh"},
	} {
		l := loadArgs(strings.Fields(line)...)
		if len(l.Problems) > 0 || !reflect.DeepEqual(l.Command, want) {
			t.Errorf("%q: got %+v %v, want %+v", line, l.Command, l.Problems, want)
		}
	}
}

// A subcommand's invalid arguments are refused with a message that begins as given.
func TestCommandMistakes(t *testing.T) {
	for line, want := range map[string]string{
		"replace s3 s3":                     "pingd replace s3 s3: names the same node twice\nhint: pingd replace OLD NEW",
		"weight app1 1000":                  "pingd weight app1 1000: the weight must be a number from 0 to 256",
		"weight app1":                       "pingd weight: needs N\nhint: pingd weight app1 10 ",
		"restore etcd://root:hush@h1:x":     "etcd://h1:x: has a port that is not a number",
		"restore etcd://h1 --follow":        "--follow or --switch: works only with Redis",
		"restore etcd://h1 --source-ca=a":   "--source-ca, --source-cert or --source-key: needs the address of an etcd with TLS",
		"restore etcds://h1 --source-key=a": "--source-cert and --source-key: must be given together",
		"restore http://h1:2379":            "http://h1:2379: is not a source that restore knows\nhint: for etcd, write etcd://",
		"restore --replace --merge x":       "--replace: cannot be combined with --merge\nhint: ",
		"backup --format=json x":            "--format=json: must be one of pingd, rdb\nhint: --format=pingd",
		"recover --confirm=n2":              "--confirm=n2: is not the name of this node, n1\nhint: pingd recover",
		"health --wait=2h":                  "--wait=2h0m0s: must be from 0s to 1h\nhint: --wait=30s",
		"completion fihs":                   "pingd completion fihs: must be one of bash, zsh, fish\nhint: pingd completion fish",
	} {
		l := loadArgs(strings.Fields(line)...)
		if len(l.Problems) != 1 || !strings.HasPrefix(l.Problems[0].Error(), want) {
			t.Errorf("%q: got %v\nwant %s", line, l.Problems, want)
		}
	}
}

// Every registered subcommand can run, has its own help text, and shows an example when a required
// argument is missing.
func TestCommandsAreComplete(t *testing.T) {
	all := reflect.TypeFor[commands]()
	for i := range all.NumField() {
		f := all.Field(i)
		name := cmp.Or(f.Tag.Get("name"), strings.ToLower(f.Name))
		if !reflect.PointerTo(f.Type).Implements(reflect.TypeFor[command]()) {
			t.Errorf("%s has no Run(context.Context, *env) error", f.Name)
		}
		for _, args := range [][]string{{name, "--help"}, {name, "-h"}, {"help", name}} {
			if text := loadArgs(args...).Help; !strings.HasPrefix(text, "usage: pingd "+name) || f.Tag.Get("help") == "" {
				t.Errorf("%q: got %q", args, text)
			}
		}
		if p := loadArgs(name).Problems; len(p) > 0 && !strings.HasPrefix(p[0].Hint, "pingd "+name+" ") {
			t.Errorf("%s without arguments: %v", name, p)
		}
	}
}
