package v2api

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store/storetest"
)

func TestResponseFormat(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, _ := serveOneNode(t)
		for _, c := range []struct {
			request     string
			status      int
			index, body string
		}{
			{"PUT /d/a value=1", 201, "2", `{"action":"set","node":{"key":"/d/a","value":"1","modifiedIndex":2,"createdIndex":2}}`},
			{"PUT /d/a?prevIndex=2&noValueOnSuccess=true value=", 200, "3", `{"action":"compareAndSwap"}`},
			{"GET ?recursive=true", 200, "3", `{"action":"get","node":{"dir":true,"nodes":[{"key":"/d","dir":true,"modifiedIndex":2,"createdIndex":2,` +
				`"nodes":[{"key":"/d/a","value":"","modifiedIndex":3,"createdIndex":2}]}]}}`},
			{"HEAD //d/./b/../a/", 200, "3", ""},
			{"GET /x/y", 404, "3", `{"errorCode":100,"message":"Key not found","cause":"/x","index":3}`},
			{"POST /d value=2", 201, "4", `{"action":"create","node":{"key":"/d/00000000000000000004","value":"2","modifiedIndex":4,"createdIndex":4}}`},
			{"PATCH /d", 405, "", "Method Not Allowed"},
		} {
			response := e.send(c.request)
			index, body := response.Header.Get("X-Etcd-Index"), e.readAll(response)
			if response.StatusCode != c.status || index != c.index || body != c.body {
				t.Errorf("%s: got %d, index %s, %s", c.request, response.StatusCode, index, body)
			}
		}
	})
}

func TestFilesAndDirectories(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, n := serveOneNode(t)
		e.expect("PUT /a/b dir=true", "set /a/b/")
		e.expect("GET /a/b", "get /a/b/")
		e.expect("PUT /a/b?prevExist=false dir=true", "error 105 /a/b")
		e.expect("PUT /a/b value=1", "error 102 /a/b")
		e.expect("PUT /a/b/c value=1", "set /a/b/c=1")
		e.expect("PUT /a/b/c/d value=1", "error 104 /a/b/c")
		e.expect("PUT /a/b/c?prevValue=0 value=2", "error 101 [0 != 1]")
		e.expect("PUT /a/b-x value=2", "set /a/b-x=2")
		e.expect("PUT /a/_hidden value=3", "set /a/_hidden=3")
		e.expect("GET /a", "get /a/[/a/b/ /a/b-x=2]")
		e.expect("DELETE /a/b?dir=true", "error 108 /a/b")
		e.expect("DELETE /a/b/c?prevValue=1", "compareAndDelete /a/b/c was /a/b/c=1")
		e.expect("GET /a?recursive=true", "get /a/[/a/b/ /a/b-x=2]")
		e.expect("DELETE /a", "error 102 /a")
		e.expect("DELETE /?recursive=true", "error 107 /")
		e.expect("DELETE /a?recursive=true", "delete /a/ was /a/")
		if keys := n.Store.Current().Stats().Keys; keys != 0 {
			t.Errorf("%d keys remain", keys)
		}
	})
}

func TestKeysOfVersion3(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, n := serveOneNode(t)
		for _, key := range []string{"/a", "/a/b", "/d/x/y", "/d/", "/d//x", "/d/../x", "relative", "/"} {
			n.Put(key, "v")
		}
		e.expect("GET /?recursive=true", "get /[/a=v /a/[/a/b=v] /d/[/d/x/[/d/x/y=v]]]")
		e.expect("GET /a", "get /a=v")
		e.expect("GET /a?recursive=true", "get /a/[/a/b=v]")
		e.expect("PUT /a/b value=w", "set /a/b=w was /a/b=v")
		e.expect("PUT /d/x value=w", "error 102 /d/x")
		e.expect("DELETE /d?recursive=true", "delete /d/ was /d/")
		e.expect("GET /d", "error 100 /d")

		n.Put(strings.Repeat("/deep", 100_000), "v")
		if got := e.call("GET /deep?recursive=true").String(); strings.Count(got, "[") != maxDepth-1 {
			t.Errorf("the listing of a deep key has %d levels", strings.Count(got, "["))
		}
	})
}

func TestRegistrySeesNoDirectories(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n := storetest.StartWith(t, storetest.Config{Nodes: 1, Settings: mvcc.Settings{Bridged: []string{"/app/servers/"}}}).Leader()
		e := serve(t, n, access.Open())
		n.Redis("SET", "/app/servers/a", "10.0.0.1:80")
		e.expect("GET /app/servers", "get /app/servers/[/app/servers/a=10.0.0.1:80]")
		n.Redis("DEL", "/app/servers/a")
		e.expect("GET /app/servers", "get /app/servers/")

		e.expect("PUT /app/servers?prevExist=false dir=true", "create /app/servers/")
		e.expect("PUT /app/servers/group dir=true&ttl=10", "set /app/servers/group/ ttl 10")
		e.expect("PUT /app/servers/b value=10.0.0.2:80", "set /app/servers/b=10.0.0.2:80")
		if got := n.Redis("KEYS", "/app/*"); got != "*1\r\n$14\r\n/app/servers/b\r\n" {
			t.Errorf("Redis has the keys %q", got)
		}
		if keys := slices.Collect(n.Store.Current().Keys(below(root), 0)); len(keys) != 1 {
			t.Errorf("version 3 sees %d keys below /", len(keys))
		}
	})
}

