// Package lua runs Lua scripts for the store: Lua 5.1 with the libraries that Redis
// offers, in an environment that keeps nothing from one script to the next. The same
// script does the same on every replica: there is no clock, no randomness and no order that
// differs between machines, and what a script may do is bounded by a count of steps, not by
// time. It knows neither keys nor commands: a Host runs those.
package lua
