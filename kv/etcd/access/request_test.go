package access

import (
	"slices"
	"strings"
	"testing"

	"pingd/kv/engine/mvcc"
)

func key(name string) mvcc.KeyRange { return mvcc.KeyRange{Key: []byte(name)} }

func prefix(text string) mvcc.KeyRange { return mvcc.Prefix([]byte(text)) }

// The leases in the keyspace of TestCheck.
const ownLease, foreignLease = 1, 2

func viewWithLeases(t *testing.T) *mvcc.View {
	t.Helper()
	store := mvcc.New()
	for id, name := range map[int64]string{ownLease: "/a/lock", foreignLease: "/b/lock"} {
		for _, req := range []mvcc.Request{{Grant: &mvcc.Grant{ID: id, TTL: 60}}, {Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(name), Lease: id}}}} {
			if _, err := store.Apply(mvcc.Env{Now: 1}, &req); err != nil {
				t.Fatal(err)
			}
		}
	}
	return store.View()
}

// Each request lists the clients that may run it, besides the operator.
func TestCheck(t *testing.T) {
	users := map[string]string{
		"owner":  "~/a/* +@all -@dangerous",
		"reader": "%R~/a/* +@read",
		"writer": "%W~/a/* +@write",
		"getset": "~/a/* +get +set",
		"wide":   "~* +@read +@write -@admin",
	}
	a, stored := newAuthority(t, secrets)
	clients := map[string]Client{
		"operator": identify(t, a, Credentials{User: "root", Password: "cluster"}),
		"app":      identify(t, a, Credentials{User: "root", Password: "app"}),
		"nobody":   {},
	}
	for name, rules := range users {
		stored.setUser(t, name+" on >pw "+rules)
		clients[name] = identify(t, a, Credentials{User: name, Password: "pw"})
	}
	view := viewWithLeases(t)

	get := func(r mvcc.KeyRange) mvcc.Op { return mvcc.Op{Range: &mvcc.Range{KeyRange: r}} }
	put := func(p mvcc.Put) mvcc.Op { return mvcc.Op{Put: &p} }
	del := func(d mvcc.Delete) mvcc.Op { return mvcc.Op{Delete: &d} }
	txn := func(t mvcc.Txn) mvcc.Op { return mvcc.Op{Txn: &t} }
	own, foreign := []byte("/a/1"), []byte("/b/1")
	for name, c := range map[string]struct {
		req       mvcc.Request
		permitted string
	}{
		"get":                   {mvcc.Request{Op: get(key("/a/1"))}, "app wide owner reader getset"},
		"get a prefix":          {mvcc.Request{Op: get(prefix("/a/"))}, "app wide owner reader"},
		"get a wider prefix":    {mvcc.Request{Op: get(prefix("/a"))}, "app wide"},
		"get from a key on":     {mvcc.Request{Op: get(mvcc.KeyRange{Key: own, End: []byte{0}})}, "app wide"},
		"put":                   {mvcc.Request{Op: put(mvcc.Put{Key: own})}, "app wide owner writer getset"},
		"put a foreign key":     {mvcc.Request{Op: put(mvcc.Put{Key: foreign})}, "app wide"},
		"put and read":          {mvcc.Request{Op: put(mvcc.Put{Key: own, PrevKV: true})}, "app wide owner getset"},
		"put with a lease":      {mvcc.Request{Op: put(mvcc.Put{Key: own, Lease: ownLease})}, "app wide owner writer getset"},
		"join a foreign lease":  {mvcc.Request{Op: put(mvcc.Put{Key: own, Lease: foreignLease})}, "app wide"},
		"delete a prefix":       {mvcc.Request{Op: del(mvcc.Delete{KeyRange: prefix("/a/")})}, "app wide owner writer"},
		"delete and read":       {mvcc.Request{Op: del(mvcc.Delete{KeyRange: key("/a/1"), PrevKV: true})}, "app wide owner"},
		"delete all":            {mvcc.Request{Op: del(mvcc.Delete{KeyRange: allKeys})}, "app wide"},
		"compare":               {mvcc.Request{Op: txn(mvcc.Txn{Compare: []mvcc.Compare{{KeyRange: key("/a/1")}}})}, "app wide owner reader getset"},
		"compare a foreign key": {mvcc.Request{Op: txn(mvcc.Txn{Compare: []mvcc.Compare{{KeyRange: key("/b/1")}}})}, "app wide"},
		"nested foreign put":    {mvcc.Request{Op: txn(mvcc.Txn{Success: []mvcc.Op{txn(mvcc.Txn{Failure: []mvcc.Op{put(mvcc.Put{Key: foreign})}})}})}, "app wide"},
		"grant":                 {mvcc.Request{Grant: &mvcc.Grant{TTL: 1}}, "app wide owner writer getset"},
		"renew":                 {mvcc.Request{Renew: &mvcc.Renew{IDs: []int64{ownLease, 99}}}, "app wide owner writer getset"},
		"renew a foreign lease": {mvcc.Request{Renew: &mvcc.Renew{IDs: []int64{ownLease, foreignLease}}}, "app wide"},
		"revoke":                {mvcc.Request{Revoke: &mvcc.Revoke{ID: ownLease}}, "app wide owner writer"},
		"revoke a foreign one":  {mvcc.Request{Revoke: &mvcc.Revoke{ID: foreignLease}}, "app wide"},
		"put in a queue":        {mvcc.Request{Op: put(mvcc.Put{Key: []byte("/a/q/"), Sequential: true})}, "app wide owner writer getset"},
		"load":                  {mvcc.Request{Load: &mvcc.Load{}}, ""},
		"compact":               {mvcc.Request{Compact: &mvcc.Compact{Revision: 1}}, "app wide"},
		"configure":             {mvcc.Request{Configure: &mvcc.Settings{Quota: 1}}, ""},
	} {
		for who, client := range clients {
			want := who == "operator" || slices.Contains(strings.Fields(c.permitted), who)
			if err := client.Check(&c.req, view); (err == nil) != want {
				t.Errorf("%s by %s: %v", name, who, err)
			}
		}
	}

	stored.setUser(t, "admin on >pw +@admin")
	clients["admin"] = identify(t, a, Credentials{User: "admin", Password: "pw"})
	for who, client := range clients {
		if client.MayAdminister() != (who == "operator" || who == "admin") {
			t.Errorf("%s may administer: %v", who, client.MayAdminister())
		}
	}
	revoke := &mvcc.Request{Revoke: &mvcc.Revoke{ID: ownLease}}
	if !clients["owner"].NeedsView(revoke) || clients["wide"].NeedsView(revoke) {
		t.Error("only a client with limited keys needs a view to revoke a lease")
	}
}

// A forged marker or a deleted timer would make the node delete a directory of another user.
func TestKeysOfV2DirectoriesNeedAllKeys(t *testing.T) {
	a, stored := newAuthority(t, secrets)
	for pattern, want := range map[string]bool{"~p*": false, "~pingd:*": false, "~*": true} {
		stored.setUser(t, "user"+pattern+" on >pw +@all "+pattern)
		client := identify(t, a, Credentials{User: "user" + pattern, Password: "pw"})
		for _, r := range []mvcc.KeyRange{key("pingd:v2:dir:/b"), prefix("pingd:v2:timer:"), prefix("pingd:")} {
			if got := client.MayWrite(r); got != want || !client.MayRead(r) {
				t.Errorf("%s, %s: MayWrite = %t, MayRead = %t", pattern, r.Key, got, client.MayRead(r))
			}
		}
		if !client.MayWrite(prefix("pingd:a")) || !client.MayWrite(prefix("pingd:w")) {
			t.Errorf("%s: the neighboring keys are refused", pattern)
		}
	}
}
