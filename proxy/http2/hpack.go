package http2

import (
	"strings"

	"golang.org/x/net/http2/hpack"
)

// encoder writes HPACK header blocks (RFC 7541). Unlike the encoder of x/net, it finds a repeated
// header by a linear search of the dynamic table. The table is small, so this is fast and does not
// allocate.
type encoder struct {
	block []byte // the header block being built

	table   []tableEntry // the dynamic table, newest entry last
	size    int          // size of the table as section 4.1 defines it
	limit   int
	resized bool // limit has changed since the last block
	emptied bool // it has changed more than once, and the table has been emptied
}

type tableEntry struct{ name, value string }

// size returns the size of the entry, including the overhead of 32 bytes that section 4.1
// prescribes.
func (e *tableEntry) size() int { return len(e.name) + len(e.value) + 32 }

// The first byte of each representation (section 6). The comment gives the number of bits in that
// byte that belong to the following integer.
const (
	fieldIndexed = 0x80 // 7
	fieldAdded   = 0x40 // 6
	tableResized = 0x20 // 5
	fieldSecret  = 0x10 // 4
	huffmanCoded = 0x80 // 7; marks a string
)

// Resize changes the size limit of the dynamic table.
func (e *encoder) Resize(limit int) {
	if limit == e.limit {
		return
	}
	// If the limit changes several times between two blocks, the smallest and the final value must
	// both be announced (section 4.2). The encoder empties the table and announces 0 as the
	// smallest, because Go's decoder rejects a second size update unless the table is empty.
	e.emptied = e.resized
	if e.emptied {
		e.limit = 0
		e.evict(0)
	}
	e.limit, e.resized = limit, true
	e.evict(0)
}

// Reset begins the next block.
func (e *encoder) Reset() { e.block = e.block[:0] }

// Add adds a header to the block. If secret is true, the header is never put into a table. Add
// copies name and value if it keeps them.
func (e *encoder) Add(name, value string, secret bool) {
	if e.resized {
		if e.emptied {
			e.appendInt(tableResized, 5, 0)
		}
		e.appendInt(tableResized, 5, e.limit)
		e.resized, e.emptied = false, false
	}
	if !secret {
		for i := len(e.table) - 1; i >= 0; i-- {
			if t := &e.table[i]; t.value == value && t.name == name {
				// The indexes of the dynamic table follow the static table, and begin with the newest entry.
				e.appendInt(fieldIndexed, 7, staticSize+len(e.table)-i)
				return
			}
		}
	}
	static := staticFields[name]
	if index := static.find(value); index > 0 && !secret {
		e.appendInt(fieldIndexed, 7, index)
		return
	}
	entry := tableEntry{name: name, value: value}
	add := !secret && entry.size() <= e.limit
	if add {
		e.appendInt(fieldAdded, 6, static.index)
	} else {
		e.appendInt(fieldSecret, 4, static.index)
	}
	if static.index == 0 {
		e.appendString(name)
	}
	e.appendString(value)
	if add {
		e.evict(entry.size())
		e.table = append(e.table, tableEntry{name: strings.Clone(name), value: strings.Clone(value)})
		e.size += entry.size()
	}
}

// evict removes the oldest entries until the table has the given amount of room.
func (e *encoder) evict(room int) {
	n := 0
	for ; e.size+room > e.limit && n < len(e.table); n++ {
		e.size -= e.table[n].size()
	}
	if n > 0 {
		rest := copy(e.table, e.table[n:])
		clear(e.table[rest:])
		e.table = e.table[:rest]
	}
}

// appendInt appends the integer n. Its prefix takes the given number of low bits of the byte first
// (section 5.1).
func (e *encoder) appendInt(first byte, bits, n int) {
	prefixMax := 1<<bits - 1
	if n < prefixMax {
		e.block = append(e.block, first|byte(n))
		return
	}
	e.block = append(e.block, first|byte(prefixMax))
	// The rest follows in groups of 7 bits, lowest first. The high bit says that another group follows.
	for n -= prefixMax; n >= 0x80; n >>= 7 {
		e.block = append(e.block, byte(n)|0x80)
	}
	e.block = append(e.block, byte(n))
}

// appendString appends s, Huffman-coded if that is shorter (section 5.2).
func (e *encoder) appendString(s string) {
	if n := int(hpack.HuffmanEncodeLength(s)); n < len(s) {
		e.appendInt(huffmanCoded, 7, n)
		e.block = hpack.AppendHuffmanString(e.block, s)
		return
	}
	e.appendInt(0, 7, len(s))
	e.block = append(e.block, s...)
}

// staticSize is the number of entries in the static table.
const staticSize = 61

// staticField is a name in the static table (appendix A), with the values that the table has for
// it.
type staticField struct {
	index  int      // of the first entry with this name
	value  string   // the value of that entry
	others []string // the values of the following entries
}

// find returns the index of the entry with the given value, or 0 if there is none.
func (f *staticField) find(value string) int {
	if value == "" {
		return 0
	}
	if f.value == value {
		return f.index
	}
	for i, other := range f.others {
		if other == value {
			return f.index + 1 + i
		}
	}
	return 0
}

// staticFields is the static table, by name. The pseudo-headers have the indexes 1 to 14, and the
// other names follow in order from 15.
var staticFields = func() map[string]staticField {
	m := map[string]staticField{
		":authority": {index: 1},
		":method":    {index: 2, value: "GET", others: []string{"POST"}},
		":path":      {index: 4, value: "/", others: []string{"/index.html"}},
		":scheme":    {index: 6, value: "http", others: []string{"https"}},
		":status":    {index: 8, value: "200", others: []string{"204", "206", "304", "400", "404", "500"}},
	}
	for i, name := range []string{
		"accept-charset", "accept-encoding", "accept-language", "accept-ranges", "accept", "access-control-allow-origin", "age", "allow",
		"authorization", "cache-control", "content-disposition", "content-encoding", "content-language", "content-length", "content-location",
		"content-range", "content-type", "cookie", "date", "etag", "expect", "expires", "from", "host", "if-match", "if-modified-since",
		"if-none-match", "if-range", "if-unmodified-since", "last-modified", "link", "location", "max-forwards", "proxy-authenticate",
		"proxy-authorization", "range", "referer", "refresh", "retry-after", "server", "set-cookie", "strict-transport-security",
		"transfer-encoding", "user-agent", "vary", "via", "www-authenticate",
	} {
		m[name] = staticField{index: 15 + i}
	}
	return m
}()
