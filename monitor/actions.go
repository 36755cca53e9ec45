package monitor

import (
	"context"
	"errors"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/state"
)

// actions returns the actions that the page may offer.
func (m *Monitor) actions() state.Actions {
	if !m.cfg.Actions {
		return state.Actions{}
	}
	a := state.Actions{Silence: true, Note: true}
	if m.cfg.Operator != nil {
		a.Drain, a.Weight = m.cfg.Operator.Can()
	}
	return a
}

// watchSilences follows the silences that all monitors of the cluster share.
func (m *Monitor) watchSilences(ctx context.Context) {
	err := m.cfg.Silences.Watch(ctx, m.state.SetSilences)
	if err != nil && ctx.Err() == nil {
		m.cfg.Logger.Warn("lost the watch on silences", "component", "monitor", "err", err)
	}
}

// listSilences returns this monitor's own silences. The caller must hold mu, except during New.
func (m *Monitor) listSilences() []alert.Silence {
	var out []alert.Silence
	for _, s := range m.silences {
		out = append(out, s)
	}
	return out
}

// pageActions implements api.Operator: it carries out the changes that users request from the page.
// Silences go to the store that the cluster shares if there is one, and otherwise stay in this
// monitor.
type pageActions struct{ m *Monitor }

func (a pageActions) Silence(ctx context.Context, s alert.Silence) error {
	if a.m.cfg.Silences != nil {
		return a.m.cfg.Silences.Put(ctx, s)
	}
	a.m.changeSilences(func(all map[string]alert.Silence) { all[s.ID()] = s })
	return nil
}

func (a pageActions) Unsilence(ctx context.Context, id string) error {
	if a.m.cfg.Silences != nil {
		return a.m.cfg.Silences.Delete(ctx, id)
	}
	a.m.changeSilences(func(all map[string]alert.Silence) { delete(all, id) })
	return nil
}

// changeSilences changes this monitor's own silences and removes expired ones.
func (m *Monitor) changeSilences(change func(map[string]alert.Silence)) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	change(m.silences)
	for id, s := range m.silences {
		if !now.Before(s.Until) {
			delete(m.silences, id)
		}
	}
	m.state.SetSilences(m.listSilences())
	m.history.SaveState(now.Unix(), stateSilences, encodeJSON(m.silences))
}

// ErrNoOperator is returned by backend actions if Config.Operator is nil.
var ErrNoOperator = errors.New("this monitor cannot change backends")

func (a pageActions) Drain(ctx context.Context, backend string, drain bool) error {
	if a.m.cfg.Operator == nil {
		return ErrNoOperator
	}
	return a.m.cfg.Operator.Drain(ctx, backend, drain)
}

func (a pageActions) SetWeight(ctx context.Context, backend string, weight int) error {
	if a.m.cfg.Operator == nil {
		return ErrNoOperator
	}
	return a.m.cfg.Operator.SetWeight(ctx, backend, weight)
}
