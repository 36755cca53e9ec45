package host

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// newTestTable returns a table of n processes, from PID 100 on, and the path of its /proc. If
// withIO is set, the processes have I/O counters.
func newTestTable(t *testing.T, n int, withIO bool) (*ProcessTable, string) {
	t.Helper()
	f := tree{}
	for pid := 100; pid < 100+n; pid++ {
		f[fmt.Sprintf("proc/%d/stat", pid)] = procStat(pid, "p", 0, pid, 1)
		if withIO {
			f[fmt.Sprintf("proc/%d/io", pid)] = "rchar: 9\nread_bytes: 100\nwrite_bytes: 0\n"
		}
	}
	proc, _ := f.write(t)
	table := NewProcessTable(proc)
	t.Cleanup(table.Close)
	return table, proc
}

// mustScan scans the table at the time now, in seconds.
func mustScan(t *testing.T, table *ProcessTable, now float64) {
	t.Helper()
	if err := table.Scan(now); err != nil {
		t.Fatal(err)
	}
}

func TestProcessIO(t *testing.T) {
	table, proc := newTestTable(t, 60, true /* withIO */)
	mustScan(t, table, 10)
	mustWrite(t, filepath.Join(proc, "130/io"), "read_bytes: 1100\nwrite_bytes: 4000\ncancelled_write_bytes: 1\n")
	mustScan(t, table, 15)
	var got *Process
	for _, p := range table.Top(1) {
		if p.PID == 130 {
			got = &p
		}
	}
	if got == nil || got.Read != 200 || got.Write != 800 {
		t.Fatalf("pid 130, which read 1000 and wrote 4000 bytes in 5 s: %+v", got)
	}
	if w := table.Warnings(); w != nil {
		t.Errorf("warnings %q", w)
	}
}

// If no process's I/O counters can be read in enough attempts, a warning says which permission is
// missing.
func TestProcessIODenied(t *testing.T) {
	table, _ := newTestTable(t, 40, false /* withIO */)
	mustScan(t, table, 10)
	if w := table.Warnings(); len(w) != 1 || !strings.Contains(w[0], "SYS_PTRACE") {
		t.Errorf("warnings %q", w)
	}
	few, _ := newTestTable(t, 3, false /* withIO */)
	mustScan(t, few, 10)
	if w := few.Warnings(); w != nil {
		t.Errorf("warnings after too few tries: %q", w)
	}
}

// A pingd is always listed, however idle it is.
func TestTopHasPingd(t *testing.T) {
	table, proc := newTestTable(t, 50, false /* withIO */)
	mustWrite(t, filepath.Join(proc, "149/stat"), procStat(149, "pingd", 0 /* ticks */, 149 /* start */, 0 /* pages */))
	mustWrite(t, filepath.Join(proc, "149/cmdline"), "/pingd\x00--role=store\x00")
	mustScan(t, table, 10)
	for _, p := range table.Top(2) {
		if p.Own && p.PID == 149 && p.Command == "/pingd --role=store" {
			return
		}
	}
	t.Errorf("no pid 149, an idle pingd: %+v", table.Top(2))
}

// The command line of a pingd is shown in full, except for its secrets.
func TestCommandLine(t *testing.T) {
	for in, want := range map[string]string{
		"":                                     "",
		"x\x00--password=hush\x00y\x00":        "x --password=*** y",
		"x\x00--password\x00hush\x00y\x00":     "x --password *** y",
		"x\x00--secret-file=/etc/s\x00":        "x --secret-file=/etc/s",
		"x\x00--monitor-slack=https://h/1\x00": "x --monitor-slack=***",
		"x\x00--u=redis://u:hush@h:1/0\x00":    "x --u=redis://***@h:1/0",
		"a\xff\x00":                            "a\uFFFD",
		strings.Repeat("x", 300):               strings.Repeat("x", maxCommand),
	} {
		if got := commandLine([]byte(in), true /* own */); got != want {
			t.Errorf("of a pingd %q: %q, want %q", in, got, want)
		}
	}
}

// No password reaches the page, in any of the forms in which programs accept passwords.
func TestCommandLineOfOthers(t *testing.T) {
	for in, want := range map[string]string{
		"":                                             "",
		"sh -c true":                                   "sh -c …",
		"redis-cli -a hush":                            "redis-cli -a …",
		"redis-cli -u redis://:hush@h1:6379/0":         "redis-cli -u …",
		"app redis://:hush@h1:6379/0":                  "app redis://***@h1:6379/0",
		"app --broker=redis://:hush@h1:6379/0":         "app --broker=***",
		"app --auth hush":                              "app --auth …",
		"mysql -phush":                                 "mysql -p***",
		"mysql -u root -phush":                         "mysql -u …",
		"sqlplus scott/hush@db":                        "sqlplus ***@db",
		"curl -u me:hush https://h/":                   "curl -u …",
		"env PGPASSWORD=hush psql":                     "env PGPASSWORD=*** …",
		"htpasswd -b file me hush":                     "htpasswd -b …",
		"python3 -m celery -b redis://:hush@h1 worker": "python3 -m celery …",
		"java -jar app.jar --db.password=hush":         "java -jar app.jar …",
		"/usr/sbin/nginx":                              "/usr/sbin/nginx",
		"nginx: worker process":                        "nginx: worker …",
	} {
		got := commandLine([]byte(strings.ReplaceAll(in, " ", "\x00")+"\x00"), false /* own */)
		if title := commandLine([]byte(in), false /* own */); got != want || title != want {
			t.Errorf("%q: %q, as a title %q, want %q", in, got, title, want)
		}
	}
}

func TestRefreshAllocations(t *testing.T) {
	table, _ := newTestTable(t, 50, false /* withIO */)
	mustScan(t, table, 10)
	now := 11.0
	if n := testing.AllocsPerRun(50, func() { now++; table.Refresh(now) }); n != 0 {
		t.Errorf("a refresh allocates %v times, want 0", n)
	}
}

// A process with a reused PID, which has another start time, inherits nothing from its predecessor.
func TestReusedPID(t *testing.T) {
	table, proc := newTestTable(t, 5, true /* withIO */)
	mustScan(t, table, 10)
	mustWrite(t, filepath.Join(proc, "100/cmdline"), "old\x00")
	table.Top(5)
	mustWrite(t, filepath.Join(proc, "100/stat"), procStat(100, "new", 500 /* ticks */, 7777 /* start */, 1 /* pages */))
	mustWrite(t, filepath.Join(proc, "100/cmdline"), "new\x00")
	mustScan(t, table, 15)
	for _, p := range table.Top(5) {
		if p.PID == 100 && (p.CPU != 0 || p.Command != "new" || p.Read != 0) {
			t.Errorf("the new process inherits values of the previous process: %+v", p)
		}
	}
}

func BenchmarkScanOfThisMachine(b *testing.B) {
	table := NewProcessTable("/proc")
	defer table.Close()
	if table.Scan(1) != nil {
		b.Skip("no /proc here")
	}
	now := 1.0
	b.ReportAllocs()
	for b.Loop() {
		now++
		if err := table.Scan(now); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(table.Count()), "processes")
}
