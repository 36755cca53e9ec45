package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

// fakeSources returns Sources with in-memory files and the given environment.
func fakeSources(files map[string]string, environ ...string) Sources {
	fsys := fstest.MapFS{}
	for name, text := range files {
		fsys[strings.TrimPrefix(name, "/")] = &fstest.MapFile{Data: []byte(text), Mode: 0o600}
	}
	return Sources{
		Environ: environ, Stat: fsys.Stat,
		ReadFile: func(name string) ([]byte, error) { return fsys.ReadFile(strings.TrimPrefix(name, "/")) },
		HostName: func() (string, error) { return "host1", nil },
	}
}

// A flag overrides a variable, a variable overrides the file, and the file overrides the default.
func TestPrecedenceOfSources(t *testing.T) {
	files := map[string]string{"pingd.conf": "check-rise = 7\ncheck-fall = 7\nproxy-retries = 7\n"}
	l := Load([]string{"--config=pingd.conf", "--check-rise=9"}, fakeSources(files, "PINGD_CHECK_RISE=8", "PINGD_CHECK_FALL=8"), &testCommands{})
	if len(l.Problems) > 0 {
		t.Fatal(l.Problems)
	}
	o := l.Options
	got := [4]int{o.CheckRise, o.CheckFall, o.ProxyRetries, o.ProxyMaxconn}
	if want := [4]int{9, 8, 7, 10000}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	for flag, want := range map[string]string{"check-rise": "flag", "check-fall": "PINGD_CHECK_FALL", "proxy-retries": "pingd.conf:3"} {
		if got := o.Given[flag].String(); got != want {
			t.Errorf("%s came from %q, want %q", flag, got, want)
		}
	}
	if _, ok := o.Given["proxy-maxconn"]; ok {
		t.Error("a default counts as given")
	}
}

// A list is given by repeating a flag or a line of the file, or with commas in a variable. Lists
// from different sources are not merged.
func TestLists(t *testing.T) {
	tests := []struct {
		name    string
		args    []string
		environ []string
		file    string
		want    []string
	}{
		{name: "flags", args: []string{"--backend=a:1 check=/x,y", "--backend", "b:2"}, want: []string{"a:1 check=/x,y", "b:2"}},
		{name: "variable", environ: []string{"PINGD_BACKEND=a:1 weight=2, b:2,"}, want: []string{"a:1 weight=2", "b:2"}},
		{name: "file", file: "backend = a:1 check=/x,y\nbackend = b:2", want: []string{"a:1 check=/x,y", "b:2"}},
		{name: "flags override the file", args: []string{"--backend=c:3"}, file: "backend = a:1", want: []string{"c:3"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := Load(append(tt.args, "--config=f"), fakeSources(map[string]string{"f": tt.file}, tt.environ...), &testCommands{})
			if len(l.Problems) > 0 {
				t.Fatal(l.Problems)
			}
			if !reflect.DeepEqual(l.Options.Backend, tt.want) {
				t.Errorf("got %q, want %q", l.Options.Backend, tt.want)
			}
		})
	}
	l := Load([]string{"--join=h1, h2:7", "--join", "h3"}, fakeSources(nil), &testCommands{})
	if want := []string{"h1:6379", "h2:7", "h3:6379"}; !reflect.DeepEqual(l.Options.JoinAddrs(), want) {
		t.Errorf("join: got %q, want %q", l.Options.JoinAddrs(), want)
	}
}

