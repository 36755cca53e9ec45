package proxy

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Brief returns a compact Status for monitors, which poll every second. Instead of Backends it has
// Packed, a binary form that takes about a fiftieth of the bytes and of the decoding time of JSON.
// Status.Unpack restores Backends. Of the TLS status, only certificates that expire soon are
// included.
func (p *Proxy) Brief() any {
	s := p.Status().(Status)
	s.TLS = s.TLS.expiringSoon(time.Now())
	s.Packed, s.Backends = packBackends(s.Backends), nil
	return s
}

const (
	expiryWarningPeriod = 30 * 24 * time.Hour
	maxExpiringCerts    = 20 // a proxy may have ten thousand certificates
)

// expiringSoon returns a TLSStatus with only the certificates that expire soon, or nil if there are
// none.
func (s *TLSStatus) expiringSoon(now time.Time) *TLSStatus {
	if s == nil {
		return nil
	}
	out := &TLSStatus{}
	for _, c := range s.Certificates {
		if c.Ends.Sub(now) < expiryWarningPeriod && len(out.Certificates) < maxExpiringCerts {
			out.Certificates = append(out.Certificates, c)
		}
	}
	if out.Certificates == nil {
		return nil
	}
	return out
}

// Unpack restores s.Backends in a Status that Brief returned. The latency histograms of the
// backends share memory with each other and with s.Latency, so they must not be modified.
func (s *Status) Unpack() error {
	if s.Packed == nil {
		return nil
	}
	backends, err := unpackBackends(s.Packed, len(s.Latency.Counts))
	if err != nil {
		return err
	}
	for i := range backends {
		backends[i].Latency.Bounds = s.Latency.Bounds
	}
	s.Backends, s.Packed = backends, nil
	return nil
}

// packedLists is the number of lists in a row of the packed form.
//
// The packed form consists of a string table, the number of backends, and a row for each backend. A
// row is a count of lists, followed by these lists of numbers:
//
//	strings    indexes into the string table, in the order of the str constants
//	numbers    in the order of the num constants
//	responses  pairs of a string index and a count
//	errors     pairs of a string index and a count
//	latency    the counts of the histogram
//
// All numbers are varints. Each list begins with its length and omits trailing zeros. Later versions
// may append numbers to a list and lists to a row, so readers skip whatever they do not know.
const packedLists = 5

// Positions in a row's list of strings.
const (
	strService = iota
	strName
	strAddr
	strState
	strCheck
	strCount
)

// Positions in a row's list of numbers.
const (
	numWeight = iota
	numCurrent
	numMax
	numLimit
	numIdle
	numRequests
	numRetries
	numRedispatches
	numBytesIn
	numBytesOut
	numChecksFailed
	numLastChangeMillis
	numDowntimeMillis
	numCount
)

// packer builds the packed form.
type packer struct {
	strings []byte            // the encoded string table
	indexOf map[string]uint64 // position of each string in the table
	rows    []byte

	// Scratch space for addCounts.
	names []string
	list  []uint64
}

// stringIndex returns the index of s in the string table, and adds s if it is new.
func (p *packer) stringIndex(s string) uint64 {
	n, known := p.indexOf[s]
	if !known {
		n = uint64(len(p.indexOf))
		p.indexOf[s] = n
		p.strings = append(binary.AppendUvarint(p.strings, uint64(len(s))), s...)
	}
	return n
}

// addList appends a list to the current row.
func (p *packer) addList(list ...uint64) {
	for len(list) > 0 && list[len(list)-1] == 0 {
		list = list[:len(list)-1]
	}
	p.rows = binary.AppendUvarint(p.rows, uint64(len(list)))
	for _, n := range list {
		p.rows = binary.AppendUvarint(p.rows, n)
	}
}

// addCounts appends the non-zero counts as a list of pairs.
func (p *packer) addCounts(counts map[string]int64) {
	p.names, p.list = p.names[:0], p.list[:0]
	for name, n := range counts {
		if n != 0 {
			p.names = append(p.names, name)
		}
	}
	slices.Sort(p.names) // make the encoding deterministic
	for _, name := range p.names {
		p.list = append(p.list, p.stringIndex(name), uint64(counts[name]))
	}
	p.addList(p.list...)
}

func packBackends(backends []BackendStatus) []byte {
	p := &packer{indexOf: map[string]uint64{}}
	for i := range backends {
		b := &backends[i]
		changed := int64(0)
		if !b.LastChange.IsZero() {
			changed = b.LastChange.UnixMilli()
		}
		p.rows = append(p.rows, packedLists)
		strs := [strCount]uint64{
			strService: p.stringIndex(b.Service),
			strName:    p.stringIndex(b.Name),
			strAddr:    p.stringIndex(b.Addr),
			strState:   p.stringIndex(b.State),
			strCheck:   p.stringIndex(b.Check),
		}
		p.addList(strs[:]...)
		nums := [numCount]uint64{
			numWeight:           uint64(b.Weight),
			numCurrent:          uint64(b.Current),
			numMax:              uint64(b.Max),
			numLimit:            uint64(b.Limit),
			numIdle:             uint64(b.Idle),
			numRequests:         uint64(b.Requests),
			numRetries:          uint64(b.Retries),
			numRedispatches:     uint64(b.Redispatches),
			numBytesIn:          uint64(b.BytesIn),
			numBytesOut:         uint64(b.BytesOut),
			numChecksFailed:     uint64(b.ChecksFailed),
			numLastChangeMillis: uint64(changed),
			numDowntimeMillis:   uint64(1000 * b.Downtime),
		}
		p.addList(nums[:]...)
		p.addCounts(b.Responses)
		p.addCounts(b.Errors)
		p.addList(b.Latency.Counts...)
	}
	out := binary.AppendUvarint(nil, uint64(len(p.indexOf)))
	out = append(out, p.strings...)
	out = binary.AppendUvarint(out, uint64(len(backends)))
	return append(out, p.rows...)
}

