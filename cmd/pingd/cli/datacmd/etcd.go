package datacmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/backup"
	"pingd/kv/client"
	"pingd/kv/engine/mvcc"
)

// etcdCensus describes the etcd keyspace of a running cluster.
type etcdCensus struct {
	keys  int64 // without the registrations of backends, which Redis and etcd share
	quota int64 // bytes
}

// takeEtcdCensus uses INFO, because PINGD.ETCD would be a write to the log.
func takeEtcdCensus(ctx context.Context, c *client.Client) (etcdCensus, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	// INFO shows the data of one node, which may be behind. Sizes waits until there is a leader, and
	// the newest of all replies is then up to date.
	if _, err := c.Sizes(ctx); err != nil {
		return etcdCensus{}, err
	}
	replies, err := c.Each(ctx, "INFO", "etcd")
	if err != nil {
		return etcdCensus{}, err
	}
	replies = slices.DeleteFunc(replies, func(r client.NodeReply) bool { return r.Err != nil })
	if len(replies) == 0 { // the members' own addresses are out of reach, as behind a tunnel
		reply, err := c.Do(ctx, "INFO", "etcd")
		if err != nil {
			return etcdCensus{}, err
		}
		replies = []client.NodeReply{{Reply: reply}}
	}
	return newestEtcdCensus(replies), nil
}

// newestEtcdCensus parses the reply to INFO that has the highest revision.
func newestEtcdCensus(replies []client.NodeReply) etcdCensus {
	newest := map[string]int64{"etcd_quota_bytes": mvcc.DefaultQuota} // the section is absent until the keyspace is used
	for _, r := range replies {
		text, _ := r.Reply.(string)
		fields := map[string]int64{}
		for line := range strings.Lines(text) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
			if n, err := strconv.ParseInt(value, 10, 64); err == nil {
				fields[name] = n
			}
		}
		if fields["etcd_revision"] > newest["etcd_revision"] {
			newest = fields
		}
	}
	return etcdCensus{keys: newest["etcd_keys"] - newest["etcd_bridged_keys"], quota: newest["etcd_quota_bytes"]}
}

// uncertainRetryDelay is the pause before a request is sent again after a failover.
const uncertainRetryDelay = 200 * time.Millisecond

// sendEtcd applies a request to the etcd keyspace through the Redis port. The request must be
// idempotent, because it is sent again if its outcome is unknown.
func sendEtcd(ctx context.Context, c *client.Client, req *mvcc.Request) (*mvcc.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	payload := mvcc.AppendRequest(nil, req)
	reply, err := c.Do(ctx, "PINGD.ETCD", payload)
	for errors.Is(err, client.ErrUncertain) && ctx.Err() == nil {
		time.Sleep(uncertainRetryDelay)
		reply, err = c.Do(ctx, "PINGD.ETCD", payload)
	}
	if err != nil {
		if strings.Contains(err.Error(), "unknown command") {
			return nil, errors.New("etcd's keys need pingd 0.3 or later on every store node")
		}
		return nil, err
	}
	text, _ := reply.(string)
	resp, err := mvcc.DecodeResponse([]byte(text))
	if errors.Is(err, mvcc.ErrNoSpace) {
		return nil, fmt.Errorf("the etcd keyspace is full: %w\n%s", err, quotaHint)
	}
	return resp, err
}

const quotaHint = "hint: restart a store with a larger --etcd-quota. That flag needs --etcd-addr, which can be any free port"

// restoreEtcd loads the etcd keyspace of a backup.
func (r *Restore) restoreEtcd(ctx context.Context, c *client.Client, in io.ReadSeeker, std Streams) error {
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return err
	}
	var revision int64
	loaded, err := backup.LoadEtcd(newProgress(std.Err, "restore").reader(in), r.Replace, func(req *mvcc.Request) error {
		resp, err := sendEtcd(ctx, c, req)
		if err == nil {
			revision = resp.Revision
		}
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(std.Out, "%s and %s restored; %s\n", count(loaded.Keys, "etcd key"), count(loaded.Leases, "lease"), describeRevision(revision))
	return nil
}

func describeRevision(revision int64) string {
	return fmt.Sprintf("the revision is now %d, and watches from earlier revisions end as compacted", revision)
}

// count returns a number followed by a noun, which is in the plural unless n is 1.
func count(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.FormatInt(n, 10) + " " + noun
}

// errEtcdDatabase explains how to get at the data in a snapshot of etcd.
var errEtcdDatabase = errors.New("it is a snapshot or database of etcd, which pingd cannot read\n" +
	"hint: copy from the running etcd: pingd restore etcd://HOST:2379. If only the file is left, start an etcd from it: etcdutl snapshot restore FILE")

// isEtcdDatabase reports whether a file is in the format of bbolt, etcd's storage engine.
func isEtcdDatabase(f io.ReaderAt) bool {
	const magicOffset = 16 // after the header of the first page
	magic := []byte{0xed, 0xda, 0x0c, 0xed}
	found := make([]byte, len(magic))
	_, err := f.ReadAt(found, magicOffset)
	return err == nil && bytes.Equal(found, magic)
}
