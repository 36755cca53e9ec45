//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"pingd/integration/loadgen"
)

// etcdConns is the number of connections that the clients share, a multiple of the three nodes.
// etcd is as fast with 1 as with 16, but slower with one connection per client.
const etcdConns = 6

// etcdClients is a set of connections of etcd's Go client.
type etcdClients []*clientv3.Client

// dialEtcd opens n connections, spread evenly over the endpoints.
func dialEtcd(ctx context.Context, endpoints []string, n int) (etcdClients, error) {
	var clients etcdClients
	for i := range n {
		endpoint := endpoints[i%len(endpoints)]
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Context: ctx, Logger: zap.NewNop()})
		if err != nil {
			clients.close()
			return nil, fmt.Errorf("connect to %s: %w", endpoint, err)
		}
		clients = append(clients, c)
	}
	return clients, nil
}

func (clients etcdClients) close() {
	for _, c := range clients {
		_ = c.Close() // it reports only that its context has been canceled
	}
}

// etcdLeaderFirst returns the endpoints with the leader's in front.
func etcdLeaderFirst(ctx context.Context, endpoints []string) ([]string, error) {
	clients, err := dialEtcd(ctx, endpoints, len(endpoints))
	if err != nil {
		return nil, err
	}
	defer clients.close()
	for i, endpoint := range endpoints {
		status, err := clients[i].Status(ctx, endpoint)
		if err != nil {
			return nil, fmt.Errorf("ask %s for the leader: %w", endpoint, err)
		}
		if status.Leader == status.Header.MemberId {
			return append(append([]string{endpoint}, endpoints[:i]...), endpoints[i+1:]...), nil
		}
	}
	return nil, errors.New("no endpoint is the leader")
}

// etcdOperation sends one request and checks its response.
type etcdOperation func(ctx context.Context, c *clientv3.Client) error

// etcdData describes the keys that a benchmark reads and writes.
type etcdData struct {
	keys  int
	value string
}

func newEtcdData(keys, valueBytes int) etcdData {
	return etcdData{keys: keys, value: strings.Repeat("v", valueBytes)}
}

func (etcdData) key(i int) string { return fmt.Sprintf("/bench/%08d", i) }

// put overwrites a random key.
func (d etcdData) put(ctx context.Context, c *clientv3.Client) error {
	_, err := c.Put(ctx, d.key(rand.N(d.keys)), d.value)
	return err
}

// get reads a random key linearizably.
func (d etcdData) get(ctx context.Context, c *clientv3.Client) error {
	key := d.key(rand.N(d.keys))
	response, err := c.Get(ctx, key)
	if err == nil && (len(response.Kvs) != 1 || string(response.Kvs[0].Value) != d.value) {
		return fmt.Errorf("get %s: the value is missing or wrong", key)
	}
	return err
}

// fill puts each key once.
func (d etcdData) fill(ctx context.Context, clients etcdClients, concurrency int) error {
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for i := range concurrency {
		g.Go(func() error {
			for n := int(next.Add(1)); n <= d.keys; n = int(next.Add(1)) {
				if _, err := clients[i%len(clients)].Put(ctx, d.key(n-1), d.value); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// etcdRound repeats an operation on several goroutines, and measures the calls that complete after
// the warm-up.
func etcdRound(ctx context.Context, endpoints []string, concurrency int, op etcdOperation, warm, duration time.Duration) (loadgen.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, warm+duration+startTimeout)
	defer cancel()
	clients, err := dialEtcd(ctx, endpoints, min(concurrency, etcdConns))
	if err != nil {
		return loadgen.Result{}, err
	}
	defer clients.close()
	from := time.Now().Add(warm)
	until := from.Add(duration)
	latencies := make([]loadgen.Histogram, concurrency)
	var calls atomic.Uint64
	g, ctx := errgroup.WithContext(ctx)
	for i := range concurrency {
		g.Go(func() error {
			for start := time.Now(); start.Before(until); {
				if err := op(ctx, clients[i%len(clients)]); err != nil {
					return err
				}
				calls.Add(1)
				end := time.Now()
				if end.After(from) && end.Before(until) {
					latencies[i].Record(end.Sub(start))
				}
				start = end
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return loadgen.Result{}, err
	}
	var all loadgen.Histogram
	for i := range latencies {
		all.Merge(&latencies[i])
	}
	result := loadgen.NewResult(&all, duration)
	result.All = calls.Load()
	return result, nil
}

// watchPause separates the puts of etcdWatchRound, so that a put does not help to deliver the
// previous one by carrying the commit index to the followers.
const watchPause = 5 * time.Millisecond

// etcdWatchRound measures the time from sending a put to one endpoint until a watcher at another
// endpoint, or at the same one, receives the event.
func etcdWatchRound(ctx context.Context, writeAt, watchAt string, warm, duration time.Duration) (loadgen.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, warm+duration+startTimeout)
	defer cancel()
	clients, err := dialEtcd(ctx, []string{writeAt, watchAt}, 2)
	if err != nil {
		return loadgen.Result{}, err
	}
	defer clients.close()
	writer, watcher := clients[0], clients[1]
	const key = "/bench/watched"
	responses := watcher.Watch(ctx, key, clientv3.WithCreatedNotify())
	if created := <-responses; !created.Created {
		return loadgen.Result{}, errors.Join(errors.New("the watch was not created"), created.Err())
	}
	from := time.Now().Add(warm)
	var latencies loadgen.Histogram
	var calls uint64
	for ; time.Since(from) < duration; time.Sleep(watchPause) {
		start := time.Now()
		value := fmt.Sprint(start.UnixNano())
		var put errgroup.Group
		put.Go(func() error {
			_, err := writer.Put(ctx, key, value)
			return err
		})
		response := <-responses
		latency := time.Since(start)
		if err := errors.Join(put.Wait(), response.Err()); err != nil {
			return loadgen.Result{}, err
		}
		if len(response.Events) != 1 || string(response.Events[0].Kv.Value) != value {
			return loadgen.Result{}, fmt.Errorf("the watch delivered %v instead of the value %s", response.Events, value)
		}
		calls++
		if start.After(from) {
			latencies.Record(latency)
		}
	}
	result := loadgen.NewResult(&latencies, duration)
	result.All = calls
	return result, nil
}
