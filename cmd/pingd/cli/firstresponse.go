package cli

import (
	"context"
	"time"
)

// headStart is how long an address may take to respond before firstToRespond also asks the next one.
const headStart = 200 * time.Millisecond

// firstToRespond calls ask for the addresses in order until one call succeeds, and returns that
// address. The calls overlap, so an unresponsive machine delays the result by only headStart, and a
// slow machine is not cut off. If all calls fail, it returns the last error.
func firstToRespond(ctx context.Context, addrs []string, ask func(ctx context.Context, addr string) error) (string, error) {
	type result struct {
		addr string
		err  error
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout+headStart*time.Duration(len(addrs)))
	defer cancel()
	results := make(chan result, len(addrs))
	var last result
	for pending := 0; len(addrs) > 0 || pending > 0; {
		var headStartOver <-chan time.Time
		if len(addrs) > 0 {
			addr := addrs[0]
			go func() { results <- result{addr, ask(ctx, addr)} }()
			addrs = addrs[1:]
			pending++
			headStartOver = time.After(headStart)
		}
		select {
		case <-headStartOver:
		case last = <-results:
			pending--
			if last.err == nil {
				return last.addr, nil
			}
		}
	}
	return last.addr, last.err
}
