package upstream

import (
	"sync/atomic"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/rawconn"
)

// outage records since when no backend of a Set has been up. During the first moments of an outage
// requests wait instead of failing, because usually the only backend is just being restarted.
type outage struct {
	began atomic.Int64 // a rawconn.Instant; 0 if a backend is up, or if none has ever been
	wasUp bool         // guarded by the Set's mu
}

// outageCheckInterval is the time between health checks while requests are waiting for a backend to
// come back.
const outageCheckInterval = 100 * time.Millisecond

// updateOutage must be called after each change of the members or their states. The caller must
// hold s.mu.
func (s *Set) updateOutage() {
	for _, member := range s.members {
		if member.State() == health.Up {
			s.outage.wasUp = true
			s.outage.began.Store(0)
			return
		}
	}
	if s.outage.wasUp && s.outage.began.Load() == 0 {
		s.outage.began.Store(int64(rawconn.Now()))
	}
}

// Hold returns Config.Hold: how long requests wait during an outage.
func (s *Set) Hold() time.Duration { return s.cfg.Hold }

// InOutage reports whether the Set has an outage: no backend is up, although one was up before.
func (s *Set) InOutage() bool { return s.outage.began.Load() != 0 }

// holdRemaining returns how much longer requests will wait during the current outage. The result is
// 0 or less if they do not wait.
func (s *Set) holdRemaining() time.Duration {
	began := rawconn.Instant(s.outage.began.Load())
	if began == 0 || s.cfg.Hold <= 0 {
		return 0
	}
	return began.After(s.cfg.Hold).Sub(rawconn.Now())
}