func TestFileTTL(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, _ := serveOneNode(t)
		e.expect("PUT /lock value=me&ttl=10", "set /lock=me ttl 10")
		e.expect("PUT /kept value=1&ttl=10", "set /kept=1 ttl 10")
		e.expect("PUT /kept?prevExist=true value=1&ttl=", "update /kept=1 was /kept=1 ttl 10")
		events := e.wait("/lock?wait=true")
		time.Sleep(6500 * time.Millisecond)
		e.expect("PUT /lock?prevValue=you refresh=true&ttl=10", "error 101 [you != me]")
		e.expect("PUT /lock?prevValue=me refresh=true&ttl=10", "compareAndSwap /lock=me ttl 10 was /lock=me ttl 4")
		refreshed := time.Now()
		events("expire /lock was /lock=me", "")
		if lived := time.Since(refreshed).Round(time.Second); lived != 10*time.Second {
			t.Errorf("the key lived for %v after its refresh", lived)
		}
		e.expect("GET /", "get /[/kept=1]")
	})
}

func TestDirectoryTTL(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		e := serve(t, c.Follower(), access.Open())
		serve(t, c.Leader(), access.Open())
		e.expect("PUT /kept dir=true&ttl=5", "set /kept/ ttl 5")
		e.expect("PUT /kept?prevExist=true dir=true", "update /kept/ was /kept/ ttl 5")
		e.expect("PUT /s dir=true&ttl=5", "set /s/ ttl 5")
		e.expect("PUT /s/x/a value=1&ttl=100", "set /s/x/a=1 ttl 100")
		all, file := e.wait("/?wait=true&recursive=true&stream=true"), e.wait("/s/x/a?wait=true")
		time.Sleep(3500 * time.Millisecond)
		e.expect("PUT /s?prevExist=true dir=true&ttl=5&refresh=true", "update /s/ ttl 5 was /s/ ttl 2")
		time.Sleep(3500 * time.Millisecond)
		e.expect("GET /s", "get /s/ ttl 2[/s/x/]")
		file("expire /s/ was /s/")
		e.expect("PUT /last value=1", "set /last=1")
		all("expire /s/ was /s/", "set /last=1")
		e.expect("GET /", "get /[/kept/ /last=1]")
		if stats := c.Leader().Store.Current().Stats(); stats.Keys != 2 || stats.Leases != 0 {
			t.Errorf("keys or leases remain: %+v", stats)
		}
	})
}

func TestDirectoryThatExpiredWhileNoNodeServedTheAPI(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		n := storetest.Start(t, 1).Leader()
		n.Put("/d/a", "1")
		revision := n.Put(MarkerPrefix+"/d", HasTimer)
		e := serve(t, n, access.Open())
		e.wait(fmt.Sprintf("/d?wait=true&waitIndex=%d", revision+1))("expire /d/ was /d/")
		e.expect("GET /d/a", "error 100 /d")
	})
}

func TestDirectoryTooLargeForOneEntryExpires(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, n := serveOneNode(t)
		e.expect("PUT /d dir=true&ttl=5", "set /d/ ttl 5")
		e.call("PUT /d/sub/empty dir=true&ttl=100")
		e.call("PUT /d-sibling value=1")
		for i := range 100 {
			var txn mvcc.Txn
			for j := range mvcc.MaxTxnOps {
				txn.Success = append(txn.Success, mvcc.Op{Put: &mvcc.Put{Key: fmt.Appendf(nil, "/d/%d-%d", i, j)}})
			}
			n.Write(&mvcc.Request{Op: mvcc.Op{Txn: &txn}})
		}
		n.Replica.Engine().SetLimit(engine.Limit{BudgetSteps: engine.MinSteps})
		if r := e.call("DELETE /d?recursive=true"); r.ErrorCode != int(invalidField) {
			t.Fatalf("the directory fits in one entry: %v", r)
		}
		expired := e.wait("/d?wait=true")
		time.Sleep(10 * time.Second)
		e.expect("GET /", "get /[/d-sibling=1]")
		if stats := n.Store.Current().Stats(); stats.Keys != 1 {
			t.Fatalf("keys remain: %+v", stats)
		}
		expired("expire /d/ was /d/")
	})
}

// confd waits at the root, and ignores an event that is not about the keys of its template.
func TestWaitPrefersChangeOfRegistry(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, n := serveOneNode(t)
		lease := n.Write(&mvcc.Request{Grant: &mvcc.Grant{TTL: 5}}).Leases[0].ID
		for _, key := range []string{"/app/meta/a", "/app/servers/a"} {
			n.Write(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte("1"), Lease: lease}}})
		}
		e.wait("/?wait=true&recursive=true")("expire /app/servers/a was /app/servers/a=1", "")
	})
}

