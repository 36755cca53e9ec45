package main

import (
	"os"

	"pingd/cmd/pingd/buildinfo"
	"pingd/cmd/pingd/cli"
	_ "pingd/cmd/pingd/timerslack" // re-executes a daemon with a larger timer slack, before main runs
)

// version is set by the linker for a release: -ldflags "-X main.version=1.2.3".
var version string

func main() {
	buildinfo.Release = version
	os.Exit(cli.Main())
}
