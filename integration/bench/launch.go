//go:build !e2e

package main

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// main runs the benchmarks with the build tag e2e. All other files of the package need that tag, so
// that "go test ./..." does not compile them.
func main() {
	goTool, err := exec.LookPath("go")
	if err == nil {
		args := append([]string{"go", "run", "-tags=e2e", "pingd/integration/bench"}, os.Args[1:]...)
		err = syscall.Exec(goTool, args, os.Environ())
	}
	fmt.Fprintf(os.Stderr, "bench: %v\nhint: go build -tags e2e ./integration/bench\n", err)
	os.Exit(1)
}