func TestWait(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, n := serveOneNode(t)
		live, quiet := e.wait("/d?wait=true&recursive=true&stream=true"), e.wait("/quiet?wait=true")
		for _, request := range []string{
			"PUT /d/a value=1", "PUT /d-sibling value=1", "PUT /d/_hidden/a value=1", "PUT /d/e/f dir=true",
			"PUT /d/a?prevExist=true value=2", "PUT /d/a dir=true", "DELETE /d?recursive=true",
		} {
			e.call(request)
		}
		put := func(key string) mvcc.Op { return mvcc.Op{Put: &mvcc.Put{Key: []byte(key)}} }
		last := n.Write(&mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{Success: []mvcc.Op{put("/d/y"), put("/d/x")}}}}).Revision
		want := []string{
			"set /d/a=1", "set /d/e/f/", "update /d/a=2 was /d/a=1", "set /d/a/ was /d/a=2", "delete /d/ was /d/",
			"set /d/y=", "set /d/x=",
		}
		live(want...)
		e.wait("/d?wait=true&recursive=true&stream=true&waitIndex=1")(want...)
		e.wait("/d?wait=true&waitIndex=1")("delete /d/ was /d/", "")
		e.wait("/d/_hidden?wait=true&recursive=true&waitIndex=1")("set /d/_hidden/a=1", "")

		n.Write(&mvcc.Request{Compact: &mvcc.Compact{Revision: last}})
		e.expect("GET /d?wait=true&waitIndex=2", "error 401 the requested history has been cleared [9/2]")
		time.Sleep(10 * time.Second) // until the history is really gone
		e.call("PUT /quiet value=1")
		quiet("set /quiet=1", "")
	})
}

func TestAbandonedWaitEndsItsWatches(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, _ := serveOneNode(t)
		response := e.send("GET /a?wait=true")
		testkit.Eventually(t, "the watches", func() bool { return e.hub.Count() == 1 })
		response.Body.Close()
		testkit.Eventually(t, "the end of the watches", func() bool { return e.hub.Count() == 0 })
	})
}

func TestConcurrentWritesThroughAllNodes(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const clientsPerNode, rounds = 3, 5
		var endpoints []endpoint
		for _, n := range storetest.Start(t, 3).Nodes {
			endpoints = append(endpoints, serve(t, n, access.Open()))
		}
		e := endpoints[0]
		e.call("PUT /counter value=0")
		var wg sync.WaitGroup
		for i, e := range slices.Repeat(endpoints, clientsPerNode) {
			wg.Go(func() {
				for round := range rounds {
					e.call(fmt.Sprintf("PUT /conflict/%d%s value=1", round, strings.Repeat("/child", i%2)))
					e.call("POST /queue value=1")
					for done := false; !done; {
						old, _ := strconv.Atoi(*e.call("GET /counter").Node.Value)
						done = e.call(fmt.Sprintf("PUT /counter?prevValue=%d value=%d", old, old+1)).ErrorCode == 0
					}
				}
			})
		}
		wg.Wait()
		writes := len(endpoints) * clientsPerNode * rounds
		e.expect("GET /counter?quorum=true", fmt.Sprintf("get /counter=%d", writes))
		if got := len(e.call("GET /queue").Node.Nodes); got != writes {
			t.Errorf("the queue has %d entries, want %d", got, writes)
		}
		if got := e.call("GET /conflict").Node; len(got.Nodes) != rounds {
			t.Errorf("a path is both a file and a directory: %v", got)
		}
	})
}

func TestNodeWithoutMajority(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		c := storetest.Start(t, 3)
		n := c.Follower()
		e := serve(t, n, access.Open())
		e.call("PUT /a value=1")
		e.expect("GET /a", "get /a=1")
		n.Isolate()
		e.expect("GET /a", "get /a=1")
		// The node's view would refuse the last request, but it may be out of date.
		for _, request := range []string{"GET /a?quorum=true", "PUT /a value=2", "DELETE /b"} {
			if response := e.send(request); response.StatusCode != http.StatusInternalServerError {
				t.Errorf("%s: %s", request, e.readAll(response))
			}
		}
	})
}

func TestLimits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e, _ := serveOneNode(t)
		deepest := strings.Repeat("/a", maxDepth)
		e.expect("PUT "+deepest+"?prevExist=false dir=true&ttl=5", "create "+deepest+"/ ttl 5")
		e.expect("POST "+deepest, "error 209 the key has more than 60 levels")
		e.expect("GET /"+strings.Repeat("a", maxPathBytes), "error 209 the key is longer than 4096 bytes")
		e.expect("PUT /b ttl=18446744073709551615", "error 202 too large lease TTL")
		e.expect("PUT /b value="+strings.Repeat("x", mvcc.MaxRequestBytes), "error 209 request is too large")
		e.expect("PUT /b value="+strings.Repeat("x", maxBodyBytes), "error 210 http: request body too large")
	})
}
