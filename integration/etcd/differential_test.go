//go:build e2e

package etcd

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

var (
	requestSeed  = flag.Uint64("requests.seed", 1, "seed of the random requests")
	requestCount = flag.Int("requests.count", testkit.Cases(3000, 50_000), "random requests for each comparison")
)

const (
	jsonPercent           = 20  // of the requests go to the JSON gateway
	requestsBetweenRounds = 150 // of watches
	watchesPerRound       = 10
	maxReportedMismatches = 10
)

// pingd responds to random requests as Debian's etcd does, except where the current etcd differs too.
func TestSameResponsesAsDebianEtcd(t *testing.T) {
	t.Parallel()
	compareServers(t, startEtcd(t, thirdparty.DebianEtcd), startPingdFollower(t), slices.Concat(changesSinceDebianEtcd, pingdDifferences))
}

func startEtcd(t *testing.T, program string) *endpoint {
	t.Helper()
	etcd, err := thirdparty.StartEtcdProgram(testkit.Context(t), procs.ForTest(t), program, "etcd", 1, "--unsafe-no-fsync", "--logger=zap", "--log-level=error")
	must(t, err)
	return newEndpoint(t, program, etcd.Endpoints[0])
}

func startPingdFollower(t *testing.T) *endpoint {
	t.Helper()
	return newEndpoint(t, "pingd", startCluster(t).follower(t).Etcd)
}

// comparison sends the same requests to two servers that began empty.
type comparison struct {
	t           *testing.T
	servers     [2]*endpoint // the reference, and the server under test
	differences []difference
	random      *generator

	requests, overJSON, refused, watches, events, mismatches int
}

func compareServers(t *testing.T, reference, tested *endpoint, tolerated []difference) {
	c := &comparison{
		t: t, servers: [2]*endpoint{reference, tested}, differences: tolerated,
		random: &generator{Rand: rand.New(rand.NewPCG(*requestSeed, 0)), revision: 1, mixedRevisions: map[int64]bool{}},
	}
	for c.requests < *requestCount {
		for range requestsBetweenRounds {
			c.compareCall(c.random.request())
		}
		c.compareWatches()
	}
	t.Logf("compared %d requests (%d over JSON, %d refused) up to revision %d, and %d watches with %d events",
		c.requests, c.overJSON, c.refused, c.random.revision, c.watches, c.events)
	if c.refused == 0 || c.refused > c.requests/3 || c.events == 0 {
		t.Error("the generator must make valid requests, invalid requests and events")
	}
}

func (c *comparison) chooseTransport() transport {
	if c.random.chance(jsonPercent) {
		return overJSON
	}
	return overGRPC
}

// avoids reports whether the servers are known to treat a request differently.
func (c *comparison) avoids(request proto.Message) bool {
	return slices.ContainsFunc(c.differences, func(d difference) bool { return d.avoid != nil && d.avoid(request, c.random) })
}

