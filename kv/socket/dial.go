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

// Redial returns a DialFunc that starts an additional attempt every 200 ms until one of them
// finishes. The first attempt to finish decides the result. Earlier attempts keep running, so a
// slow network still works.
//
// The kernel retransmits a lost SYN only after one second, and then at longer intervals. Without
// Redial, a lost packet or a machine that has just come back would cause that much delay.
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
		for earlierAttempts := 0; ; earlierAttempts++ {
			go func() {
				conn, err := dial(ctx, network, addr)
				results <- result{conn, err}
			}()
			select {
			case <-tick.C:
			case first := <-results:
				cancel()
				for range earlierAttempts {
					if late := <-results; late.err == nil {
						_ = late.conn.Close()
					}
				}
				return first.conn, first.err
			}
		}
	}
}
