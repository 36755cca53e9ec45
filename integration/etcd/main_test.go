//go:build e2e

package etcd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// pingdBinary is the path of the program under test.
var pingdBinary string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "pingd-etcd-")
	if err == nil {
		defer os.RemoveAll(dir)
		pingdBinary, err = procs.Build(context.Background(), dir, "cmd/pingd")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster is three store nodes that serve etcd's API.
type cluster struct {
	*procs.Cluster
	lab *procs.Lab
}

// startCluster starts a cluster that holds no election unless the test causes one.
func startCluster(t *testing.T, flags ...string) *cluster {
	t.Helper()
	lab := procs.ForTest(t)
	started, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{
		Binary: pingdBinary, Stores: 3, Etcd: true, StoreArgs: append([]string{procs.CalmElections}, flags...),
	})
	must(t, err)
	c := &cluster{Cluster: started, lab: lab}
	c.awaitService(t)
	return c
}

// awaitService waits until the cluster is healthy and every node serves linearizable reads.
func (c *cluster) awaitService(t *testing.T) {
	t.Helper()
	c.roles(t)
	for _, node := range c.Stores {
		client := connect(t, node)
		testkit.Await(t, func(ctx context.Context) error {
			_, err := client.Get(ctx, "any key")
			return err
		})
		must(t, client.Close())
	}
}

// roles waits until the cluster is healthy, and returns its leader and its two followers.
func (c *cluster) roles(t *testing.T) (leader *procs.Node, followers []*procs.Node) {
	t.Helper()
	leader, err := c.WaitHealthy(testkit.Context(t))
	must(t, err)
	return leader, slices.DeleteFunc(slices.Clone(c.Stores), func(node *procs.Node) bool { return node == leader })
}

func (c *cluster) follower(t *testing.T) *procs.Node {
	t.Helper()
	_, followers := c.roles(t)
	return followers[0]
}

// connect returns a Go client that uses only the given nodes.
func connect(t *testing.T, nodes ...*procs.Node) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Logger: zap.NewNop()}
	for _, node := range nodes {
		config.Endpoints = append(config.Endpoints, node.Etcd)
	}
	client, err := clientv3.New(config)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// dialGRPC returns a plain gRPC connection. Unlike the Go client, it repeats no request, resumes no
// watch, and reads from a stream only when the test does.
func dialGRPC(t *testing.T, addr string, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(addr, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