var errInvalidPacked = errors.New("the packed list of backends is invalid")

// unpacker reads the packed form. On invalid input it sets damaged and returns zero values, so
// callers need to check only once.
type unpacker struct {
	rest        []byte
	damaged     bool
	strings     []string
	zeroLatency []uint64 // shared by all backends without requests
	slab        []uint64 // zeroed memory from which histograms are allocated
}

func (u *unpacker) readNumber() uint64 {
	if len(u.rest) > 0 && u.rest[0] < 0x80 { // fast path for one-byte numbers
		n := u.rest[0]
		u.rest = u.rest[1:]
		return uint64(n)
	}
	n, size := binary.Uvarint(u.rest)
	if size <= 0 {
		u.rest, u.damaged = nil, true
		return 0
	}
	u.rest = u.rest[size:]
	return n
}

// readLength reads a count of items. Each item takes at least one byte, so a count that exceeds the
// remaining input is invalid.
func (u *unpacker) readLength() int {
	n := u.readNumber()
	if n > uint64(len(u.rest)) {
		u.rest, u.damaged = nil, true
		return 0
	}
	return int(n)
}

func (u *unpacker) stringAt(n uint64) string {
	if n >= uint64(len(u.strings)) {
		u.damaged = true
		return ""
	}
	return u.strings[n]
}

// readList reads a list into known, and skips any numbers that do not fit.
func (u *unpacker) readList(known []uint64) {
	clear(known)
	for i := range u.readLength() {
		if n := u.readNumber(); i < len(known) {
			known[i] = n
		}
	}
}

func (u *unpacker) readCounts() map[string]int64 {
	n := u.readLength()
	if n%2 != 0 {
		u.damaged = true
	}
	if n == 0 || u.damaged {
		return nil
	}
	counts := make(map[string]int64, n/2)
	for range n / 2 {
		name := u.stringAt(u.readNumber())
		counts[name] = int64(u.readNumber())
	}
	return counts
}

// unpackBackends decodes the result of packBackends. buckets is the size of a latency histogram.
func unpackBackends(packed []byte, buckets int) ([]BackendStatus, error) {
	u := &unpacker{rest: packed, zeroLatency: make([]uint64, buckets)}
	u.strings = make([]string, u.readLength())
	for i := range u.strings {
		size := u.readLength()
		u.strings[i], u.rest = string(u.rest[:size]), u.rest[size:]
	}
	rows := u.readLength()
	backends := make([]BackendStatus, 0, min(rows, len(u.rest)/(1+packedLists)))
	for len(backends) < rows && !u.damaged {
		backends = append(backends, u.readBackend())
	}
	if u.damaged {
		return nil, errInvalidPacked
	}
	return backends, nil
}

// readLatency reads the counts of a histogram and restores its trailing zeros.
func (u *unpacker) readLatency() []uint64 {
	n := u.readLength()
	if n == 0 {
		return u.zeroLatency
	}
	size := max(n, len(u.zeroLatency))
	if size > len(u.slab) {
		u.slab = make([]uint64, max(size, 4096)) // one allocation for many backends
	}
	counts := u.slab[:size:size]
	u.slab = u.slab[size:]
	for i := range n {
		counts[i] = u.readNumber()
	}
	return counts
}

func (u *unpacker) readBackend() BackendStatus {
	lists := u.readLength()
	if lists < packedLists {
		u.damaged = true
		return BackendStatus{}
	}
	var strs [strCount]uint64
	u.readList(strs[:])
	var nums [numCount]uint64
	u.readList(nums[:])
	b := BackendStatus{
		Service:      u.stringAt(strs[strService]),
		Name:         u.stringAt(strs[strName]),
		Addr:         u.stringAt(strs[strAddr]),
		State:        u.stringAt(strs[strState]),
		Check:        u.stringAt(strs[strCheck]),
		Weight:       int(nums[numWeight]),
		Current:      int64(nums[numCurrent]),
		Max:          int64(nums[numMax]),
		Limit:        int(nums[numLimit]),
		Idle:         int(nums[numIdle]),
		Requests:     int64(nums[numRequests]),
		Retries:      int64(nums[numRetries]),
		Redispatches: int64(nums[numRedispatches]),
		BytesIn:      int64(nums[numBytesIn]),
		BytesOut:     int64(nums[numBytesOut]),
		ChecksFailed: int64(nums[numChecksFailed]),
		Downtime:     float64(nums[numDowntimeMillis]) / 1000,
	}
	if millis := nums[numLastChangeMillis]; millis != 0 {
		b.LastChange = time.UnixMilli(int64(millis))
	}
	b.Responses = u.readCounts()
	b.Errors = u.readCounts()
	b.Latency.Counts = u.readLatency()
	for range lists - packedLists {
		u.readList(nil)
	}
	return b
}
