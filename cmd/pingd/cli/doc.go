// Package cli is the command line of pingd. It loads the settings, and then runs a subcommand,
// validates the settings for --check, or starts the daemon of package node.
//
// A subcommand is a struct that holds its flags and arguments and has a Run method. The struct
// commands lists all subcommands, and each is implemented in a file named cmd_*.go. Most are
// clients of a running cluster: they talk to the store over the Redis protocol, or to the admin
// listener of a node over HTTP.
//
// The exit status is 0 on success, 1 on failure and 2 for invalid settings. An error message may end
// with a line that starts with "hint:" and suggests what to do next.
package cli
