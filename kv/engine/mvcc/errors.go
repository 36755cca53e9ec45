package mvcc

import "strconv"

// Error is the reason why a request was refused. A refused request changes nothing. The numbers are
// part of the log format.
type Error uint8

// These are the errors of the keyspace. Most correspond to an error of etcd.
const (
	ErrInvalid Error = iota + 1
	ErrEmptyKey
	ErrKeyNotFound
	ErrValueProvided
	ErrLeaseProvided
	ErrTooManyOps
	ErrDuplicateKey
	ErrInvalidSort
	ErrCompacted
	ErrFutureRevision
	ErrNoSpace
	ErrLeaseNotFound
	ErrLeaseExists
	ErrLeaseTTLTooLarge
	ErrRequestTooLarge
	ErrTooMuchWork
	ErrTooManyLeaseKeys
)

var errorTexts = [...]string{
	ErrInvalid:          "the request is not valid",
	ErrEmptyKey:         "key is not provided",
	ErrKeyNotFound:      "key not found",
	ErrValueProvided:    "value is provided",
	ErrLeaseProvided:    "lease is provided",
	ErrTooManyOps:       "too many operations in txn request",
	ErrDuplicateKey:     "duplicate key given in txn request",
	ErrInvalidSort:      "invalid sort option",
	ErrCompacted:        "required revision has been compacted",
	ErrFutureRevision:   "required revision is a future revision",
	ErrNoSpace:          "database space exceeded",
	ErrLeaseNotFound:    "requested lease not found",
	ErrLeaseExists:      "lease already exists",
	ErrLeaseTTLTooLarge: "too large lease TTL",
	ErrRequestTooLarge:  "request is too large",
	ErrTooMuchWork:      "the request reads or changes too much at once: split it into smaller ranges",
	ErrTooManyLeaseKeys: "the lease already has 100000 keys, which is the limit: use several leases",
}

func (e Error) Error() string {
	if e == 0 || int(e) >= len(errorTexts) {
		return "unknown error " + strconv.Itoa(int(e))
	}
	return errorTexts[e]
}
