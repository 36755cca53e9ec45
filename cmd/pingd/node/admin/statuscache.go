package admin

import (
	"bytes"
	"encoding/json"
	"sync"
	"time"
)

// statusHeader holds the first fields of a /status response. They are computed for each response.
type statusHeader struct {
	Name    string    `json:"name"`
	Version string    `json:"version"`
	Started time.Time `json:"started"`
	Now     time.Time `json:"now"`         // by this process's clock
	Age     float64   `json:"age_seconds"` // age of the cached statusBody
}

// statusBody holds the remaining fields, which are cached.
type statusBody struct {
	Roles map[string]any    `json:"roles"`
	Addrs map[string]string `json:"addrs"`
}

// briefer is a role that has a shorter status for monitors, which request it every second. The
// shorter status decodes into the same type as the full status.
type briefer interface{ Brief() any }

// statusCache caches an encoded statusBody, so that many clients do not multiply the cost of
// collecting it. It is safe for concurrent use.
type statusCache struct {
	mu      sync.Mutex
	madeAt  time.Time
	expires time.Time
	text    []byte
}

// get returns the cached text and when it was made, and calls encode if the text has expired. The
// text expires at the next full second. The full status, which people and scripts poll while they
// wait for a change, expires sooner if refreshing it costs at most 2% of a CPU.
func (c *statusCache) get(now time.Time, brief bool, encode func() ([]byte, error)) ([]byte, time.Time, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.text == nil || !now.Before(c.expires) || now.Before(c.madeAt) { // empty, expired, or the clock was set back
		began := time.Now()
		b, err := encode()
		if err != nil {
			return nil, now, err
		}
		c.text, c.madeAt = b, now
		c.expires = now.Truncate(time.Second).Add(time.Second)
		const refreshCostFactor = 50 // refreshing may take one part in 50 of the time
		if soon := now.Add(refreshCostFactor * time.Since(began)); !brief && soon.Before(c.expires) {
			c.expires = soon
		}
	}
	return c.text, c.madeAt, nil
}

// statusText returns the body of a /status response. The brief form is not indented.
func (s *Server) statusText(now time.Time, brief bool) ([]byte, error) {
	cache, encode := &s.fullStatus, func(v any) ([]byte, error) { return json.MarshalIndent(v, "", "  ") }
	if brief {
		cache, encode = &s.briefStatus, json.Marshal
	}
	body, made, err := cache.get(now, brief, func() ([]byte, error) { return encode(s.statusBody(brief)) })
	if err != nil {
		return nil, err
	}
	header, err := encode(statusHeader{Name: s.cfg.Name, Version: s.cfg.Version, Started: s.started, Now: now, Age: max(0, now.Sub(made).Seconds())})
	if err != nil {
		return nil, err
	}
	// Merge the two JSON objects into one.
	header = bytes.TrimRight(header, "\n}")
	out := make([]byte, 0, len(header)+len(body)+1)
	return append(append(append(out, header...), ','), body[1:]...), nil
}

func (s *Server) statusBody(brief bool) statusBody {
	roles, _, _ := s.snapshot()
	b := statusBody{Roles: map[string]any{}, Addrs: s.Addrs()}
	for _, r := range roles {
		if short, ok := r.role.(briefer); ok && brief {
			b.Roles[r.name] = short.Brief()
		} else {
			b.Roles[r.name] = r.role.Status()
		}
	}
	return b
}
