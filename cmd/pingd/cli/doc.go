// Package cli is the command line of pingd. It loads the settings, and then runs a subcommand,
// validates the settings for --check, or starts the daemon of package node.
//
// A subcommand is a struct that holds its flags and arguments and has a Run method. The struct
// commands lists all subcommands, and each is implemented in a file named cmd_*.go. Most are
// clients of a running cluster: they talk to the store over the Redis protocol, or to the admin
// listener of a node over HTTP.
//
// Run receives an env, usually named e. It embeds the settings (config.Options) and has the output
// streams: out for results and msg for diagnostics, which both replace control characters, and raw
// for unfiltered standard output. Its methods withStore, withClusterAdmin and withProxies call a
// function with a client of the cluster. A subcommand's optional method Problems validates its
// arguments before it runs.
//
// The members of a cluster are its store nodes. A voter is a member that counts toward Raft's
// majority; a new member is a learner until it has caught up.
//
// The exit status is 0 on success, 1 on failure and 2 for invalid settings. An error message may end
// with a line that starts with "hint:" and suggests what to do next.
package cli
