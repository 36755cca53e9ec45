package remote

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"pingd/kv/engine/mvcc"
)

const (
	readAttempts         = 3  // if the source compacts the revision that is being read
	concurrentLeaseCalls = 16 // etcd reports the TTL of one lease at a time
	maxKeyValueBytes     = 14 << 20
)

// Summary describes the content of a Snapshot.
type Summary struct {
	Version  string // of the source; empty if it did not say
	Revision int64  // at which the v3 keys were read; 0 if the source has only the v2 API
	Keys     int64  // including V2Keys
	Bytes    int64  // of the keys and values
	Leases   int    // without those that stand for the TTL of a v2 key
	LoggedIn bool   // the source has users, which are not copied

	V2Keys      int64    // including the keys that stand for directories
	V2Conflicts []string // v2 keys that were left out because a v3 key has the same name

	Expired int64 // keys that were left out because their lease ended while they were read
}

// Snapshot holds the keys and leases that a source had at one moment. The values are in a temporary
// file. Memory grows only with the number of leases and with the v2 keys.
type Snapshot struct {
	Summary

	v3      *v3Client   // nil if the source has only the v2 API
	v2      *httpClient // nil if the source has no v2 keys of its own
	v2Index int64

	keys   *spool               // in key order; includes the keys whose lease has ended
	leases map[int64]mvcc.Lease // the leases that had not ended, by ID
}

