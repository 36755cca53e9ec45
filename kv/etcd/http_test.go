package etcd

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

func jsonError(httpCode, code int, text string) string {
	return fmt.Sprintf(`%d {"error":%q,"code":%d,"message":%[2]q}`, httpCode, text, code)
}

func TestHTTPResponses(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		const a = `{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1","value":"Yg=="}`
		for _, c := range []struct{ request, body, want string }{
			{"GET /version", "", `200 {"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}`},
			{"GET /health", "", `200 {"health":"true","reason":""}`},
			{"GET /livez/serializable_read", "", `200 ok`},
			{"GET /readyz?verbose", "", "200 [+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok"},
			{"POST /v3/kv/put", `{"key":"YQ==","value":"Yg==","retry":null}`, `200 {"header":{"revision":"2"}}`},
			{"POST /v3beta/kv/range", `{"key":"YQ==","limit":null} ignored`, `200 {"header":{"revision":"2"},"kvs":[` + a + `],"count":"1"}`},
			{"POST /v3alpha/kv/range", `{"key":"YQ","rangeEnd":"AA==","countOnly":true,"sort_order":1}`, `200 {"header":{"revision":"2"},"count":"1"}`},
			{
				"POST /v3/kv/txn", `{"compare":[{"key":"YQ==","target":"MOD","mod_revision":2}],"success":[{"requestPut":{"key":"YQ==","prev_kv":true}}]}`,
				`200 {"header":{"revision":"3"},"succeeded":true,"responses":[{"response_put":{"header":{"revision":"3"},"prev_kv":` + a + `}}]}`,
			},
			{"POST /v3/lease/grant", `{"TTL":30,"ID":"7"}`, `200 {"header":{"revision":"3"},"ID":"7","TTL":"30"}`},
			{"POST /v3/kv/lease/leases", ``, `200 {"header":{"revision":"3"},"leases":[{"ID":"7"}]}`},
			{
				"POST /v3/lease/keepalive", `{"ID":7}{"ID":"8"}`,
				`200 {"result":{"header":{"revision":"3"},"ID":"7","TTL":"30"}}` + "\n" + `{"result":{"header":{"revision":"3"},"ID":"8"}}`,
			},
			{"POST /v3/lease/keepalive", ``, `200 `},
			{"POST /v3/lock/lock", `{"name":"YQ==","lease":7}`, `200 {"header":{"revision":"4"},"key":"YS83"}`},
			{"POST /v3/kv/lease/revoke", `{"ID":8}`, jsonError(404, 5, "etcdserver: requested lease not found")},
			{"POST /v3/kv/range", ``, jsonError(400, 3, "etcdserver: key is not provided")},
			{"POST /v3/kv/range", `{"key`, jsonError(400, 3, "unexpected EOF")},
			{"POST /v3/kv/put", strings.Repeat(" ", 3<<20+1), jsonError(400, 3, "etcdserver: request is too large")},
			{"POST /v3/auth/authenticate", `{"name":"root"}`, jsonError(400, 9, "etcdserver: authentication is not enabled")},
			{"POST /v3/cluster/member/remove", `{"ID":1}`, jsonError(501, 12, "pingd does not support MemberRemove: use pingd remove NAME; pingd members lists the names")},
			{"POST /v3/nothing", ``, jsonError(404, 5, "Not Found")},
			{"GET /v3/kv/range", ``, jsonError(405, 12, "Method Not Allowed")},
			{"POST /v3/watch", `{"create`, `400 {"error":{"grpc_code":3,"http_code":400,"code":3,"message":"unexpected EOF","http_status":"Bad Request"}}`},
			{"GET /v2/machines", ``, `200 http://n1:2379`},
		} {
			method, path, _ := strings.Cut(c.request, " ")
			if got := s.request(method, path, c.body); got != c.want {
				t.Errorf("%s %.100s:\ngot  %s\nwant %s", c.request, c.body, got, c.want)
			}
		}
		checkText(t, s.request("POST", "/v3/kv/put", `{"key":"YQ=="}`, "Origin", "https://example.org")[:3], "403")

		got := fmt.Sprint(s.metric("pingd_etcd_requests_total", "OK", "Range"), s.metric("pingd_etcd_requests_total", "NotFound", "LeaseRevoke"),
			s.metric("pingd_etcd_requests_total", "200", "v2"), s.metric("pingd_etcd_keys"), s.metric("pingd_etcd_leases"), s.metric("pingd_etcd_revision"))
		checkText(t, got, "2 1 1 2 1 4")
	})
}

// A watch gets each line at once, and outlives the timeout for reading a request, whether or not its
// client has finished the body.
func TestJSONWatch(t *testing.T) {
	withServer(t, nil, func(t *testing.T, s *testServer) {
		const create = `{"create_request":{"key":"YQ=="}}`
		const event = `{"result":{"header":{"revision":"2"},"events":[{"kv":{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1"}}]}}`
		expect := func(lines *bufio.Reader, want string) {
			t.Helper()
			checkText(t, s.removeIDs(must(lines.ReadString('\n'))(t)), want)
		}
		finished := s.open("POST", "/v3/watch", strings.NewReader(create))
		moreRequests, requestWriter := io.Pipe()
		defer requestWriter.Close()
		unfinished := s.open("POST", "/v3/watch", io.MultiReader(strings.NewReader(create), moreRequests))
		defer unfinished.Body.Close()
		finishedLines, unfinishedLines := bufio.NewReader(finished.Body), bufio.NewReader(unfinished.Body)

		time.Sleep(requestTimeout + time.Second)
		s.put("a", "")
		for _, lines := range []*bufio.Reader{finishedLines, unfinishedLines} {
			expect(lines, `{"result":{"header":{"revision":"1"},"created":true}}`)
			expect(lines, event)
		}
		must(io.WriteString(requestWriter, `{"progress_request":{}}`))(t)
		expect(unfinishedLines, `{"result":{"header":{"revision":"2"},"watch_id":"-1"}}`)

		mustSucceed(t, finished.Body.Close())
		testkit.Eventually(t, "the end of the closed watch", func() bool { return s.Status().Watches == 1 })
		s.node.Stop()
		expect(unfinishedLines, `{"error":{"grpc_code":14,"http_code":503,"code":14,"message":"etcdserver: server stopped","http_status":"Service Unavailable"}}`)
		if _, err := unfinishedLines.ReadByte(); err != io.EOF {
			t.Errorf("after the error: %v", err)
		}
	})
}
