package v2api

import (
	"fmt"
	"math"
	"net/http"
	"path"
	"strconv"
	"strings"
)

// These are the limits of a request.
const (
	maxPathBytes = 4096
	// maxDepth is the number of elements in a path. A write needs two comparisons for each parent, and
	// a transaction may have 128.
	maxDepth = 60
	// maxBodyBytes allows for a value of the largest size in which every byte is percent-encoded.
	maxBodyBytes = 5 << 20
)

// existence is the value of the parameter prevExist.
type existence uint8

const (
	mayExist existence = iota
	mustExist
	mustNotExist
)

// keysRequest is a parsed request of the keys API. Most fields are named after its parameters.
type keysRequest struct {
	method string
	path   string // clean and absolute
	value  string
	ttl    int64 // seconds, or 0 for none

	prevExist existence
	prevValue string // empty means no condition
	prevIndex int64  // 0 means no condition
	waitIndex int64

	dir, recursive, quorum, wait, stream, refresh, noValueOnSuccess bool
}

// compares reports whether the request is a compare-and-swap or a compare-and-delete.
func (r *keysRequest) compares() bool { return r.prevValue != "" || r.prevIndex != 0 }

// parseKeysRequest interprets a request whose form has been read. If several parameters are wrong,
// it reports the same one as etcd.
func parseKeysRequest(r *http.Request) (*keysRequest, error) {
	req := &keysRequest{
		method:    r.Method,
		path:      path.Clean("/" + strings.TrimPrefix(r.URL.Path, keysPath)),
		value:     r.Form.Get("value"),
		prevValue: r.Form.Get("prevValue"),
	}
	p := parameters{request: r}
	p.require(len(req.path) <= maxPathBytes, invalidField, fmt.Sprintf("the key is longer than %d bytes", maxPathBytes))
	depth := strings.Count(req.path, "/")
	if r.Method == http.MethodPost {
		depth++
	}
	p.require(depth <= maxDepth, invalidField, fmt.Sprintf("the key has more than %d levels", maxDepth))

	req.prevIndex = p.number("prevIndex", invalidIndex)
	req.waitIndex = p.number("waitIndex", invalidIndex)
	req.recursive = p.flag("recursive")
	p.flag("sorted") // listings are always sorted
	req.wait = p.flag("wait")
	req.dir = p.flag("dir")
	req.quorum = p.flag("quorum")
	req.stream = p.flag("stream")
	p.require(!req.wait || r.Method == http.MethodGet, invalidField, `"wait" can only be used with GET requests`)
	p.require(req.prevValue != "" || !r.Form.Has("prevValue"), emptyPrevValue, `"prevValue" cannot be empty`)
	req.noValueOnSuccess = p.flag("noValueOnSuccess")
	if r.Form.Get("ttl") != "" {
		// ttl=0 means that the key expires at once. The shortest lease comes closest to that.
		req.ttl = max(p.number("ttl", invalidTTL), 1)
	}
	if r.Form.Has("prevExist") {
		req.prevExist = mustNotExist
		if p.flagWithCause("prevExist", "invalid value for prevExist") {
			req.prevExist = mustExist
		}
	}
	req.refresh = p.flagWithCause("refresh", "invalid value for refresh")
	if req.refresh {
		p.require(req.value == "", refreshWithValue, "A value was provided on a refresh")
		p.require(req.ttl != 0, refreshWithoutTTL, "No TTL value set")
	}
	return req, p.err
}

// parameters converts the parameters of a request and remembers the first error.
type parameters struct {
	request *http.Request
	err     error
}

func (p *parameters) require(valid bool, code errorCode, cause string) {
	if !valid && p.err == nil {
		p.err = newError(code, cause, 0)
	}
}

func (p *parameters) number(name string, code errorCode) int64 {
	if !p.request.Form.Has(name) {
		return 0
	}
	n, err := strconv.ParseUint(p.request.Form.Get(name), 10, 64)
	p.require(err == nil, code, `invalid value for "`+name+`"`)
	return int64(min(n, math.MaxInt64))
}

func (p *parameters) flag(name string) bool {
	return p.flagWithCause(name, `invalid value for "`+name+`"`)
}

func (p *parameters) flagWithCause(name, cause string) bool {
	if !p.request.Form.Has(name) {
		return false
	}
	value, err := strconv.ParseBool(p.request.Form.Get(name))
	p.require(err == nil, invalidField, cause)
	return value
}
