package history

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/bbolt"
)

// event is one event of the monitor. Its text is the caller's encoding.
type event struct {
	id   uint64 // ascending
	text []byte
}

// putEvents stores events; existing IDs are overwritten.
func putEvents(tx *bbolt.Tx, all []event) error {
	if len(all) == 0 {
		return nil
	}
	b, err := tx.CreateBucketIfNotExists(eventsBucket)
	if err != nil {
		return err
	}
	for _, e := range all {
		if err := b.Put(bucketKey(int64(e.id)), e.text); err != nil {
			return err
		}
	}
	return nil
}

// newestEvents returns the last limit events, oldest first. Events are stored only in the files of
// the one-minute resolution, which are kept longest.
func (a *archive) newestEvents(limit int) ([]event, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	files, err := a.files()
	if err != nil {
		return nil, err
	}
	var newest []event
	for _, f := range slices.Backward(files) {
		if f.resolution != minutes || len(newest) >= limit {
			continue
		}
		err := a.withFile(minutes, f.start, false /* write */, func(tx *bbolt.Tx) error {
			b := tx.Bucket(eventsBucket)
			if b == nil {
				return nil
			}
			c := b.Cursor()
			for k, v := c.Last(); k != nil && len(newest) < limit; k, v = c.Prev() {
				if len(k) == 8 { // a key is an ID as a uint64
					newest = append(newest, event{id: binary.BigEndian.Uint64(k), text: slices.Clone(v)})
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Reverse(newest)
	return newest, nil
}
