package router

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"

	"pingd/proxy/balance"
	"pingd/proxy/exchange"
	"pingd/proxy/http1"
	"pingd/proxy/upstream"
)

type (
	server   = upstream.Server
	balancer = balance.Balancer[*server]
)

// algorithm describes one load balancing algorithm.
type algorithm struct {
	name string // the value of --balance; a trailing NAME stands for a parameter
	help string // appended to name in the flag's help
	// new returns a balancer. load returns the number of requests in flight at a backend.
	new func(load func(*server) int64) balancer
	// key returns the part of a request to hash. An empty result hashes the client's address. key
	// is nil for algorithms that do not hash.
	key func(q *exchange.Query, param string) []byte
	// ignoreCase makes the parameter case-insensitive.
	ignoreCase bool
}

// algorithms lists all values of --balance, with the default first. The parser, the help text and
// the error messages are all derived from this table.
var algorithms = []algorithm{
	{name: "roundrobin", new: func(func(*server) int64) balancer { return &balance.RoundRobin[*server]{} }},
	{name: "leastconn", new: func(load func(*server) int64) balancer { return balance.NewLeastLoad(load) }},
	{name: "random", help: "the better of two", new: func(load func(*server) int64) balancer { return balance.NewTwoChoices(load, rand.IntN) }},
	{name: "hash:client", new: newHash, key: func(*exchange.Query, string) []byte { return nil }},
	{name: "hash:path", new: newHash, key: pathWithoutQuery},
	{name: "hash:header:NAME", new: newHash, key: func(q *exchange.Query, name string) []byte { return q.Request.Value(q.Buf, name) }, ignoreCase: true},
	{name: "hash:cookie:NAME", new: newHash, key: cookieValue},
}

func newHash(func(*server) int64) balancer { return balance.NewHash((*server).ID) }

func pathWithoutQuery(q *exchange.Query, _ string) []byte {
	path, _, _ := bytes.Cut(q.Request.Path(q.Buf), []byte("?"))
	return path
}

// Balance is a parsed value of --balance. The zero value is the default algorithm.
type Balance struct {
	index int    // in algorithms
	param string // a header name in lower case, or a cookie name
}

func (b Balance) algorithm() *algorithm { return &algorithms[b.index] }

// ParseBalance parses the name of an algorithm, including its parameter if it takes one. The empty
// string selects the default. The error lists the valid algorithms.
func ParseBalance(text string) (Balance, error) {
	if text == "" {
		return Balance{}, nil
	}
	for i, a := range algorithms {
		prefix, hasParam := strings.CutSuffix(a.name, "NAME")
		param, ok := strings.CutPrefix(text, prefix)
		// An algorithm that takes a parameter needs a valid one, and any other algorithm must have none.
		if !ok || hasParam != (param != "") || (hasParam && !http1.IsToken(param)) {
			continue
		}
		if a.ignoreCase {
			param = strings.ToLower(param)
		}
		return Balance{index: i, param: param}, nil
	}
	return Balance{}, fmt.Errorf("%q: %s", text, BalanceRule())
}

// BalanceRule returns the explanation for a value that ParseBalance rejects.
func BalanceRule() string {
	return "must be one of " + joinAlgorithms(" or ", func(a algorithm) string { return a.name })
}

// BalanceHelp lists the algorithms for the help of a flag.
func BalanceHelp() string {
	return joinAlgorithms(" or ", func(a algorithm) string {
		if a.help != "" {
			return a.name + " (" + a.help + ")"
		}
		return a.name
	})
}

// BalanceNames returns the algorithms that take no parameter.
func BalanceNames() (names []string) {
	for _, a := range algorithms {
		if !strings.HasSuffix(a.name, "NAME") {
			names = append(names, a.name)
		}
	}
	return names
}

// joinAlgorithms joins the texts of all algorithms with commas, except that lastSeparator comes
// before the final text.
func joinAlgorithms(lastSeparator string, text func(algorithm) string) string {
	all := make([]string, len(algorithms))
	for i, a := range algorithms {
		all[i] = text(a)
	}
	end := len(all) - 1
	return strings.Join(all[:end], ", ") + lastSeparator + all[end]
}

// String returns b in the form that ParseBalance accepts.
func (b Balance) String() string {
	return strings.TrimSuffix(b.algorithm().name, "NAME") + b.param
}

// New returns a new balancer for the algorithm. It has the signature that upstream.Config expects.
func (b Balance) New(load func(*upstream.Server) int64) balance.Balancer[*upstream.Server] {
	return b.algorithm().new(load)
}
