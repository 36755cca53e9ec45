package rawconn

import (
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

var tunnelBuffers = sync.Pool{New: func() any { return new([32 << 10]byte) }}

// Tunnel copies bytes in both directions between a client and a backend, and returns the number of
// bytes from each. It returns when both directions have ended, when one fails, when both have been
// silent for longer than silence, or when a write makes no progress for stall. If one side closes
// its sending side, Tunnel forwards that, and the other direction continues as long as the client
// is there.
func Tunnel(client, backend *Conn, silence, stall time.Duration) (fromClient, fromBackend int64) {
	var lastActivity atomic.Int64
	lastActivity.Store(int64(Now()))
	var clientEnded, backendEnded atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		fromClient = copyOneWay(backend, client, &lastActivity, silence, stall, &clientEnded)
		// Nothing reads from the client any more. Without this watch, a silent backend would never
		// learn that the client has vanished.
		presence := client.Presence()
		clientVanished := presence != nil && !backendEnded.Load() && presence.WaitGone()
		if clientVanished && !backendEnded.Load() {
			backend.Abort()
			client.Abort()
		}
	}()
	fromBackend = copyOneWay(client, backend, &lastActivity, silence, stall, &backendEnded)
	if clientEnded.Load() {
		client.Interrupt() // ends WaitGone above
	}
	<-done
	client.Resume()
	return fromClient, fromBackend
}

// copyOneWay copies from src to dst and returns the number of bytes. It sets ended before dst can
// see the end.
func copyOneWay(dst, src *Conn, lastActivity *atomic.Int64, silence, stall time.Duration, ended *atomic.Bool) (total int64) {
	defer ended.Store(true)
	buf := tunnelBuffers.Get().(*[32 << 10]byte)
	defer tunnelBuffers.Put(buf)
	for {
		n, err := src.Read(buf[:], Instant(lastActivity.Load()).After(silence))
		if err != nil {
			if errors.Is(err, os.ErrDeadlineExceeded) && Instant(lastActivity.Load()).After(silence) > Now() {
				continue // there was data in the other direction
			}
			if errors.Is(err, io.EOF) {
				ended.Store(true)
				_ = dst.CloseWrite()
				return total
			}
			break
		}
		lastActivity.Store(int64(Now()))
		total += int64(n)
		if dst.Write(buf[:n], stall) != nil {
			break
		}
	}
	dst.Abort() // a truncated stream must not look complete
	src.Abort()
	return total
}
