package socket

import (
	"context"
	"net"
	"time"
)

// redialInterval is the time between two attempts of Redial.
const redialInterval = 200 * time.Millisecond

// DialFunc has the signature of net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Redial returns a DialFunc that starts another attempt every 200 ms while no attempt has ended. The first
// attempt to end decides, so a slow network is not cut off.
//
// The kernel repeats a lost SYN only after a second, and later at longer intervals. Without Redial, a lost
// packet would cost that much, and so would a machine that has just come back.
func Redial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		type result struct {
			conn net.Conn
			err  error
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results := make(chan result)
		tick := time.NewTicker(redialInterval)
		defer tick.Stop()
		for others := 0; ; others++ {
			go func() {
				conn, err := dial(ctx, network, addr)
				results <- result{conn, err}
			}()
			select {
			case <-tick.C:
			case first := <-results:
				cancel()
				for range others {
					if late := <-results; late.err == nil {
						_ = late.conn.Close()
					}
				}
				return first.conn, first.err
			}
		}
	}
}
