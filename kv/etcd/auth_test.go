package etcd

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/kv/acl"
	"pingd/kv/etcd/access"
	"pingd/kv/resp/session"
)

// testUsers are ACL users without a Redis server to store them.
type testUsers struct {
	accounts acl.Accounts
	log      acl.Log
	version  uint64
}

func (u *testUsers) Accounts() *acl.Accounts         { return &u.accounts }
func (u *testUsers) RefreshAccounts(context.Context) {}
func (u *testUsers) ACLLog() *acl.Log                { return &u.log }

// setShop makes shop the only user, with the given rules.
func (u *testUsers) setShop(t *testing.T, rules string) {
	u.version++
	u.accounts.Update(u.version, map[string]string{"shop": must(u.accounts.ApplyRules("shop", "", strings.Fields(rules)))(t)})
}

func withSecret(users *testUsers) func(*Config) {
	return func(cfg *Config) {
		users.accounts.Secrets = acl.ApplicationSecret
		users.accounts.Update(0, nil)
		cfg.Authority = access.New(access.Config{Passwords: session.Passwords{Full: []string{"secret"}}, Users: users})
	}
}

// login returns the token of a user, and a context that carries it.
func login(t *testing.T, conn *grpc.ClientConn, name, password string) (string, context.Context) {
	t.Helper()
	token := must(pb.NewAuthClient(conn).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: name, Password: password}))(t).Token
	return token, metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, token)
}

func TestAuthentication(t *testing.T) {
	withServer(t, withSecret(new(testUsers)), func(t *testing.T, s *testServer) {
		conn, ctx := s.dial(), t.Context()
		kv, get := pb.NewKVClient(conn), &pb.RangeRequest{Key: []byte("k")}
		checkStatus(t, errorOf(kv.Range(ctx, get)), rpctypes.ErrGRPCUserEmpty)
		checkStatus(t, errorOf(kv.Range(metadata.AppendToOutgoingContext(ctx, "token", "wrong"), get)), rpctypes.ErrGRPCInvalidAuthToken)
		checkStatus(t, errorOf(pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root"})), rpctypes.ErrGRPCAuthFailed)
		s.checkResponse(must(pb.NewAuthClient(conn).AuthStatus(ctx, &pb.AuthStatusRequest{}))(t), `header{revision:1} enabled:true authRevision:1`)
		must(pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{}))(t)
		s.openWatches(ctx, conn).send(`create_request{key:"k"}`).expect(
			fmt.Sprintf(`header{revision:1} watch_id:-1 created:true canceled:true cancel_reason:%q`, rpctypes.ErrGRPCUserEmpty))

		// A connection without a login may not send much, unless the request itself has a token.
		large := strings.Repeat("x", 1<<20)
		if _, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Password: large}); status.Code(err) != codes.Unavailable {
			t.Errorf("a huge login: %v", err)
		}
		checkText(t, s.request("POST", "/v3/auth/authenticate", large[:256<<10+1]), jsonError(400, 3, "etcdserver: request is too large"))
		token, loggedIn := login(t, s.dial(), "root", "secret")
		must(pb.NewKVClient(s.dial()).Put(loggedIn, &pb.PutRequest{Key: []byte("k"), Value: []byte(large)}))(t)

		const put = `{"key":"YQ=="}`
		checkText(t, s.request("POST", "/v3/kv/put", put), jsonError(400, 3, "etcdserver: user name is empty"))
		checkText(t, s.request("POST", "/v3/kv/put", put, "Authorization", "wrong"), jsonError(401, 16, "etcdserver: invalid auth token"))
		checkText(t, s.request("POST", "/v3/kv/put", put, "Authorization", token), `200 {"header":{"revision":"3"}}`)
		checkText(t, s.request("POST", "/v3/kv/put", put, "Authorization", "Bearer "+token), `200 {"header":{"revision":"4"}}`)
		checkText(t, s.request("POST", "/v3/kv/put", put, "Grpc-Metadata-Token", token), `200 {"header":{"revision":"5"}}`)

		client := newClient(t, clientv3.Config{Username: "root", Password: "secret"}, s)
		if kvs := must(client.Get(ctx, "a"))(t).Kvs; len(kvs) != 1 {
			t.Errorf("the Go client got the keys %v", kvs)
		}
	})
}

