//go:build e2e

package v2api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// TestLikeEtcd sends the same seeded requests to a real etcd and, in fake time, to this package. Each
// successful write takes one index in both, so the indexes differ by a constant.
func TestLikeEtcd(t *testing.T) {
	testkit.Need(t, "etcd", "etcd-server")
	etcd, err := thirdparty.StartEtcdProgram(testkit.Context(t), procs.ForTest(t), thirdparty.DebianEtcd, "etcd", 1, "--enable-v2", "--unsafe-no-fsync")
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	requests := testkit.Cases(1000, 10_000)
	if testing.Short() {
		requests = 200
	}
	want := converse(endpoint{t: t, url: "http://" + etcd.Endpoints[0], client: &http.Client{Transport: transport}}, requests)

	testkit.Simulate(t, func(t *testing.T) {
		e, _ := serveOneNode(t)
		for i, got := range converse(e, requests) {
			if got != want[i] {
				t.Fatalf("after\n%s\n\n got %s\nwant %s", strings.Join(want[max(0, i-5):i], "\n"), got, want[i])
			}
		}
	})
}

// conversation generates requests and records the responses, with indexes relative to base.
type conversation struct {
	endpoint
	random      *rand.Rand
	base, index int64
	transcript  []string
}

func converse(e endpoint, requests int) []string {
	c := &conversation{endpoint: e, random: rand.New(rand.NewPCG(2, 2))}
	c.base, _ = strconv.ParseInt(e.send("HEAD /").Header.Get("X-Etcd-Index"), 10, 64)
	for range requests {
		before := c.index
		method, path := c.pick("GET", "GET", "PUT", "PUT", "PUT", "PUT", "POST", "DELETE", "DELETE", "HEAD"), c.randomPath()
		query := c.randomQuery(method)
		c.exchange(method + " " + path + "?" + query)
		// etcd reports hidden keys from its history, although it hides them from a client that waits.
		if c.index > before && !strings.Contains(query, "refresh") && !strings.Contains(path, "_") {
			c.exchange(fmt.Sprintf("GET /?wait=true&recursive=true&waitIndex=#%d", c.index))
		}
	}
	c.exchange("GET /?recursive=true&sorted=true")
	return c.transcript
}

func (c *conversation) pick(choices ...string) string { return choices[c.random.IntN(len(choices))] }

func (c *conversation) randomPath() string {
	if c.random.IntN(50) == 0 {
		return c.pick("", "/")
	}
	var path string
	for range 1 + c.random.IntN(3) {
		path += c.pick("/a", "/a", "/a", "/b", "/b", "/a-b", "/_h")
	}
	return path + c.pick("", "", "", "/")
}

func (c *conversation) randomQuery(method string) string {
	query := []string{"sorted=true"}
	sometimes := func(percent int, choices ...string) {
		if c.random.IntN(100) < percent {
			query = append(query, c.pick(choices...))
		}
	}
	sometimes(2, "ttl=x", "ttl=-1", "dir=x", "recursive=", "prevIndex=x", "waitIndex=x", "prevValue=", "prevExist=x", "refresh=x", "quorum=2")
	sometimes(20, "prevValue=x", "prevValue=y", fmt.Sprintf("prevIndex=#%d", max(1, c.index-c.random.Int64N(3))))
	sometimes(3, "prevIndex=#1")
	sometimes(30, "dir=true")
	sometimes(40, "recursive=true")
	sometimes(5, "noValueOnSuccess=true")
	if method == "GET" {
		sometimes(20, "quorum=true")
		return strings.Join(query, "&")
	}
	sometimes(1, "wait=true")
	sometimes(70, "value=x", "value=y", "value=", "value=%3C%22%C3%A4%0A")
	sometimes(30, "prevExist=true", "prevExist=false")
	sometimes(40, "ttl=100000", "ttl=200000", "ttl=")
	if method == "PUT" {
		sometimes(15, "refresh=true")
	}
	return strings.Join(query, "&")
}

var (
	relativeIndex   = regexp.MustCompile(`#\d+`)
	inOrderName     = regexp.MustCompile(`\d{20}`)
	indexComparison = regexp.MustCompile(`\[(\d+) != (\d+)\]$`)
)

// exchange sends a request in which #N stands for the Nth index of the conversation.
func (c *conversation) exchange(request string) {
	response := c.send(relativeIndex.ReplaceAllStringFunc(request, func(s string) string {
		n, _ := strconv.ParseInt(s[1:], 10, 64)
		return fmt.Sprint(c.base + n)
	}))
	text := c.readAll(response)
	index, _ := strconv.ParseInt(response.Header.Get("X-Etcd-Index"), 10, 64)
	c.index = max(c.index, index-c.base)

	var body map[string]any
	if text != "" {
		if err := json.Unmarshal([]byte(text), &body); err != nil {
			c.t.Fatalf("%s: %v in %s", request, err, text)
		}
	}
	if previous, ok := body["prevNode"].(map[string]any); ok && strings.Contains(request, "wait=true") {
		// The lease of the previous state is gone.
		delete(previous, "ttl")
		delete(previous, "expiration")
	}
	c.normalize(body)
	c.transcript = append(c.transcript, fmt.Sprintf("%s: %d at %d, %s, Raft headers %v, %q", request, response.StatusCode,
		max(index-c.base, 0), response.Header.Get("Content-Type"), response.Header.Get("X-Raft-Term") != "", fmt.Sprint(body)))
}

// normalize removes from a JSON object what may differ between the servers.
func (c *conversation) normalize(object map[string]any) {
	if object["dir"] == nil {
		delete(object, "createdIndex") // in etcd, a plain set starts a new file
	}
	for name, value := range object {
		switch name {
		case "index", "modifiedIndex", "createdIndex":
			object[name] = max(int64(value.(float64))-c.base, 0)
		case "expiration":
			object[name] = "present"
		case "ttl":
			object[name] = int(value.(float64)+50_000) / 100_000
		case "key":
			object[name] = inOrderName.ReplaceAllStringFunc(value.(string), c.relative)
		case "node", "prevNode":
			c.normalize(value.(map[string]any))
		case "nodes":
			for _, child := range value.([]any) {
				c.normalize(child.(map[string]any))
			}
		case "cause":
			object[name] = c.normalizeCause(value.(string))
		}
	}
}

func (c *conversation) relative(index string) string {
	n, _ := strconv.ParseInt(index, 10, 64)
	return fmt.Sprint("#", n-c.base)
}

func (c *conversation) normalizeCause(cause string) string {
	m := indexComparison.FindStringSubmatch(cause)
	if m == nil {
		return cause
	}
	return strings.TrimSuffix(cause, m[0]) + c.relative(m[1]) + " != " + c.relative(m[2])
}
