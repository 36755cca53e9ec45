package backup

import (
	"io"
	"strconv"

	"pingd/kv/engine/keyspace"
	"pingd/kv/rdb"
)

// Converted describes the result of ToRDB.
type Converted struct {
	Keys int // the keys that were written and are not ignored
	// Etcd describes the backup's etcd keyspace. An RDB file cannot hold it, except for the keys that
	// are bridged to database 0, so the caller should tell the user.
	Etcd keyspace.EtcdSummary
}

// ToRDB converts the backup in r to an RDB file, which Redis 5.0 and later can load, and writes it
// to w. It writes all keys, including expired ones, which Redis skips when it loads the file.
//
// The keys for which ignore, which may be nil, returns true are not counted. An error comes from Read
// or from w.
func ToRDB(w io.Writer, r io.Reader, ignore Ignore) (done Converted, err error) {
	if ignore == nil {
		ignore = ignoreNothing
	}
	out := rdb.NewWriter(w, "redis-ver", "7.0.15", "redis-bits", strconv.Itoa(strconv.IntSize))
	_, scanned, err := Read(r, func(k keyspace.Stored) error {
		out.Key(rdb.Key{
			DB: uint64(k.DB), Name: k.Name, ExpireAt: k.ExpireAt,
			Kind: k.Value.Type().RDB, Len: uint64(k.Value.Elements()),
		})
		k.Value.EachElement(func(a, b []byte) bool {
			out.Part(a, b)
			return out.Err() == nil
		})
		if !ignore(k.DB, k.Name, k.ExpireAt) {
			done.Keys++
		}
		return out.Err()
	})
	if err != nil {
		return done, err
	}
	done.Etcd = scanned.Etcd
	for _, lib := range scanned.Functions.All() {
		out.Function(lib.Source)
	}
	return done, out.Close()
}