// Read takes a snapshot of a source. It calls progress with the size of each key and value. The
// caller must close the snapshot.
func Read(ctx context.Context, source Source, progress func(bytes int)) (_ *Snapshot, err error) {
	s := &Snapshot{}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if err := s.connect(ctx, source); err != nil {
		return nil, err
	}
	for range readAttempts {
		err = s.read(ctx, progress)
		if !errors.Is(err, errCompacted) {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Close releases the connections and the temporary file.
func (s *Snapshot) Close() {
	if s.v3 != nil {
		s.v3.close()
	}
	if s.keys != nil {
		s.keys.close()
	}
}

// connect finds an endpoint that responds, and finds out which APIs the source has.
func (s *Snapshot) connect(ctx context.Context, source Source) (err error) {
	var failures []string
	for i, endpoint := range source.Endpoints {
		client := newHTTPClient(source, endpoint)
		v, err := client.version(ctx)
		if err != nil {
			if len(source.Endpoints) > 1 {
				err = fmt.Errorf("%s: %w", endpoint, err)
			}
			failures = append(failures, err.Error())
			continue
		}
		s.Version = v.text
		if v.hasV2Store() {
			s.v2 = client
		}
		if v.major < 3 {
			return nil
		}
		source.Endpoints = slices.Concat(source.Endpoints[i:], source.Endpoints[:i])
		s.v3, err = newV3Client(source)
		return err
	}

	// With --listen-client-http-urls, etcd serves only gRPC on its client port.
	if s.v3, err = newV3Client(source); err != nil {
		return err
	}
	if s.v3.probe(ctx) {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	hint := "use an address from etcd's --listen-client-urls, with etcds:// if it begins with https"
	if source.TLS != nil {
		hint = "use etcd:// if etcd has no TLS. --source-ca names etcd's CA, and --source-cert with --source-key a client certificate"
	}
	return errors.New(strings.Join(failures, "; ") + "\nhint: " + hint)
}

// read replaces the content of the snapshot by the source's current content.
func (s *Snapshot) read(ctx context.Context, progress func(bytes int)) (err error) {
	if s.keys != nil {
		s.keys.close()
	}
	if s.keys, err = newSpool(); err != nil {
		return err
	}
	s.Summary, s.leases = Summary{Version: s.Version}, map[int64]mvcc.Lease{}

	var v2 v2Store
	if s.v2 != nil {
		if v2, err = s.v2.readV2(ctx, true /* recursive */); err != nil {
			return err
		}
		s.v2Index = v2.index
	}
	if s.v3 == nil && s.v2Index == 0 {
		return errors.New("the source serves neither the v2 nor the v3 API")
	}

	type usage struct{ keys, bytes int64 }
	usageByLease := map[int64]usage{}
	add := func(kv *mvcc.KeyValue) error {
		size := len(kv.Key) + len(kv.Value)
		if size > maxKeyValueBytes {
			return fmt.Errorf("key %.200q has more than %d MiB, which no command can carry", kv.Key, maxKeyValueBytes>>20)
		}
		u := usageByLease[kv.Lease]
		usageByLease[kv.Lease] = usage{u.keys + 1, u.bytes + int64(size)}
		progress(size)
		return s.keys.add(kv)
	}
	// addV2KeysUpTo adds the v2 keys that sort before a v3 key, or all v2 keys if v3Key is nil.
	addV2KeysUpTo := func(v3Key []byte) error {
		for ; len(v2.keys) > 0; v2.keys = v2.keys[1:] {
			k := &v2.keys[0]
			if v3Key != nil && bytes.Compare(k.Key, v3Key) > 0 {
				break
			}
			if bytes.Equal(k.Key, v3Key) {
				s.V2Conflicts = append(s.V2Conflicts, string(k.Key))
				continue
			}
			if k.ttl > 0 {
				k.Lease = newLeaseID()
				s.leases[k.Lease] = mvcc.Lease{ID: k.Lease, TTL: k.ttl, Private: true}
			}
			s.V2Keys++
			if err := add(&k.KeyValue); err != nil {
				return err
			}
		}
		return nil
	}

	if s.v3 != nil {
		if s.Revision, err = s.v3.revision(ctx); err != nil {
			return err
		}
		for kv, err := range allKeys(s.v3.rangeAt(ctx, s.Revision)) {
			if err != nil {
				return err
			}
			if err := errors.Join(addV2KeysUpTo(kv.Key), add(kv)); err != nil {
				return err
			}
		}
		if err := s.readLeases(ctx, slices.Collect(maps.Keys(usageByLease))); err != nil {
			return err
		}
		s.LoggedIn = s.v3.loggedIn()
	}
	if err := addV2KeysUpTo(nil); err != nil {
		return err
	}

	for lease, u := range usageByLease {
		if s.hasEnded(lease) {
			s.Expired += u.keys
		} else {
			s.Keys += u.keys
			s.Bytes += u.bytes
		}
	}
	return nil
}

// newLeaseID returns a random positive number.
func newLeaseID() int64 {
	var b [8]byte
	rand.Read(b[:])
	return int64(binary.BigEndian.Uint64(b[:])>>1) | 1
}

// hasEnded reports whether the lease of a key had ended at the source when its TTL was read.
func (s *Snapshot) hasEnded(lease int64) bool {
	_, exists := s.leases[lease]
	return lease != 0 && !exists
}

// readLeases reads the TTLs of the leases that keys use, and of all other leases of the source.
func (s *Snapshot) readLeases(ctx context.Context, used []int64) error {
	ids, err := s.v3.leaseIDs(ctx)
	if err != nil {
		return fmt.Errorf("list the leases: %w", err)
	}
	ids = append(ids, used...)
	ids = slices.DeleteFunc(ids, func(id int64) bool { return id == 0 || s.leases[id].Private })
	slices.Sort(ids)
	ids = slices.Compact(ids)

	ttls := make([]int64, len(ids))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentLeaseCalls)
	for i, id := range ids {
		group.Go(func() (err error) {
			ttls[i], err = s.v3.grantedTTL(ctx, id)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("read the leases: %w", err)
	}
	for i, id := range ids {
		if ttls[i] > 0 {
			s.leases[id] = mvcc.Lease{ID: id, TTL: max(ttls[i], mvcc.MinLeaseTTL)}
			s.Leases++
		}
	}
	return nil
}

// SourceChanges returns the number of changes that the source has had since the snapshot.
func (s *Snapshot) SourceChanges(ctx context.Context) (int64, error) {
	var changes int64
	if s.v3 != nil {
		revision, err := s.v3.revision(ctx)
		if err != nil {
			return 0, err
		}
		changes += revision - s.Revision
	}
	if s.v2Index > 0 {
		now, err := s.v2.readV2(ctx, false /* recursive */)
		if err != nil {
			return 0, err
		}
		changes += now.index - s.v2Index
	}
	return changes, nil
}
