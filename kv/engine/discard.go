package engine

// Discard drops the data of an engine that is no longer used, so that its memory can be freed at
// once. Pools and timers may keep the engine itself reachable for a while.
func (e *Engine) Discard() {
	e.store.Discard()
	e.store.Lock()
	defer e.store.Unlock()
	e.usage.clear(e.store)
	e.publishEtcd()
}