// Each mistake on the command line, in the environment or in a file yields one problem, with a
// hint.
func TestLoadMistakes(t *testing.T) {
	tests := []struct {
		name    string
		args    []string
		environ []string
		files   map[string]string
		want    []string // in the problems' texts, in this order; \x00 matches the end of a text
	}{
		{"unknown flag", []string{"--raft-adr=:1"}, nil, nil, []string{"--raft-adr=:1: unknown flag\nhint: --raft-addr=:1"}},
		{"unknown flag and its value", []string{"--redis-adress", "7"}, nil, nil, []string{"--redis-adress: unknown flag\nhint: --redis-addr=7"}},
		{"underscores", []string{"--raft_adr=:1"}, nil, nil, []string{"hint: --raft-addr=:1"}},
		{"no similar flag", []string{"--xyzzy"}, nil, nil, []string{"--xyzzy: unknown flag\nhint: pingd --help"}},
		{"one dash", []string{"-name=a"}, nil, nil, []string{"-name=a: unknown flag\nhint: --name=a"}},
		{"no value", []string{"--name"}, nil, nil, []string{"--name: needs a value"}},
		{"flag in place of a value", []string{"--name", "--insecure"}, nil, nil, []string{"--name: needs a value"}},
		{"misspelled command", []string{"stauts"}, nil, nil, []string{"stauts: unknown command\nhint: pingd status"}},
		{"role in place of a command", []string{"store"}, nil, nil, []string{"store: unknown command\nhint: pingd --role=store"}},
		{"address without --join", []string{"status", "h1"}, nil, nil, []string{"h1: unexpected argument of pingd status\nhint: pingd status --join=h1"}},
		{"command of other programs", []string{"stop"}, nil, nil, []string{"stop: unknown command\nhint: systemctl stop pingd, or Ctrl-C"}},
		{"no value of a list", []string{"status", "--join"}, nil, nil, []string{"--join: needs a value\nhint: --join=127.0.0.1:6379\x00"}},
		{"no value, with a default", []string{"--log-level"}, nil, nil, []string{"--log-level: needs a value\nhint: --log-level=info"}},
		{"too many arguments", []string{"version", "x"}, nil, nil, []string{"x: unexpected argument of pingd version"}},
		{"argument missing", []string{"remove"}, nil, nil, []string{"pingd remove: needs NAME"}},
		{"one of two arguments missing", []string{"replace", "s3"}, nil, nil, []string{"pingd replace: needs NEW\nhint: pingd replace s3 s4"}},
		{"replaced by itself", []string{"replace", "s3", "s3"}, nil, nil, []string{"pingd replace: names one node twice to host1\nhint: pingd replace s3 s4"}},
		{"flag of a command", []string{"--json", "status"}, nil, nil, []string{"--json: unknown flag"}},
		{"role's flag with a command", []string{"status", "--proxy-addr=:1"}, nil, nil, []string{"--proxy-addr: is not used by pingd status"}},
		{"duration", []string{"--check-interval=2"}, nil, nil, []string{"--check-interval=2: must be a duration with a unit, such as 150ms, 2s or 1m30s\nhint: --check-interval=2s"}},
		{"number", nil, []string{"PINGD_CHECK_RISE=two"}, nil, []string{"PINGD_CHECK_RISE=two: must be a whole number\nhint: PINGD_CHECK_RISE=2"}},
		{"bool", []string{"--insecure=perhaps"}, nil, nil, []string{"--insecure=perhaps: must be true or false"}},
		{"no file", []string{"--config=none"}, nil, nil, []string{"--config=none: there is no such file"}},
		{"unknown key", []string{"--config=f"}, nil, map[string]string{"f": "\nprox-addr = :1\n"}, []string{"f:2: prox-addr = :1: unknown setting\nhint: proxy-addr = :1"}},
		{"key twice", []string{"--config=f"}, nil, map[string]string{"f": "name = a\nname = b"}, []string{"f:2: name = b: is set twice"}},
		{"file in a file", nil, []string{"PINGD_CONFIG=f"}, map[string]string{"f": "config = g"}, []string{"cannot be set in a file"}},
		{"value in a file", []string{"--config=f"}, nil, map[string]string{"f": "check-fall = many"}, []string{"f:1: check-fall = many: must be a whole number\nhint: f:1: check-fall = 5"}},
		{"no secret file", []string{"--secret-file=none"}, nil, nil, []string{"--secret-file=none: there is no such file\nhint: (umask 077;"}},
		{"empty secret file", []string{"--secret-file=f"}, nil, map[string]string{"f": " \n"}, []string{"--secret-file=f: the file is empty"}},
		{"empty secret", nil, []string{"PINGD_SECRET= "}, nil, []string{"PINGD_SECRET: contains only white space"}},
		{"two secrets", nil, []string{"PINGD_SECRET=a", "PINGD_SECRET_FILE=f"}, map[string]string{"f": "b"}, []string{"PINGD_SECRET: conflicts with PINGD_SECRET_FILE"}},
		{"several at once", []string{"--bogus", "--check-rise=x", "--proxy-addr=8080"}, []string{"PINGD_LOG_LEVEL=loud"}, nil, []string{"--bogus", "--check-rise=x", "PINGD_LOG_LEVEL=loud", "--proxy-addr=8080"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := Load(tt.args, fakeSources(tt.files, tt.environ...), &testCommands{})
			if len(l.Problems) != len(tt.want) {
				t.Fatalf("got %d problems, want %d: %v", len(l.Problems), len(tt.want), l.Problems)
			}
			for i, want := range tt.want {
				if got := l.Problems[i].Error() + "\x00"; !strings.Contains(got, want) {
					t.Errorf("problem %d: got %q\nwant %q in it", i, got, want)
				}
			}
		})
	}
}

