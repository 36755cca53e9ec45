// Package timerslack raises the daemon's timer slack to one millisecond on Linux. The kernel may
// then fire timers that much later, and wakes the threads less often.
//
// The Go runtime's sysmon thread sleeps for 20 µs at a time while the process is busy, and these
// wakeups take up to a quarter of a store's CPU time. Timer slack is a per-thread property: a
// thread sets its own, and new threads inherit it. But sysmon starts before any package code runs.
// So the program sets the slack of its main thread and then executes itself again, with the same
// process ID, files and arguments.
//
// This happens in the package's init function and takes two milliseconds. Go initializes the
// package early as long as it imports only os, runtime and syscall. Doing it in main would run the
// whole program's initialization, tens of milliseconds, twice.
//
// A process that starts with a non-default timer slack, for example from TimerSlackNSec= in a
// systemd unit, keeps it.
package timerslack