// compareCall compares the responses to one request, and keeps the generator's revisions current.
func (c *comparison) compareCall(request proto.Message) {
	if c.avoids(request) {
		return
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	via := c.chooseTransport()
	var responses [2]object
	for i, server := range c.servers {
		receive, err := server.send(ctx, via, request)
		if err == nil {
			responses[i], err = receive()
		}
		if err != nil {
			c.t.Fatalf("%s: %s over %s: %v", server.name, describeRequest(request), via, err)
		}
	}
	c.requests++
	if via == overJSON {
		c.overJSON++
	}
	revision := headerRevision(responses[0])
	diverged := revision != headerRevision(responses[1]) && revision > c.random.revision
	refused := responses[0]["code"] != nil
	c.compareResponses(request, via, responses)
	if diverged {
		c.t.Fatal("the servers no longer have the same data")
	}
	if refused {
		c.refused++
	} else {
		c.random.observe(request, revision)
	}
}

func (c *comparison) compareResponses(request proto.Message, via transport, responses [2]object) {
	var texts [2]string
	for i, response := range responses {
		for _, d := range slices.Concat(differencesBetweenRuns, c.differences) {
			if d.erase != nil {
				d.erase(request, response)
			}
		}
		text, err := json.Marshal(response) // sorts the fields
		must(c.t, err)
		texts[i] = string(text)
	}
	if texts[0] == texts[1] {
		return
	}
	common := 0
	for texts[0][common] == texts[1][common] {
		common++
	}
	from := max(0, common-300)
	c.t.Errorf("request %d of seed %d, over %s, at revision %d, compacted at %d:\n%.1500s\nresponses from byte %d:\n%-12s %.700s\n%-12s %.700s",
		c.requests, *requestSeed, via, c.random.revision, c.random.compacted, describeRequest(request),
		from, c.servers[0].name, texts[0][from:], c.servers[1].name, texts[1][from:])
	if c.mismatches++; c.mismatches == maxReportedMismatches {
		c.t.FailNow()
	}
}

func describeRequest(request proto.Message) string {
	return fmt.Sprintf("%s %v", methodOf(request).grpcName, request)
}

// number returns a 64-bit field, which JSON carries as a string, or 0 if it is missing.
func number(value any, path ...string) int64 {
	for _, name := range path {
		parent, _ := value.(object)
		value = parent[name]
	}
	text, _ := value.(string)
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

func headerRevision(response object) int64 { return number(payload(response), "header", "revision") }

// openWatch is the same watch on both servers.
type openWatch struct {
	request   *pb.WatchRequest
	via       transport
	receivers [2]receiver
}

// compareWatches opens watches, changes keys, and compares the old and new events that they report.
func (c *comparison) compareWatches() {
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	var watches []*openWatch
	for range watchesPerRound {
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: c.random.watchRequest()}}
		if c.avoids(request) {
			continue
		}
		if w := c.openWatch(ctx, request); w != nil {
			watches = append(watches, w)
		}
	}
	for range 10 {
		c.compareCall(c.random.write())
	}
	// A watch has no end. Each one therefore gets a final put and a final deletion of its first key,
	// of which at least one passes its filter.
	for _, w := range watches {
		key := w.request.GetCreateRequest().Key
		if len(key) == 0 {
			key = []byte{0}
		}
		c.compareCall(&pb.PutRequest{Key: key})
		finalRevision := c.random.revision
		c.compareCall(&pb.DeleteRangeRequest{Key: key})
		histories := [2]object{c.readWatch(w, 0, finalRevision), c.readWatch(w, 1, finalRevision)}
		events, _ := histories[0]["events"].([]any)
		c.events += len(events)
		c.compareResponses(w.request, w.via, histories)
	}
}

// openWatch compares the first responses to a watch. It returns nil if the watch was refused.
func (c *comparison) openWatch(ctx context.Context, request *pb.WatchRequest) *openWatch {
	w := &openWatch{request: request, via: c.chooseTransport()}
	var responses [2]object
	for i, server := range c.servers {
		var err error
		if w.receivers[i], err = server.send(ctx, w.via, request); err == nil {
			responses[i], err = w.receivers[i]()
		}
		if err != nil {
			c.t.Fatalf("%s: %s over %s: %v", server.name, describeRequest(request), w.via, err)
		}
	}
	c.watches++
	refused := payload(responses[0])["canceled"] != nil || payload(responses[1])["canceled"] != nil
	c.compareResponses(request, w.via, responses)
	if refused {
		return nil
	}
	return w
}

// readWatch returns the events of a watch up to finalRevision or a later revision, and the response
// that ended the watch, if any. Servers may group revisions into responses as they like, but must
// not split a revision.
func (c *comparison) readWatch(w *openWatch, server int, finalRevision int64) object {
	var all []any
	for previousResponseEnd := int64(0); ; {
		response, err := w.receivers[server]()
		if err != nil {
			c.t.Fatalf("%s: %s over %s, after %d events: %v", c.servers[server].name, describeRequest(w.request), w.via, len(all), err)
		}
		events, _ := payload(response)["events"].([]any)
		if len(events) == 0 {
			return object{"events": all, "end": response}
		}
		var revision int64
		for _, event := range events {
			revision = number(event, "kv", "mod_revision")
			if revision <= previousResponseEnd || revision > headerRevision(response) {
				c.t.Errorf("%s: after revision %d, a watch reports %v", c.servers[server].name, previousResponseEnd, response)
			}
			all = append(all, event)
			if revision >= finalRevision {
				return object{"events": all, "watch_id": payload(response)["watch_id"]}
			}
		}
		previousResponseEnd = revision
	}
}
