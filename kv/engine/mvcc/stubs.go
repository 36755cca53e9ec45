package mvcc

// This file is a temporary contract. It is deleted when the implementation arrives.

import "iter"

// Env is what the log entry provides to a change.
type Env struct {
	Now    int64         // log time, unix ms
	Random func() uint64 // the same on every replica; for lease IDs
	// Afford is called with the cost of a request before anything changes (possibly several times,
	// with increments). If it returns false, the request fails with ErrTooMuchWork. nil affords all.
	// It may also panic (the engine aborts commands that way), and nothing must have changed then.
	Afford func(steps, bytes int64) bool
}

// Store is the mutable keyspace. One goroutine uses it. An empty store has revision 1, as in etcd.
type Store struct{}

func New() *Store { panic("stub") }

// Apply validates and runs a request atomically. It does not retain req's memory. Errors are of type Error.
func (s *Store) Apply(env Env, req *Request) (*Response, error) { panic("stub") }

// Maintain expires a bounded number of leases (one revision each) and does a bounded part of automatic compaction.
func (s *Store) Maintain(now int64) { panic("stub") }

// NextDue returns the log time at which Maintain has work that should not wait for the next write.
func (s *Store) NextDue() (ms int64, ok bool) { panic("stub") }

// ExtendLeases gives every lease at least its full TTL from now, in constant time.
func (s *Store) ExtendLeases(now int64) { panic("stub") }

// Mirror records a change that came from Redis: all puts and deletes share one revision. It skips puts
// that do not change the value and deletes of absent keys, and ignores the quota.
func (s *Store) Mirror(now int64, changes []Op) { panic("stub") }

// View returns the current state in constant time. It returns the same pointer until the store changes.
func (s *Store) View() *View { panic("stub") }

// View is an immutable state of the keyspace, safe for concurrent use without locks.
type View struct{}

func (v *View) Revision() int64          { panic("stub") }
func (v *View) Compacted() int64         { panic("stub") } // reads below it fail with ErrCompacted; 0 at first
func (v *View) Stats() Stats             { panic("stub") }
func (v *View) Settings() Settings       { panic("stub") }
func (v *View) Get(key []byte) *KeyValue { panic("stub") } // current state, or nil

// Read validates and runs a Range, or a Txn for which ReadOnly is true.
func (v *View) Read(op *Op) (Result, error) { panic("stub") }

// Keys iterates over the keys of r at a revision (0: current) in key order. The caller has checked the revision.
func (v *View) Keys(r KeyRange, revision int64) iter.Seq[*KeyValue] { panic("stub") }

// Changes iterates over all changes with ModRevision >= from in the order in which etcd reports them.
// The history is complete for from >= Compacted().
func (v *View) Changes(from int64) iter.Seq[*KeyValue] { panic("stub") }

// Previous returns the state of kv's key before the change kv, or nil (absent or compacted).
func (v *View) Previous(kv *KeyValue) *KeyValue { panic("stub") }

func (v *View) Lease(id int64) (Lease, bool)        { panic("stub") }
func (v *View) LeaseKeys(id int64) iter.Seq[[]byte] { panic("stub") }
func (v *View) Leases() iter.Seq[Lease]             { panic("stub") } // by ID, including private ones
func (v *View) Hash(revision int64) (uint32, error) { panic("stub") } // for HashKV; equal on all replicas

// Records calls emit with each record of a snapshot; the slice is reused. Equal states give equal records.
func (v *View) Records(emit func(record []byte) error) error { panic("stub") }

// Loader rebuilds a Store from the records of View.Records. It rejects damaged input without a panic.
type Loader struct{}

func (l *Loader) Add(record []byte) error { panic("stub") }
func (l *Loader) Finish() (*Store, error) { panic("stub") }

func (r KeyRange) Contains(key []byte) bool { panic("stub") }
func Prefix(prefix []byte) KeyRange         { panic("stub") }

// ReadOnly reports whether no branch of the operation can change anything.
func (op *Op) ReadOnly() bool { panic("stub") }

// Validate performs etcd's checks that need no data (empty key, 128 operations, duplicate keys ...).
func (r *Request) Validate() error { panic("stub") }

// MayGrow reports whether the request can need more memory (puts and grants).
func (r *Request) MayGrow() bool { panic("stub") }

func AppendRequest(dst []byte, r *Request) []byte { panic("stub") }

// DecodeRequest returns a request that refers to b, or ErrInvalid.
func DecodeRequest(b []byte) (*Request, error) { panic("stub") }

// AppendResponse encodes a response, or err if it is not nil (an Error).
func AppendResponse(dst []byte, r *Response, err error) []byte { panic("stub") }

// DecodeResponse returns what AppendResponse encoded. The response refers to b.
func DecodeResponse(b []byte) (*Response, error) { panic("stub") }