func TestUnreadableFile(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want string
	}{
		{&fs.PathError{Op: "open", Path: "f", Err: fs.ErrPermission}, "permission denied"},
		{errors.New("is a directory"), "is a directory"},
	} {
		src := fakeSources(nil)
		src.ReadFile = func(string) ([]byte, error) { return nil, tt.err }
		l := Load([]string{"--config=f"}, src, &testCommands{})
		if len(l.Problems) != 1 || !strings.Contains(l.Problems[0].Error(), tt.want) {
			t.Errorf("got %v, want %q", l.Problems, tt.want)
		}
	}
}

func TestEnvironment(t *testing.T) {
	l := Load(nil, fakeSources(nil,
		// Variables that Kubernetes sets for the Services pingd and pingd-store.
		"PINGD_PORT=tcp://10.0.0.1:8080", "PINGD_SERVICE_HOST=10.0.0.1", "PINGD_SERVICE_PORT=8080", "PINGD_SERVICE_PORT_HTTP=8080",
		"PINGD_PORT_8080_TCP=tcp://10.0.0.1:8080", "PINGD_PORT_8080_TCP_PROTO=tcp", "PINGD_PORT_8080_TCP_PORT=8080", "PINGD_PORT_8080_TCP_ADDR=10.0.0.1",
		"PINGD_STORE_PORT=tcp://10.0.0.2:6379", "PINGD_STORE_SERVICE_HOST=10.0.0.2",
		"PINGD_TEST_UPDATE=1", "PINGD_NAME=", "PINGDX=1", "OTHER=1", "noequals",
		"PINGD_PROXY_ADR=:1", "PINGD_XYZZY=1", "PINGD_INSECURE=yes", "HOST_PROC=/host/proc",
	), &testCommands{})
	if len(l.Problems) > 0 {
		t.Fatal(l.Problems)
	}
	want := []string{
		"environment variable PINGD_PROXY_ADR is not a setting of pingd; did you mean PINGD_PROXY_ADDR?",
		"environment variable PINGD_XYZZY is not a setting of pingd",
	}
	if !reflect.DeepEqual(l.Warnings, want) {
		t.Errorf("warnings: got %q, want %q", l.Warnings, want)
	}
	o := l.Options
	if o.Name != "host1" || !o.Insecure || o.MonitorProc != "/host/proc" || o.MonitorSys != "/sys" {
		t.Errorf("got name %q, insecure %v, proc %q, sys %q", o.Name, o.Insecure, o.MonitorProc, o.MonitorSys)
	}
}

// No setting's variable has the form of the variables that Kubernetes sets for a Service named
// pingd.
func TestNoFlagHasAnInjectedName(t *testing.T) {
	for _, name := range allSettings().names() {
		if injectedVariable.MatchString(envName(name)) {
			t.Errorf("--%s: Kubernetes may set %s", name, envName(name))
		}
	}
}

