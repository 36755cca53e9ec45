package timerslack

// startsDaemon guesses whether args, which include the program name, start the daemon rather than a
// subcommand. A wrong guess only costs a few milliseconds or some CPU time. It does not use package
// strings, because that import would delay the initialization of this package.
func startsDaemon(args []string) bool {
	const cli = "redis-cli" // pingd invoked through a symlink with this name is a subcommand
	invokedAsCLI := len(args) > 0 && len(args[0]) >= len(cli) && args[0][len(args[0])-len(cli):] == cli
	switch {
	case len(args) == 0 || invokedAsCLI:
		return false
	case len(args) == 1:
		return true
	}
	switch first := args[1]; first {
	case "run":
		return true
	case "", "-h", "--help", "--version", "--check":
		return false
	default:
		return first[0] == '-' && (len(first) < 6 || first[:6] != "-test.") // not a test binary's flag
	}
}
