package v2api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"pingd/integration/testkit/simhttp"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store/storetest"
	"pingd/kv/etcd/watch"
)

// endpoint is an HTTP client of a server of the v2 API.
type endpoint struct {
	t              *testing.T
	url            string
	client         *http.Client
	user, password string

	hub *watch.Hub // nil for a real etcd
}

// serve runs the API on a node until the test ends.
func serve(t *testing.T, n *storetest.Node, auth *access.Authority) endpoint {
	hub := watch.NewHub(n.Store)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = hub.Run(ctx) })
	wg.Go(func() { ExpireDirectories(ctx, n.Store, hub) })
	server := simhttp.NewServer(t, NewHandler(n.Store, hub, auth))
	t.Cleanup(func() {
		cancel()
		wg.Wait()
	})
	return endpoint{t: t, url: server.URL, client: simhttp.Client(t), hub: hub}
}

// serveOneNode starts a cluster of one node without secrets.
func serveOneNode(t *testing.T) (endpoint, *storetest.Node) {
	n := storetest.Start(t, 1).Leader()
	return serve(t, n, access.Open()), n
}

// send sends a request of the form "METHOD PATH [BODY]" and returns after the response's headers. A
// path without /v2 is a key.
func (e endpoint) send(request string) *http.Response {
	e.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	target, body, _ := strings.Cut(rest, " ")
	if !strings.HasPrefix(target, "/v2") {
		target = keysPath + target
	}
	req, err := http.NewRequestWithContext(e.t.Context(), method, e.url+target, strings.NewReader(body))
	if err != nil {
		e.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if e.user != "" {
		req.SetBasicAuth(e.user, e.password)
	}
	response, err := e.client.Do(req)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { response.Body.Close() })
	return response
}

func (e endpoint) readAll(response *http.Response) string {
	e.t.Helper()
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		e.t.Fatal(err)
	}
	return strings.TrimSpace(string(body))
}

// reply is a decoded event or error.
type reply struct {
	Action    string
	Node      *replyNode
	PrevNode  *replyNode
	ErrorCode int
	Cause     string
}

type replyNode struct {
	node
	Nodes []*replyNode
}

// String returns a text such as "set /a=1 ttl 5 was /a=0", "get /d/[/d/a=1]" or "error 100 /a".
func (r reply) String() string {
	switch {
	case r.ErrorCode != 0:
		return fmt.Sprintf("error %d %s", r.ErrorCode, r.Cause)
	case r.PrevNode != nil:
		return fmt.Sprintf("%s %v was %v", r.Action, r.Node, r.PrevNode)
	}
	return fmt.Sprintf("%s %v", r.Action, r.Node)
}

func (n *replyNode) String() string {
	text := n.Key
	if n.Dir {
		text += "/"
	}
	if n.Value != nil {
		text += "=" + *n.Value
	}
	if n.TTL != 0 {
		text += fmt.Sprintf(" ttl %d", n.TTL)
	}
	if len(n.Nodes) > 0 {
		text += fmt.Sprint(n.Nodes)
	}
	return text
}

func (e endpoint) call(request string) (r reply) {
	e.t.Helper()
	if err := json.Unmarshal([]byte(e.readAll(e.send(request))), &r); err != nil {
		e.t.Fatalf("%s: %v", request, err)
	}
	return r
}

// expect sends a request and compares the summary of its reply.
func (e endpoint) expect(request, want string) {
	e.t.Helper()
	if got := e.call(request).String(); got != want {
		e.t.Errorf("%.100s:\n got %s\nwant %s", request, got, want)
	}
}

// wait starts a waiting request. The result reads its next events; "" stands for the end of the body.
func (e endpoint) wait(target string) (expect func(events ...string)) {
	e.t.Helper()
	decoder := json.NewDecoder(e.send("GET " + target).Body)
	return func(events ...string) {
		e.t.Helper()
		for _, want := range events {
			var r reply
			got := ""
			if err := decoder.Decode(&r); err == nil {
				got = r.String()
			}
			if got != want {
				e.t.Fatalf("%s:\n got %s\nwant %s", target, got, want)
			}
		}
	}
}
