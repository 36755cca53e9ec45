package server

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

// fakeCluster is a Store with only the methods that INFO and ROLE use.
type fakeCluster struct {
	Store
	leads   bool
	members []replica.Member
}

func (c fakeCluster) IsLeader() bool            { return c.leads }
func (c fakeCluster) Members() []replica.Member { return c.members }
func (c fakeCluster) Engine() *engine.Engine    { return engine.New(engine.Options{}) }
func (c fakeCluster) Status() replica.Status    { return replica.Status{Applied: 42} }

func (c fakeCluster) Leader() (replica.Member, bool) {
	for _, m := range c.members {
		if m.Leader {
			return m, true
		}
	}
	return replica.Member{}, false
}

// newInfoData returns the data for INFO of a node in c. GET has 99 durations of 20 microseconds and
// one of 5 milliseconds, and every setting except latency-tracking has the value 1.
func newInfoData(c fakeCluster) *infoData {
	var times histogram
	for range 99 {
		times.record(20 * time.Microsecond)
	}
	times.record(5 * time.Millisecond)
	settings := map[string]string{"latency-tracking": "yes"}
	return &infoData{
		setting: func(name string) string { return cmp.Or(settings[name], "1") }, runID: "id", errorCodes: map[string]int64{"ERR": 1, "A": 2},
		calls:       []commandStats{{name: "get", calls: 3, failed: 1, rejected: 2, took: 30 * time.Microsecond, durations: &times}, {name: "unused", durations: new(histogram)}},
		percentiles: []float64{50, 99.9}, raft: c.Status(), replication: newReplicationInfo(c),
	}
}

// INFO replication shows the leader as a master with its followers, a follower as a slave, and a
// missing leader as a link that is down.
func TestInfoReplication(t *testing.T) {
	members := []replica.Member{
		{Name: "a", Redis: "h1:1", Leader: true},
		{Name: "b", Redis: "h2:2", Alive: true, Applied: 40, LastContactSeconds: 3},
		{Name: "c", Redis: "[::1]:3"},
		{Name: "d"}, // without a known address
	}
	for _, c := range []struct {
		cluster fakeCluster
		want    string
	}{
		{fakeCluster{leads: true, members: members}, "role:master\r\nconnected_slaves:2\r\nslave0:ip=h2,port=2,state=online,offset=40,lag=3\r\n" +
			"slave1:ip=::1,port=3,state=wait_bgsave,offset=0,lag=0\r\n"},
		{fakeCluster{members: members}, "role:slave\r\nmaster_host:h1\r\nmaster_port:1\r\nmaster_link_status:up\r\n"},
		{fakeCluster{}, "role:slave\r\nmaster_host:\r\nmaster_port:\r\nmaster_link_status:down\r\n"},
	} {
		got := newInfoData(c.cluster).render([][]byte{[]byte("Replication")})
		if !strings.HasPrefix(got, "# Replication\r\n"+c.want) || !strings.Contains(got, "\r\nmaster_repl_offset:42\r\n") {
			t.Errorf("got %s\nwant %s", got, c.want)
		}
	}
}

// The table maps the arguments of INFO to the sections of the reply.
func TestInfoSections(t *testing.T) {
	d := newInfoData(fakeCluster{})
	for request, want := range map[string]string{
		"":                  "Server Clients Memory Persistence Stats Replication CPU Modules Errorstats Cluster Raft Keyspace",
		"default":           "Server Clients Memory Persistence Stats Replication CPU Modules Errorstats Cluster Raft Keyspace",
		"all":               "Server Clients Memory Persistence Stats Replication CPU Modules Commandstats Latencystats Errorstats Cluster Raft Keyspace",
		"raft CPU":          "CPU Raft",
		"commandstats nope": "Commandstats",
		"nope":              "",
	} {
		var sections [][]byte
		for _, s := range strings.Fields(request) {
			sections = append(sections, []byte(s))
		}
		var got []string
		for l := range strings.SplitSeq(d.render(sections), "\r\n") {
			if name, ok := strings.CutPrefix(l, "# "); ok {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q gives %v, want %s", request, got, want)
		}
	}
	if got := d.render([][]byte{[]byte("errorstats")}); got != "# Errorstats\r\nerrorstat_A:count=2\r\nerrorstat_ERR:count=1\r\n" {
		t.Errorf("%q", got)
	}
}

// Clients can cause errors with any code; the number of counted codes is limited.
func TestErrorCodesAreLimited(t *testing.T) {
	var c errorCodes
	c.count("WRONGTYPE x")
	c.count("lower case")
	for i := range 500 {
		c.count(strings.Repeat(string(rune('A'+i%26)), 1+i/26) + " x")
	}
	all := c.all()
	if len(all) > maxErrorCodes+1 || all["WRONGTYPE"] != 1 || all["ERR"] != 1 || all["OTHER"] == 0 {
		t.Errorf("%d codes", len(all))
	}
	c.reset()
	if len(c.all()) != 0 {
		t.Error("not reset")
	}
}

// Commands that were never called are left out.
func TestInfoCommandstats(t *testing.T) {
	want := "# Commandstats\r\ncmdstat_get:calls=3,usec=30,usec_per_call=10.00,rejected_calls=2,failed_calls=1\r\n"
	if got := newInfoData(fakeCluster{}).render([][]byte{[]byte("commandstats")}); got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// Percentiles are the upper bounds of histogram buckets, so 5 ms appears as 5120 microseconds.
func TestInfoLatencystats(t *testing.T) {
	want := "# Latencystats\r\nlatency_percentiles_usec_get:p50=20.000,p99.9=5120.000\r\n"
	if got := newInfoData(fakeCluster{}).render([][]byte{[]byte("latencystats")}); got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// Rates are averages per second over the latest samples, and are not negative after the counters
// are reset.
func TestRates(t *testing.T) {
	var r rates
	now := time.Unix(1000, 0)
	if got := r.current(); got != (perSecond{}) {
		t.Errorf("without samples %+v", got)
	}
	for i := range int64(40) {
		r.record(now.Add(time.Duration(i)*100*time.Millisecond), 7*i, 1024*i, 2048*i)
	}
	if got := r.current(); got.commands != 70 || got.inKiB != 10 || got.outKiB != 20 {
		t.Errorf("%+v", got)
	}
	r.record(now.Add(time.Minute), 0, 0, 0) // CONFIG RESETSTAT
	if got := r.current(); got != (perSecond{}) {
		t.Errorf("after a reset %+v", got)
	}
}

// ROLE describes a leader, a follower and a node without a leader in the terms of Redis.
func TestRole(t *testing.T) {
	members := []replica.Member{{Name: "a", Redis: "h1:1", Leader: true}, {Name: "b", Redis: "h2:2", Applied: 40}}
	for _, c := range []struct {
		cluster fakeCluster
		want    string
	}{
		{fakeCluster{leads: true, members: members}, "*3\r\n$6\r\nmaster\r\n:42\r\n*1\r\n*3\r\n$2\r\nh2\r\n$1\r\n2\r\n$2\r\n40\r\n"},
		{fakeCluster{members: members}, "*5\r\n$5\r\nslave\r\n$2\r\nh1\r\n:1\r\n$9\r\nconnected\r\n:42\r\n"},
		{fakeCluster{}, "*5\r\n$5\r\nslave\r\n$0\r\n\r\n:0\r\n$7\r\nconnect\r\n:42\r\n"},
	} {
		w := &resp.Writer{Proto: resp.RESP2}
		replyRole(w, c.cluster)
		if string(w.Out) != c.want {
			t.Errorf("got  %q\nwant %q", w.Out, c.want)
		}
	}
}
