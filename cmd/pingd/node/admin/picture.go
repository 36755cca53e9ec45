package admin

import (
	"bytes"
	"encoding/json"
	"sync"
	"time"
)

// statusHead begins the answer of /status. It is made for each answer.
type statusHead struct {
	Name    string    `json:"name"`
	Version string    `json:"version"`
	Started time.Time `json:"started"`
	Now     time.Time `json:"now"`         // by this process's clock
	Age     float64   `json:"age_seconds"` // of the rest
}

// statusBody is the rest of it.
type statusBody struct {
	Roles map[string]any    `json:"roles"`
	Addrs map[string]string `json:"addrs"`
}

// briefer is a role that has a shorter status for monitors, which ask every second. It is
// read as the same type.
type briefer interface{ Brief() any }

// picture is a statusBody as text, the same for all who ask within some time. It is safe for
// concurrent use.
type picture struct {
	mu    sync.Mutex
	made  time.Time
	until time.Time
	text  []byte
}

// at returns the text, and when it was made. It is made anew each second or, for people and
// scripts, who wait for a change, as often as costs at most a fiftieth of a processor.
func (p *picture) at(now time.Time, brief bool, text func() ([]byte, error)) ([]byte, time.Time, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.text == nil || !now.Before(p.until) || now.Before(p.made) {
		began := time.Now()
		b, err := text()
		if err != nil {
			return nil, now, err
		}
		p.text, p.made, p.until = b, now, now.Truncate(time.Second).Add(time.Second)
		if soon := now.Add(50 * time.Since(began)); !brief && soon.Before(p.until) {
			p.until = soon
		}
	}
	return p.text, p.made, nil
}

// statusText returns the answer of /status. The brief one has no white space.
func (s *Server) statusText(now time.Time, brief bool) ([]byte, error) {
	p, encode := &s.full, func(v any) ([]byte, error) { return json.MarshalIndent(v, "", "  ") }
	if brief {
		p, encode = &s.brief, json.Marshal
	}
	body, made, err := p.at(now, brief, func() ([]byte, error) { return encode(s.statusBody(brief)) })
	if err != nil {
		return nil, err
	}
	head, err := encode(statusHead{s.cfg.Name, s.cfg.Version, s.started, now, max(0, now.Sub(made).Seconds())})
	if err != nil {
		return nil, err
	}
	// Two objects become one.
	head = bytes.TrimRight(head, "\n}")
	out := make([]byte, 0, len(head)+len(body)+1)
	return append(append(append(out, head...), ','), body[1:]...), nil
}

func (s *Server) statusBody(brief bool) statusBody {
	roles, _, _ := s.parts()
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