func TestPermissions(t *testing.T) {
	users := new(testUsers)
	withServer(t, withSecret(users), func(t *testing.T, s *testServer) {
		users.setShop(t, "on >pw ~shop/* +@read +@write")
		conn := s.dial()
		kv, leases := pb.NewKVClient(conn), pb.NewLeaseClient(conn)
		_, root := login(t, conn, "root", "secret")
		_, shop := login(t, conn, "shop", "pw")
		must(leases.LeaseGrant(root, &pb.LeaseGrantRequest{ID: 1, TTL: 100}))(t)
		must(kv.Put(root, &pb.PutRequest{Key: []byte("bank/k"), Lease: 1}))(t)
		must(leases.LeaseGrant(shop, &pb.LeaseGrantRequest{ID: 2, TTL: 100}))(t)
		must(kv.Put(shop, &pb.PutRequest{Key: []byte("shop/k"), Lease: 2}))(t)
		must(kv.Range(shop, prefixRequest("shop/")))(t)
		s.checkResponse(must(leases.LeaseLeases(shop, &pb.LeaseLeasesRequest{}))(t), `header{revision:3} leases{ID:2}`)

		keepAlive := must(leases.LeaseKeepAlive(shop))(t)
		mustSucceed(t, keepAlive.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		bank := []byte("bank")
		for name, err := range map[string]error{
			"Range":       errorOf(kv.Range(shop, prefixRequest("bank/"))),
			"RangeStream": errorOf(must(kv.RangeStream(shop, prefixRequest("bank/")))(t).Recv()),
			"Put":         errorOf(kv.Put(shop, &pb.PutRequest{Key: bank})),
			"DeleteRange": errorOf(kv.DeleteRange(shop, &pb.DeleteRangeRequest{Key: bank})),
			"Txn":         errorOf(kv.Txn(shop, parse[pb.TxnRequest](t, `compare{key:"bank"}`))),
			"Compact":     errorOf(kv.Compact(shop, &pb.CompactionRequest{Revision: 2})),
			"Revoke":      errorOf(leases.LeaseRevoke(shop, &pb.LeaseRevokeRequest{ID: 1})),
			"KeepAlive":   errorOf(keepAlive.Recv()),
			"TimeToLive":  errorOf(leases.LeaseTimeToLive(shop, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true})),
			"Lock":        errorOf(v3lockpb.NewLockClient(conn).Lock(shop, &v3lockpb.LockRequest{Name: bank})),
			"Leader":      errorOf(v3electionpb.NewElectionClient(conn).Leader(shop, &v3electionpb.LeaderRequest{Name: bank})),
			"Snapshot":    errorOf(must(pb.NewMaintenanceClient(conn).Snapshot(shop, &pb.SnapshotRequest{}))(t).Recv()),
			"Alarm":       errorOf(pb.NewMaintenanceClient(conn).Alarm(shop, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE})),
		} {
			if !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
				t.Errorf("%s: %v", name, err)
			}
		}

		denied := fmt.Sprintf(` canceled:true cancel_reason:%q`, rpctypes.ErrGRPCPermissionDenied)
		w := s.openWatches(shop, conn)
		w.send(`create_request{key:"bank/k"}`).expect(`header{revision:3} watch_id:-1 created:true` + denied)
		w.send(`create_request{key:"shop/a"}`).expect(`header{revision:3} watch_id:0 created:true`)
		w.send(`create_request{key:"shop/b"}`).expect(`header{revision:3} watch_id:1 created:true`)
		users.setShop(t, "on >pw ~shop/b +@read")
		s.put("shop/a", "")
		w.expect(`header{revision:4} watch_id:0` + denied)
		users.setShop(t, "off")
		s.put("shop/b", "")
		checkStatus(t, errorOf(w.Recv()), rpctypes.ErrGRPCInvalidAuthToken)
	})
}

