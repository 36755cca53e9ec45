package backup

import (
	"io"
	"strconv"

	"pingd/kv/engine/keyspace"
	"pingd/kv/rdb"
)

// ToRDB converts the backup in r to an RDB file, which Redis 5.0 and later can load, and writes it
// to w. It writes all keys, including expired ones, which Redis skips when it loads the file.
//
// It returns the number of keys for which ignore, which may be nil, returns false. An error comes
// from Read or from w.
func ToRDB(w io.Writer, r io.Reader, ignore Ignore) (keys int, err error) {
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
			keys++
		}
		return out.Err()
	})
	if err != nil {
		return keys, err
	}
	for _, lib := range scanned.Functions.All() {
		out.Function(lib.Source)
	}
	return keys, out.Close()
}
