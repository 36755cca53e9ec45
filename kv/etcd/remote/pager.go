package remote

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"pingd/kv/engine/mvcc"
)

const (
	firstPageKeys = 8
	maxPageKeys   = 1000
	pageBytes     = 2 << 20 // the size that a page should have

	// A range is narrowed if it has more than this many pages.
	maxPagesPerRange = 16
)

// errPageTooLarge is returned by a rangeFunc if the response was too large for either side.
var errPageTooLarge = errors.New("the response is too large")

// rangeFunc returns the first keys of a range, at most limit.
type rangeFunc func(r mvcc.KeyRange, limit int64) (*mvcc.RangeResult, error)

// pager reads all keys of the source in pages.
//
// etcd limits a response by keys and not by bytes, so the pager starts with few keys and derives
// each limit from the size of the previous page.
//
// The obvious request for the next page is "from the last key to the end". But etcd counts all keys
// of the range for each response, which makes the total cost quadratic. The pager therefore asks
// only for the keys that share their first depth bytes with the start of the page. It increases
// depth when the count shows that such a range is large, and decreases depth when a range does not
// fill a page.
type pager struct {
	start []byte // the first key that has not been read
	limit int64
	depth int
	widen int // how much depth decreases next; it doubles, so that long keys cost few empty pages
}

// allKeys iterates over all keys in order. An error ends the iteration.
func allKeys(read rangeFunc) iter.Seq2[*mvcc.KeyValue, error] {
	return func(yield func(*mvcc.KeyValue, error) bool) {
		p := pager{start: []byte{0}, limit: firstPageKeys, widen: 1}
		for p.start != nil {
			page, err := p.next(read)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, kv := range page {
				if !yield(kv, nil) {
					return
				}
			}
		}
	}
}

// next reads a page, which may be empty. After the last page, p.start is nil.
func (p *pager) next(read rangeFunc) ([]*mvcc.KeyValue, error) {
	p.depth = min(p.depth, len(p.start))
	end := prefixEnd(p.start[:p.depth])
	r := mvcc.KeyRange{Key: p.start, End: end}
	if end == nil {
		r.End = []byte{0}
	}
	page, err := read(r, p.limit)
	if errors.Is(err, errPageTooLarge) && p.limit > 1 {
		p.limit = max(1, p.limit/16)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := checkPage(r, page); err != nil {
		return nil, err
	}

	if page.More {
		first, last := page.KVs[0].Key, page.KVs[len(page.KVs)-1].Key
		p.start = append(slices.Clone(last), 0)
		p.widen = 1
		if page.Count > maxPagesPerRange*p.limit {
			p.depth = max(p.depth+1, commonPrefixLen(first, last))
		}
	} else {
		p.start = end
		if int64(len(page.KVs)) < p.limit/2+1 {
			p.depth = max(0, p.depth-p.widen)
			p.widen *= 2
		}
	}

	if len(page.KVs) > 0 {
		size := int64(0)
		for _, kv := range page.KVs {
			size += int64(len(kv.Key) + len(kv.Value))
		}
		fitting := pageBytes * int64(len(page.KVs)) / size
		p.limit = max(1, min(fitting, 2*p.limit, maxPageKeys))
	}
	return page.KVs, nil
}

// checkPage rejects a response with which the pager could skip keys or never finish.
func checkPage(r mvcc.KeyRange, page *mvcc.RangeResult) error {
	if page.More && len(page.KVs) == 0 {
		return errors.New("the server announced more keys, but sent none")
	}
	var previous []byte
	for _, kv := range page.KVs {
		if !r.Contains(kv.Key) || bytes.Compare(previous, kv.Key) >= 0 {
			return errors.New("the server sent keys out of order")
		}
		previous = kv.Key
	}
	return nil
}

// prefixEnd returns the first key after all keys with a prefix, or nil if there is no such key.
func prefixEnd(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b != 0xff {
			return append(slices.Clone(prefix[:i]), b+1)
		}
	}
	return nil
}

func commonPrefixLen(a, b []byte) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
