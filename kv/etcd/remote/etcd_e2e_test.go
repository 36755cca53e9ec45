//go:build e2e

package remote

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
	"pingd/kv/engine/mvcc"
)

// realEtcd is an etcd process with a client that prepares and disturbs a copy.
type realEtcd struct {
	t      *testing.T
	source Source
	kv     pb.KVClient
	lease  pb.LeaseClient
	auth   pb.AuthClient
}

func startRealEtcd(t *testing.T) *realEtcd {
	etcd, err := thirdparty.StartEtcdProgram(testkit.Context(t), procs.ForTest(t), thirdparty.DebianEtcd, "etcd", 1,
		"--enable-v2", "--max-request-bytes=4000000", "--bcrypt-cost=4")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(etcd.Endpoints[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &realEtcd{t, Source{Endpoints: etcd.Endpoints}, pb.NewKVClient(conn), pb.NewLeaseClient(conn), pb.NewAuthClient(conn)}
}

func (e *realEtcd) check(_ any, err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *realEtcd) put(key string, value []byte, lease int64) (revision int64) {
	e.t.Helper()
	resp, err := e.kv.Put(testkit.Context(e.t), &pb.PutRequest{Key: []byte(key), Value: value, Lease: lease})
	e.check(resp, err)
	return resp.Header.Revision
}

func (e *realEtcd) putV2(pathAndQuery string) {
	e.t.Helper()
	req, err := http.NewRequestWithContext(testkit.Context(e.t), http.MethodPut, "http://"+e.source.Endpoints[0]+"/v2/keys"+pathAndQuery, nil)
	e.check(req, err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	e.check(resp, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		e.t.Fatalf("PUT %s: %s", pathAndQuery, resp.Status)
	}
}

func (e *realEtcd) compact() {
	e.put("counter", nil, 0)
	e.check(e.kv.Compact(testkit.Context(e.t), &pb.CompactionRequest{Revision: e.put("counter", nil, 0)}))
}

// read takes a snapshot, and calls disturb after the first key has been read.
func (e *realEtcd) read(disturb func()) *Snapshot {
	e.t.Helper()
	s, err := Read(testkit.Context(e.t), e.source, func(int) {
		if disturb != nil {
			disturb()
			disturb = nil
		}
	})
	e.check(s, err)
	e.t.Cleanup(s.Close)
	return s
}

func (e *realEtcd) copy(s *Snapshot) *mvcc.View {
	e.t.Helper()
	target := newKeyspaceTarget()
	e.check(s.CopyTo(testkit.Context(e.t), target.apply, false, ignoreProgress))
	return target.View()
}

// The steps share one etcd, and each builds on the data of the earlier steps.
func TestCopyFromRealEtcd(t *testing.T) {
	e, ctx := startRealEtcd(t), testkit.Context(t)
	for id, ttl := range map[int64]int64{1: 600, 2: 700, 3: 800} {
		e.check(e.lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: ttl}))
	}
	for i := range 3 * firstPageKeys {
		e.put(fmt.Sprintf("k%02d", i%20), []byte{byte(i)}, 0)
	}
	e.put("\x00", nil, 1)
	e.put("\xff\xff", []byte("last"), 2)
	e.put("large", bytes.Repeat([]byte("x"), 2*mvcc.MaxRequestBytes), 0)

	// A dead endpoint is skipped. All keys arrive with their revisions, and all leases with their TTLs.
	e.source.Endpoints = append([]string{testkit.Addr(t)}, e.source.Endpoints...)
	s := e.read(nil)
	e.source.Endpoints = e.source.Endpoints[1:]
	view := e.copy(s)
	all, err := e.kv.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	e.check(all, err)
	for _, kv := range all.Kvs {
		want := &mvcc.KeyValue{Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision, Version: kv.Version, Lease: kv.Lease}
		if got := view.Get(kv.Key); got == nil || !sameState(got, want) {
			t.Errorf("key %q differs", kv.Key)
		}
	}
	unused, _ := view.Lease(3)
	if s.Keys != 23 || view.Stats().Keys != 23 || s.Leases != 3 || unused.TTL != 800 || view.Compacted() <= all.Header.Revision {
		t.Errorf("read %+v; the copy has %+v and the lease %+v", s.Summary, view.Stats(), unused)
	}
	if changes, err := s.SourceChanges(ctx); changes != 0 || err != nil {
		t.Errorf("an idle source had %d changes: %v", changes, err)
	}

	// Changes during the copy are left out and counted. So is a key whose lease ends.
	s = e.read(func() {
		e.put("k19", []byte("too late"), 0)
		e.check(e.lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 2}))
	})
	view = e.copy(s)
	if s.Expired != 1 || view.Get([]byte("\xff\xff")) != nil || view.Get([]byte("k19")).Version != 1 {
		t.Errorf("with changes: %+v", s.Summary)
	}
	if changes, err := s.SourceChanges(ctx); changes != 2 || err != nil {
		t.Errorf("%d changes, want 2: %v", changes, err)
	}

	// A compaction restarts the reading, but not for ever.
	if view := e.copy(e.read(e.compact)); view.Get([]byte("counter")) == nil {
		t.Error("the copy is from before the compaction")
	}
	if _, err := Read(ctx, e.source, func(int) { e.compact() }); !errors.Is(err, errCompacted) {
		t.Errorf("with constant compactions: %v", err)
	}

	// The v2 keys join the v3 keys.
	e.put("/both", []byte("v3"), 0)
	for _, request := range []string{"/both?value=v2", "/app/servers/app1?value=h4:8000", "/empty?dir=true", "/session?dir=true&ttl=500", "/session/a?value=1&ttl=900"} {
		e.putV2(request)
	}
	s = e.read(nil)
	view = e.copy(s)
	lease, _ := view.Lease(view.Get([]byte("/session/a")).Lease)
	if s.V2Keys != 2+5 /* directories and a timer */ || len(s.V2Conflicts) != 1 || !lease.Private || lease.TTL > 900 {
		t.Errorf("with v2 keys: %+v, lease %+v", s.Summary, lease)
	}
	if string(view.Get([]byte("/both")).Value) != "v3" || string(view.Get([]byte("/app/servers/app1")).Value) != "h4:8000" {
		t.Error("the values of the v2 keys are wrong")
	}
	e.putV2("/late?value=1")
	if changes, err := s.SourceChanges(ctx); changes != 1 || err != nil {
		t.Errorf("%d changes of v2 keys, want 1: %v", changes, err)
	}

	// etcd 2 has only the v2 API, and reports its version as text.
	paths := http.NewServeMux()
	paths.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "etcd 2.0.10") })
	paths.Handle("/v2/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: e.source.Endpoints[0]}))
	etcd2 := httptest.NewServer(paths)
	defer etcd2.Close()
	s, err = Read(ctx, Source{Endpoints: []string{etcd2.Listener.Addr().String()}}, ignoreProgress)
	e.check(s, err)
	defer s.Close()
	if view := e.copy(s); s.Keys != 4+5 || string(view.Get([]byte("/both")).Value) != "v2" {
		t.Errorf("from etcd 2: %+v", s.Summary)
	}

	// With authentication, only a user who may read everything can copy.
	for _, user := range []string{"root", "guest"} {
		e.check(e.auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: user, Password: "hush", Options: &authpb.UserAddOptions{}}))
	}
	e.check(e.auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	e.check(e.auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	for _, login := range []struct{ user, password, want string }{
		{"", "", "needs a user"}, {"root", "wrong", "refused the user or the password"}, {"guest", "hush", "may not read all keys"},
	} {
		e.source.User, e.source.Password = login.user, login.password
		if _, err := Read(ctx, e.source, ignoreProgress); err == nil || !strings.Contains(err.Error(), login.want) {
			t.Errorf("as %q: %v", login.user, err)
		}
	}
	e.source.User, e.source.Password = "root", "hush"
	if s := e.read(nil); !s.LoggedIn || s.Leases != 2 {
		t.Errorf("as root: %+v", s.Summary)
	}
}

func TestSourceThatIsNotEtcd(t *testing.T) {
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	_, err := Read(testkit.Context(t), Source{Endpoints: []string{web.Listener.Addr().String()}}, ignoreProgress)
	if err == nil || !strings.Contains(err.Error(), "it is not etcd") {
		t.Errorf("got %v", err)
	}
}
