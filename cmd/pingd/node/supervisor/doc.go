// Package supervisor runs the user's own program beside pingd's roles: several copies of it,
// each with a port of its own.
//
//	Run ── keeper ── one place for a copy: starts it again when it ends, replaces it on Reload
//	          └── instance ── one process: answers on $PORT ─▶ registered ─▶ drained ─▶ ended
//
// A copy is registered while it answers. Before it is stopped, its registration ends and its
// connections get time to end, so that no request is lost.
package supervisor
