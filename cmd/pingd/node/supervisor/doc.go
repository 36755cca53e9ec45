// Package supervisor implements "pingd run". It runs several instances of the user's programs, each
// on its own port, and registers them as backends of the proxy.
//
// An [Application] has a keeper for each configured instance. The keeper restarts its instance when
// it exits, and replaces it on Reload. An instance is one process, and goes through these states:
//
//	starting ─▶ serving  ─▶ stopping ─▶ ended
//	        └─▶ running ─┘   (for a program that serves no requests)
//
// An instance is registered once it responds on its port. To stop it without losing a request, the
// keeper first ends the registration, then waits for the instance's connections to close, and only
// then sends SIGTERM.
//
// Flags, JSON fields and log attributes call an instance a "copy".
package supervisor