// The cluster secret is taken from the source with the highest precedence. Each source holds a text
// that names it; "|" separates several passwords. systemd passes a credential as a file in
// $CREDENTIALS_DIRECTORY. With --check of the service's configuration, /etc/pingd.secret takes the
// place of that credential.
func TestSecret(t *testing.T) {
	tests := []struct {
		name    string
		args    []string
		environ []string
		want    string
	}{
		{"file", []string{"--secret-file=f"}, nil, "from the file"},
		{"variable", nil, []string{"PINGD_SECRET=from the variable"}, "from the variable"},
		{"flag overrides variable", []string{"--secret-file=f"}, []string{"PINGD_SECRET=from the variable"}, "from the file"},
		{"variable overrides configuration file", []string{"--config=c"}, []string{"PINGD_SECRET=from the variable"}, "from the variable"},
		{"file named by a variable", nil, []string{"PINGD_SECRET_FILE=f"}, "from the file"},
		{"two passwords in a variable", nil, []string{"PINGD_SECRET=new\nold\n"}, "new|old"},
		{"systemd credential", nil, []string{"CREDENTIALS_DIRECTORY=run/credentials/pingd.service"}, "from systemd"},
		{"credential overrides configuration file", []string{"--config=c"}, []string{"CREDENTIALS_DIRECTORY=run/credentials/pingd.service"}, "from systemd"},
		{"flag overrides credential", []string{"--secret-file=f"}, []string{"CREDENTIALS_DIRECTORY=run/credentials/pingd.service"}, "from the file"},
		{"blank credential", []string{"--config=c"}, []string{"CREDENTIALS_DIRECTORY=blank"}, "from the file"},
		{"service configuration with --check", []string{"--check", "--config=/etc/pingd.conf"}, nil, "from the service"},
		{"service configuration without --check", []string{"--config=/etc/pingd.conf"}, nil, "from the file"},
		{"unrelated credential", nil, []string{"CREDENTIALS_DIRECTORY=other"}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := Load(tt.args, fakeSources(map[string]string{
				"f": " from the file\n", "c": "secret-file = f", "run/credentials/pingd.service/secret": "from systemd\n", "blank/secret": "\n",
				"/etc/pingd.conf": "secret-file = f", "/etc/pingd.secret": "from the service",
			}, tt.environ...), &testCommands{})
			if len(l.Problems) > 0 {
				t.Fatal(l.Problems)
			}
			if got := strings.Join(l.Options.Secret.Lines(), "|"); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// A secret file yields the same passwords whatever its encoding and line ends. After a UTF-8 byte
// order mark (BOM), the first password is also accepted with the mark, because older nodes read the
// mark as part of it.
func TestSecretFiles(t *testing.T) {
	for name, tt := range map[string]struct{ text, want string }{
		"one line":             {"new", "new"},
		"two lines":            {"new\nold\n", "new|old"},
		"Windows":              {"new \t\r\n old\r\n\r\n  \r\n", "new|old"},
		"old Macintosh":        {"new\rold\r", "new|old"},
		"the same twice":       {"new\nnew\n", "new"},
		"words":                {"correct horse\n\nbattery\n", "correct horse|battery"},
		"UTF-8 with a BOM":     {"\xef\xbb\xbfnew\r\nold", "new|old|\ufeffnew"},
		"UTF-16":               {"\xff\xfen\x00e\x00w\x00\r\x00\n\x00o\x00l\x00d\x00", "new|old"},
		"UTF-16, big endian":   {"\xfe\xff\x00n\x00e\x00w\x00\n", "new"},
		"UTF-16 without a BOM": {"n\x00e\x00w\x00\n\x00", "new"},
	} {
		l := Load([]string{"--app-secret-file=f", "--secret-file=c"}, fakeSources(map[string]string{"f": tt.text, "c": "c"}), &testCommands{})
		if got := strings.Join(l.Options.AppSecret.Lines(), "|"); got != tt.want || len(l.Problems) > 0 {
			t.Errorf("%s: got %q %v, want %q", name, got, l.Problems, tt.want)
		}
	}
	for text, want := range map[string]string{
		"\r\n \n": "the file is empty", "\xff\xfe": "the file is empty", "\xff\xfea": "save it as UTF-8", "n\x00e\x00wer": "without control characters",
	} {
		l := Load([]string{"--secret-file=f"}, fakeSources(map[string]string{"f": text}), &testCommands{})
		if len(l.Problems) != 1 || !strings.Contains(l.Problems[0].Error(), want) {
			t.Errorf("%q: got %v, want %s", text, l.Problems, want)
		}
	}
}

// A short cluster secret causes only a warning, because clusters set up with an earlier version
// must still start. A short application or admin secret is refused. Both rules apply only to a
// process that listens beyond loopback without --insecure. "short" has 15 characters, one too few.
func TestShortSecret(t *testing.T) {
	files := map[string]string{"short": "0123456789abcde", "long": "0123456789abcdef", "other": "another long secret", "tiny": "x"}
	for _, tt := range []struct {
		args     string
		warning  bool
		problems int
	}{
		{"--secret-file=short --bind=0.0.0.0", true, 0},
		{"--secret-file=short", false, 0},
		{"--secret-file=short --app-secret-file=tiny --bind=0.0.0.0 --insecure", false, 0},
		{"--secret-file=long --bind=0.0.0.0", false, 0},
		{"--secret-file=short --join=h1 status", false, 0},
		{"--secret-file=long --app-secret-file=short", false, 0},
		{"--secret-file=long --app-secret-file=short --bind=0.0.0.0", false, 1},
		{"--secret-file=long --admin-secret-file=short --bind=0.0.0.0", false, 1},
		{"--secret-file=long --admin-secret-file=other --bind=0.0.0.0", false, 0},
	} {
		l := Load(strings.Fields(tt.args), fakeSources(files), &testCommands{})
		if (len(l.Warnings) > 0) != tt.warning || len(l.Problems) != tt.problems {
			t.Errorf("%s: warnings %q, problems %v", tt.args, l.Warnings, l.Problems)
		}
		for _, text := range append(l.Warnings, fmt.Sprint(l.Problems)) {
			if strings.Contains(text, "16 characters") && !strings.Contains(text, "head -c 24 /dev/urandom | base64") {
				t.Errorf("%s: %s does not say how to make a better one", tt.args, text)
			}
		}
	}
}

func TestSecretFileThatAllUsersCanRead(t *testing.T) {
	name := t.TempDir() + "/secret"
	if err := os.WriteFile(name, []byte("s"), 0o600); err != nil {
		t.Fatal(err)
	}
	src := Sources{ReadFile: os.ReadFile, Stat: os.Stat}
	if l := Load([]string{"--name=a", "--secret-file=" + name}, src, &testCommands{}); l.Warnings != nil {
		t.Errorf("got warnings %q", l.Warnings)
	}
	if err := os.Chmod(name, 0o644); err != nil {
		t.Fatal(err)
	}
	l := Load([]string{"--name=a", "--secret-file=" + name}, src, &testCommands{})
	if len(l.Warnings) != 1 || !strings.Contains(l.Warnings[0], "chmod o-r "+name) {
		t.Errorf("got warnings %q", l.Warnings)
	}
}

// testCommands has subcommands with a flag, and with zero, one and two arguments.
type testCommands struct {
	Status struct {
		JSON bool `name:"json" help:"Print JSON."`
	} `cmd:"" uses:"join,tls" help:"Show the state."`
	Version struct{} `cmd:"" help:"Show the version."`
	Remove  struct {
		Name string `arg:"" name:"NAME"`
	} `cmd:"" example:"pingd remove s1" help:"Remove a node."`
	Replace replaceCommand `cmd:"" example:"pingd replace s3 s4" help:"Replace a node."`
}

type replaceCommand struct {
	Old string `arg:"" name:"OLD"`
	New string `arg:"" name:"NEW"`
}

// Problems implements Checker.
func (r *replaceCommand) Problems(o Options) []Problem {
	if r.Old != r.New {
		return nil
	}
	return []Problem{{Where: "pingd replace", Rule: "names one node twice to " + o.Name, Hint: "pingd replace s3 s4"}}
}

func TestSubcommand(t *testing.T) {
	l := Load([]string{"--join", "h1", "replace", "s3", "--tls-ca=a", "s4"}, fakeSources(nil, "PINGD_BIND=0.0.0.0"), &testCommands{})
	if got, ok := l.Command.(*replaceCommand); !ok || *got != (replaceCommand{"s3", "s4"}) || l.Options.Command != "replace" || len(l.Problems) > 0 {
		t.Errorf("got %+v %v", l.Command, l.Problems)
	}
	if l := Load(nil, fakeSources(nil), &testCommands{}); l.Command != nil || l.Options.Command != "" || len(l.Problems) > 0 {
		t.Errorf("without a subcommand: %+v %v", l.Command, l.Problems)
	}
}

func TestCheckTimeoutIsAtMostTheInterval(t *testing.T) {
	if o := validOptions(t, "--check-interval=500ms"); o.CheckTimeout != 500*time.Millisecond {
		t.Errorf("got %v, want the interval", o.CheckTimeout)
	}
}

func TestPrintedSettingsAreAValidFile(t *testing.T) {
	args := []string{
		"--name=n1", "--join=h1,h2:7", "--backend=a:1 weight=2 check=/x,y", "--backend=b:2", "--check-interval=1m30s",
		"--insecure", "--bind=0.0.0.0", "--counter-key=a#b", "--expect=3", "--secret-file=f",
	}
	src := fakeSources(map[string]string{"f": "hush"})
	l := Load(args, src, &testCommands{})
	if len(l.Problems) > 0 {
		t.Fatal(l.Problems)
	}
	first := l.Options
	var text bytes.Buffer
	Print(&text, first)
	if strings.Contains(text.String(), "hush") || !strings.Contains(text.String(), "# secret: set") {
		t.Errorf("the secret must only show as set:\n%s", &text)
	}
	l = Load([]string{"--config=c"}, fakeSources(map[string]string{"c": text.String(), "f": "hush"}), &testCommands{})
	if len(l.Problems) > 0 {
		t.Fatalf("%v in\n%s", l.Problems, &text)
	}
	first.Given, l.Options.Given = nil, nil
	first.Config, l.Options.Config = "", ""
	if !reflect.DeepEqual(first, l.Options) {
		t.Errorf("got %+v\nwant %+v", l.Options, first)
	}
}

func TestPrintLeavesOutRolesThatAreNotStarted(t *testing.T) {
	var text bytes.Buffer
	Print(&text, validOptions(t, "--role=monitor"))
	if strings.Contains(text.String(), "proxy-addr") || !strings.Contains(text.String(), "monitor-proc = /proc") {
		t.Errorf("got\n%s", &text)
	}
}

func FuzzLoad(f *testing.F) {
	for _, args := range []string{"", "status --json", "--name a --join=h1", "--backend=a:1 -x --=", "remove", "-- a", "--check-rise= --insecure=", "help"} {
		f.Add(args, "PINGD_EXPECT=3", "name = a")
	}
	f.Fuzz(func(t *testing.T, args, variable, file string) {
		l := Load(append([]string{"--config=c"}, strings.Fields(args)...), fakeSources(map[string]string{"c": file}, variable), &testCommands{})
		if len(l.Problems) == 0 && l.Help == "" {
			if p := Validate(l.Options); p != nil {
				t.Errorf("loaded without a problem, then: %v", p)
			}
		}
		for _, p := range l.Problems {
			if p.Rule == "" || p.Hint == "" || strings.Count(p.Error(), "\n") != 1 {
				t.Errorf("problem %q", p)
			}
		}
	})
}