// Without secrets, the TLS state of a connection decides whether its client is only an application.
func TestTLSStateReachesAuthority(t *testing.T) {
	var clientTLS *tls.Config
	var seen atomic.Int64
	useTLS := func(cfg *Config) {
		serverTLS := selfSignedConfig(t)
		serverTLS.NextProtos = []string{"http/1.1", "h2"}
		cfg.Listener = tls.NewListener(cfg.Listener, serverTLS)
		clientTLS = &tls.Config{RootCAs: serverTLS.RootCAs, ServerName: "n1"}
		cfg.Authority = access.New(access.Config{Passwords: session.Passwords{Limited: func(conn net.Conn) bool {
			seen.Add(1)
			return conn.(interface{ ConnectionState() tls.ConnectionState }).ConnectionState().ServerName == "n1"
		}}})
	}
	withServer(t, useTLS, func(t *testing.T, s *testServer) {
		conn := s.dial(grpc.WithTransportCredentials(credentials.NewTLS(clientTLS)))
		checkStatus(t, errorOf(pb.NewMaintenanceClient(conn).Defragment(t.Context(), &pb.DefragmentRequest{})), rpctypes.ErrGRPCPermissionDenied)

		transport := simhttp.Transport(t)
		transport.TLSClientConfig, transport.ForceAttemptHTTP2 = clientTLS.Clone(), true
		for path, want := range map[string]int{"/v3/maintenance/defragment": 403, "/v2/keys/queue": 201} {
			before := seen.Load()
			response := must((&http.Client{Transport: transport}).Post("https://n1:2379"+path, "", nil))(t)
			mustSucceed(t, response.Body.Close())
			if response.StatusCode != want || seen.Load() == before {
				t.Errorf("%s: status %d, %d checks of the TLS state", path, response.StatusCode, seen.Load()-before)
			}
		}
	})
}

// selfSignedConfig returns a configuration with a certificate for n1, which is also its root CA.
func selfSignedConfig(t *testing.T) *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{DNSNames: []string{"n1"}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)
	cfg := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AddCert(must(x509.ParseCertificate(der))(t))
	return cfg
}

// A v2 client that has logged in keeps its connection, also if it only waits or finds no key.
func TestV2ClientIsNotDisplaced(t *testing.T) {
	tune := func(cfg *Config) {
		withSecret(new(testUsers))(cfg)
		cfg.MaxClients = 3
	}
	withServer(t, tune, func(t *testing.T, s *testServer) {
		get := func(target, password string, wantStatus int) net.Conn {
			conn := testkit.Dial(t, s.node.EtcdAddr())
			request := must(http.NewRequest("GET", "http://n1"+target, nil))(t)
			request.SetBasicAuth("root", password)
			mustSucceed(t, request.Write(conn))
			if got := must(http.ReadResponse(bufio.NewReader(conn), request))(t).StatusCode; got != wantStatus {
				t.Fatalf("%s: status %d, want %d", target, got, wantStatus)
			}
			return conn
		}
		waiting, polling := get("/v2/keys/k?wait=true", "secret", 200), get("/v2/keys/k", "secret", 404)
		refused := get("/v2/keys/k", "wrong", 401)
		for range 3 {
			testkit.Dial(t, s.node.EtcdAddr())
		}
		checkText(t, fmt.Sprint(isClosedByPeer(waiting), isClosedByPeer(polling), isClosedByPeer(refused)), "false false true")
		checkText(t, fmt.Sprint(s.metric("pingd_etcd_requests_total", "200", "v2")), "1")
	})
}
