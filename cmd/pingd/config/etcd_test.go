package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/kv/engine/mvcc"
)

func TestEtcdListeners(t *testing.T) {
	for args, want := range map[string][]string{
		"":                             nil,
		"--etcd-addr=off":              nil,
		"--etcd-addr=:2379":            {"etcd-addr 127.0.0.1:2379"},
		"--etcd-addr=:2379,[::1]:4001": {"etcd-addr 127.0.0.1:2379", "etcd-addr 2 [::1]:4001"},
	} {
		o := validOptions(t, strings.Fields(args)...)
		var got []string
		for _, l := range o.Listeners() {
			if l.Flag == "etcd-addr" {
				got = append(got, l.Key()+" "+l.Addr)
			}
		}
		if !slices.Equal(got, want) || o.ServesEtcd() != (want != nil) {
			t.Errorf("%q: listeners %q, ServesEtcd %v", args, got, o.ServesEtcd())
		}
	}
}

func TestEtcdSettings(t *testing.T) {
	registry := []string{"/app/servers/"}
	for args, want := range map[string]mvcc.Settings{
		"":                          {Bridged: registry},
		"--etcd-quota=8589934592":   {Quota: 8 << 30, Bridged: registry},
		"--etcd-quota=100MiB":       {Quota: 100 << 20, Bridged: registry},
		"--etcd-history=5m":         {HistoryAge: 5 * time.Minute, Bridged: registry},
		"--etcd-history=5mb":        {HistoryBytes: 5 << 20, Bridged: registry},
		"--etcd-history=1GB,24h":    {HistoryAge: 24 * time.Hour, HistoryBytes: 1 << 30, Bridged: registry},
		"--role=store --prefix=/s/": {Bridged: []string{"/app/servers/", "/s/"}},
		"--prefix=/pingd/servers/":  {Bridged: registry},
	} {
		o := validOptions(t, strings.Fields("--etcd-addr=:2379 "+args)...)
		if got := o.EtcdSettings(); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, want %+v", args, got, want)
		}
	}
}

// Each case makes one mistake and must yield exactly one problem.
func TestEtcdMistakes(t *testing.T) {
	for _, c := range []struct{ args, rule, hint string }{
		{"--etcd-addr=2379", "must be host:port", "--etcd-addr=:2379"},
		{"--etcd-addr=on", "must be host:port", "--etcd-addr=:2379"},
		{"--etcd-addr=http://0.0.0.0:2379", "not a URL", "--etcd-addr=0.0.0.0:2379"},
		{"--etcd-addr=https://localhost/", "not a URL", "--etcd-addr=:2379"},
		{"--etcd-addr=:2379,off", "must be host:port", "--etcd-addr=:2379"},
		{"--etcd-addr=:6379", "is the same address as --redis-addr", "--etcd-addr=:2379"},
		{"--etcd-addr=:2379,0.0.0.0:4001", "without a secret, anyone who can reach 0.0.0.0:4001 (--etcd-addr)", "--secret-file"},
		{"--etcd-addr=:2379 --role=monitor", "belongs to role store", "--role=monitor,store"},
		{"--etcd-quota=1gb", "has no effect while etcd's API is off", "--etcd-addr=:2379"},
		{"--etcd-addr=:2379 --etcd-quota=512", "must be at least 1mb", "--etcd-quota=512mb"},
		{"--etcd-addr=:2379 --etcd-quota=0", "leave it out", "--etcd-quota=2gb"},
		{"--etcd-addr=:2379 --etcd-quota=1.5gb", "must be a whole number", "--etcd-quota=2gb"},
		{"--etcd-addr=:2379 --etcd-history=1000", "must be a duration", "--etcd-history=1h,64mb"},
		{"--etcd-addr=:2379 --etcd-history=1h,2h", "must be a duration", "--etcd-history=1h,64mb"},
		{"--etcd-addr=:2379 --etcd-history=0s", "must be from 1s", "--etcd-history=1h,64mb"},
		{"--etcd-addr=:2379 --etcd-history=10kb", "must be at least 1mb", "--etcd-history=1h,64mb"},
	} {
		p := Load(strings.Fields("--name=n1 "+c.args), Sources{}, nil).Problems
		if len(p) != 1 || !strings.Contains(p[0].Rule, c.rule) || !strings.Contains(p[0].Hint, c.hint) {
			t.Errorf("%s: %v", c.args, p)
		}
	}
}
