package socket

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// Redial recovers from lost attempts within redialInterval (200 ms), without cutting off a slow
// attempt. want is the time until dial returns.
func TestRedial(t *testing.T) {
	for _, tc := range []struct {
		name           string
		lostFor, delay time.Duration // attempts that start within lostFor never end; others take delay
		want           time.Duration
		wantErr        error
	}{
		{"first packet lost", time.Millisecond, 0, redialInterval, nil},
		{"machine returns", 1100 * time.Millisecond, 0, 1200 * time.Millisecond, nil},
		{"slow network", 0, 700 * time.Millisecond, 700 * time.Millisecond, nil},
		{"machine stays away", time.Hour, 0, 2100 * time.Millisecond, context.DeadlineExceeded},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				addr, began := testkit.Listen(t).Addr().String(), time.Now()
				dial := Redial(func(ctx context.Context, _, addr string) (net.Conn, error) {
					delay := tc.delay
					if time.Since(began) < tc.lostFor {
						delay = time.Hour
					}
					select {
					case <-time.After(delay):
						return testkit.Dialer(t)(ctx, addr)
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				})
				ctx, cancel := context.WithTimeout(t.Context(), 2100*time.Millisecond)
				defer cancel()
				if _, err := dial(ctx, "tcp", addr); !errors.Is(err, tc.wantErr) || time.Since(began) != tc.want {
					t.Errorf("error %v after %v, want %v after %v", err, time.Since(began), tc.wantErr, tc.want)
				}
			})
		})
	}
}
