//go:build e2e

package e2e

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
	"pingd/monitor/history"
)

// release is the commit of a released version whose data files are in ../testdata/released. The
// README.md there describes how they were made.
type release string

// Each level is a version of the log format. The comments list what it added.
const (
	firstRelease release = "5dad77b"
	level3       release = "25a7ce5" // lists, sets, sorted sets, scripts, users
	level4       release = "da65206" // streams, geo, HyperLogLog, functions, hash field expiry
	level5       release = "6738c61" // released and idempotent stream entries, commands of Redis 8
)

// releases lists the releases in order. The data of each includes the data of all earlier releases.
var releases = []release{firstRelease, level3, level4, level5}

// path returns the path of a file that the released program wrote.
func (r release) path(name string) string {
	return filepath.Join("../testdata/released", string(r), name)
}

// unpack unpacks a data directory of the released program into dir.
func (r release) unpack(t *testing.T, name, dir string) {
	t.Helper()
	testkit.Need(t, "tar", "tar")
	// tar restores holes: a log file is 64 MiB long, and nearly empty.
	out, err := exec.CommandContext(testkit.Context(t), "tar", "-xzf", r.path(name+".tar.gz"), "-C", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("unpack %s: %v\n%s", name, err, out)
	}
}

// gunzip writes the content of a compressed file of the released program to a file in dir.
func (r release) gunzip(t *testing.T, name, dir string) string {
	t.Helper()
	in, err := os.Open(r.path(name + ".gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	unzipped, err := gzip.NewReader(in)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(unzipped)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// dataCheck is a command, the database to run it in, and the expected reply.
type dataCheck struct{ db, command, expected string }

// checksByRelease covers, for each release, the data that make.sh added in that release.
var checksByRelease = map[release][]dataCheck{firstRelease: { // 4102444800000 is the start of the year 2100
	{"0", "GET greeting", "hello, world!"},
	{"0", "GET empty", ""},
	{"0", "GET binary", "\x00\xff\r\n"},
	{"0", "GET large", strings.Repeat("\x00", 99_999) + "x"},
	{"0", "GET stock", "42"},
	{"0", "GET hits", "3"},
	{"0", "HLEN profile", "2"},
	{"0", "HGET profile name", "Ada"},
	{"0", "HGET profile age", "36"},
	{"0", "HLEN wide", "999"},
	{"0", "GET session", "abc"},
	{"0", "PEXPIRETIME session", "4102444800000"},
	{"0", "HGET basket apples", "3"},
	{"0", "HGET basket pears", "1"},
	{"0", "PEXPIRETIME basket", "4102444800000"},
	{"0", "PTTL stock", "-1"},
	{"0", "GET /app/servers/app9", "127.0.0.1:9000 weight=3"},
	{"1", "GET greeting", "database one"},
	{"1", "DBSIZE", "1"},
	{"15", "HGET last of", "databases"},
	{"15", "DBSIZE", "1"},
}, level3: {
	{"0", "LRANGE jobs 0 -1", "two three four"},
	{"0", "LLEN long", "3001"},
	{"0", "LRANGE long 1000 1002", "element1000 inserted element1001"},
	{"0", "LINDEX long -1", "element2999"},
	{"0", "LLEN lent", "2"},
	{"0", "PEXPIRETIME lent", "4102444800000"},
	{"0", "SCARD colours", "3"},
	{"0", "SMISMEMBER colours red green blue black", "1 1 1 0"},
	{"0", "SMISMEMBER numbers 1 2 3 70000 4", "1 1 1 1 0"},
	{"0", "SCARD members", "999"},
	{"0", "SMISMEMBER members member0 member998 member999", "1 1 0"},
	{"0", "ZRANGE scores 0 -1 WITHSCORES", "grace 2.5 ada 11.5 top inf"},
	{"0", "ZRANGE ranks 500 501", "rank500 rank501"},
	{"0", "ZCARD ranks", "1000"},
	{"0", "BITPOS bits 1", "1000"},
}, level4: {
	{"0", "XLEN events", "990"},
	{"0", "XRANGE events - + COUNT 1", "11-0 number 11"},
	{"0", "XPENDING events workers", "9 2-0 10-0 worker1 9"},
	{"0", "GEODIST cities Palermo Catania", "166274.1516"},
	{"0", "GEOHASH cities Paris", "u09tvw0f640"},
	{"0", "PFCOUNT visitors", "997"},
	{"0", "FCALL total 1 jobs", "3"},
	{"0", "HGET cart apples", "3"},
	{"0", "HPEXPIRETIME cart FIELDS 2 apples pears", "4102444800000 -1"},
}, level5: {
	{"0", "XPENDING orders packers", "3 4102444800000-0 4102444800000-2 packer1 1"},
	{"0", "XPENDING orders packers - + 1", "4102444800000-0  -1 0"},
	{"0", "XRANGE orders 4102444800000-2 +", "4102444800000-2 number 2 4102444800000-4 number 4"},
	{"0", "XADD orders IDMP shop order2 * number 2", "4102444800000-2"}, // duplicates return the existing entry
	{"0", "XADD orders IDMP shop order4 * number 4", "4102444800000-4"},
	{"0", "XADD invoices IDMP shop invoice3 * number 3", "4102444800000-3"},
	// added again, because this stream remembers only two IDs
	{"0", "XADD invoices IDMP shop invoice1 * number 1", "4102444800000-4"},
	{"0", "GET price", "12"},
	{"0", "GET north", "4"},
	{"0", "PEXPIRETIME north", "4102444800000"},
	{"0", "EXISTS south", "0"},
	{"0", "ZCARD seen", "1003"},
	{"0", "ZSCORE seen ada", "1"},
	{"0", "BITPOS other 1", "1000"},
}}

// check compares the data in a store with the data that make.sh wrote.
func (r release) check(t *testing.T, addr string) {
	t.Helper()
	conn, err := respclient.Dial(testkit.Context(t), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(testkit.Patience)); err != nil {
		t.Fatal(err)
	}
	ask := func(command string) string {
		t.Helper()
		reply, err := conn.Call(strings.Fields(command)...)
		if err != nil {
			t.Errorf("%s: %v", command, err)
		}
		return replyText(reply)
	}
	for _, version := range releases[:slices.Index(releases, r)+1] {
		for _, d := range checksByRelease[version] {
			ask("SELECT " + d.db)
			if got := ask(d.command); got != d.expected {
				t.Errorf("database %s: %s returned %.60q, want %.60q", d.db, d.command, got, d.expected)
			}
		}
	}
	ask("SELECT 0")
	// make.sh also wrote the keys n:0 to n:299, deleted the last, and filled the hash "wide".
	for i := range 299 {
		if got := ask(fmt.Sprintf("GET n:%d", i)); got != fmt.Sprint("value", i) {
			t.Errorf("n:%d is %q", i, got)
		}
	}
	for i := range 999 {
		if got := ask(fmt.Sprintf("HGET wide field%d", i)); got != fmt.Sprint("value", i) {
			t.Errorf("field%d is %q", i, got)
		}
	}
	if got := ask("EXISTS n:299"); got != "0" {
		t.Error("a deleted key exists")
	}
}

// replyText returns a reply as text. The elements of an array are separated by spaces.
func replyText(r respclient.Reply) string {
	switch {
	case r.Kind == ':':
		return strconv.FormatInt(r.Int, 10)
	case r.Items == nil:
		return r.Text
	}
	texts := make([]string, len(r.Items))
	for i, item := range r.Items {
		texts[i] = replyText(item)
	}
	return strings.Join(texts, " ")
}

// An upgrade preserves every key with its time to live, and the stored replies of ONCE commands,
// with either log store.
func TestReleasedDataDirectoriesAreRead(t *testing.T) {
	t.Parallel()
	for _, version := range releases {
		for _, logStore := range []string{"wal", "bolt"} {
			t.Run(string(version)+" "+logStore, func(t *testing.T) { checkDataDirectory(t, version, logStore) })
		}
	}
}

func checkDataDirectory(t *testing.T, version release, logStore string) {
	t.Helper()
	lab := procs.ForTest(t)
	version.unpack(t, "store-"+logStore, labDir(t, lab, "old1"))
	p := startSingle(t, lab, "old1", "store", "--log-store="+logStore)
	testkit.Await(t, procs.RespondsOK("http://"+p.Admin+"/readyz"))
	version.check(t, p.Redis)
	// Tokens that the released program has seen must not be applied again. ONCEINCR increments once
	// for each new token and returns a number for every token. make.sh gave visit-b the number 2
	// and visit-c the number 3, so only visit-new increments, to 4.
	for command, want := range map[string]int64{
		"ONCE order-7 1000 INCR stock":                 42, // the stored reply
		"ONCEINCR hits 1000 visit-b visit-c visit-new": 4,
	} {
		r, err := respclient.Ask(testkit.Context(t), p.Redis, strings.Fields(command)...)
		if err != nil {
			t.Fatal(err)
		}
		oldTokensKept := len(r.Items) == 3 && r.Items[0].Int == 2 && r.Items[1].Int == 3
		if oldTokensKept {
			r = r.Items[2]
		}
		if r.Int != want {
			t.Errorf("%s: %+v, want %d", command, r, want)
		}
	}
	if version != firstRelease {
		checkScriptAndUser(t, p.Redis)
	}
	// A node that forgot its term could vote twice in it, and two leaders would be elected.
	const lastTerm = 5 // the Raft term in the released data
	var status struct{ Term int }
	r, err := respclient.Ask(testkit.Context(t), p.Redis, "PINGD", "STATUS")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(r.Text), &status); err != nil || status.Term <= lastTerm {
		t.Errorf("got term %d, want more than %d: %v", status.Term, lastTerm, err)
	}
}

// checkScriptAndUser checks the script and the restricted ACL user that make.sh created.
func checkScriptAndUser(t *testing.T, addr string) {
	t.Helper()
	conn, err := respclient.Dial(testkit.Context(t), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if r, err := conn.Call("EVALSHA", "8c65b2bc1e1aa28b7e857a77051f1ccb4b611adb", "1", "jobs"); err != nil || r.Int != 3 {
		t.Errorf("the stored script returned %+v: %v", r, err)
	}
	if _, err := conn.Call("AUTH", "shop", "shop-password"); err != nil {
		t.Error(err)
	}
	if r, err := conn.Call("GET", "greeting"); err == nil {
		t.Errorf("the user read a key without permission: %+v", r)
	}
	if _, err := conn.Call("SET", "shop:basket", "1"); err != nil {
		t.Error(err)
	}
}

// Backups and RDB exports that a released version wrote can be restored completely.
func TestReleasedBackupsAreRestored(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	for _, version := range releases {
		for _, name := range []string{"store.backup", "store.rdb"} {
			file := version.gunzip(t, name, t.TempDir())
			p := startSingle(t, lab, string(version)+strings.ReplaceAll(name, ".", "-"), "store")
			testkit.Await(t, procs.RespondsOK("http://"+p.Admin+"/readyz"))
			mustRun(t, "restore", "--join="+p.Redis, file)
			version.check(t, p.Redis)
			mustRun(t, "check", file)
		}
	}
}

// A machine that runs all roles keeps its state through an upgrade: the next visit gets the next
// number, and a backend keeps the weight that an operator gave it. make.sh made three visits and
// set the weight 7.
func TestReleasedStackKeepsState(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	firstRelease.unpack(t, "stack", labDir(t, lab, "old1"))
	p := startSingle(t, lab, "old1", "store,proxy,counter,monitor", "--sentinel-addr=off")
	awaitBody(t, "http://"+p.Proxy+"/", "4")
	testkit.Await(t, func(ctx context.Context) error {
		b, err := backendStatus(ctx, p.Admin, p.Counter)
		if err == nil && b.Weight != 7 {
			err = fmt.Errorf("weight %d, want 7", b.Weight)
		}
		return err
	})
}

// archivedHour is when the released monitor archived an hour of its history.
const archivedHour = 1797613200

// seriesResponse is a response of /api/v1/series.
type seriesResponse struct {
	From, Step    int64
	Avg, Min, Max map[string][]*float64
}

// An upgrade preserves the monitor's history. The values that the released monitor recorded are
// read from its log soon afterwards, from its ten-second archive hours later, and from its
// one-minute archive weeks later.
func TestReleasedHistoryIsRead(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		later time.Duration
		file  string
	}{
		{"soon after", 5 * time.Minute, "seconds.json"},
		{"hours after", 20 * time.Hour, "seconds.json"},
		{"weeks after", 20 * 24 * time.Hour, "minutes.json"},
	} {
		t.Run(c.name, func(t *testing.T) {
			text, err := os.ReadFile(firstRelease.gunzip(t, c.file, t.TempDir()))
			if err != nil {
				t.Fatal(err)
			}
			var want seriesResponse
			if err := json.Unmarshal(text, &want); err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			firstRelease.unpack(t, "stack", dir)
			now := time.Unix(archivedHour, 0).Add(c.later)
			h, err := history.Open(history.Config{Dir: filepath.Join(dir, "monitor")}, now)
			if err != nil {
				t.Fatal(err)
			}
			defer h.Close()
			h.WriteMinute(now.Unix()) // archives the rest of the last hour
			compareHistory(t, h, want)
		})
	}
}

func compareHistory(t *testing.T, h *history.History, want seriesResponse) {
	t.Helper()
	if len(want.Avg) < 20 {
		t.Fatalf("%d series were recorded", len(want.Avg))
	}
	points := 0
	for name, avg := range want.Avg {
		got, err := h.Points([]string{name}, h.Fit(history.Query{From: want.From, To: want.From + int64(len(avg))*want.Step - 1, Step: want.Step}))
		if err != nil {
			t.Fatal(err)
		}
		if len(got[0]) != len(avg) {
			t.Errorf("%s has %d points, want %d", name, len(got[0]), len(avg))
			continue
		}
		first := slices.IndexFunc(avg, func(v *float64) bool { return v != nil })
		for i, p := range got[0] {
			at := want.From + int64(i)*want.Step
			// The first point covers only part of its interval, which the two resolutions weight
			// differently.
			if avg[i] == nil || i == first {
				continue
			}
			points++
			for _, v := range []struct {
				got  float32
				want float64
			}{{p.Min, *want.Min[name][i]}, {p.Avg, *avg[i]}, {p.Max, *want.Max[name][i]}} {
				// The archive keeps 12 bits of a value, and the response has five digits. The
				// negated comparison also catches NaN.
				if diff := math.Abs(float64(v.got) - v.want); !(diff <= math.Abs(v.want)/1000) {
					t.Errorf("%s at %d: %v, want %v", name, at, v.got, v.want)
				}
			}
		}
	}
	t.Logf("%d points of %d series", points, len(want.Avg))
}
