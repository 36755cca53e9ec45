// Package drive implements the two modes of the Go example programs. The mode "features" tests each
// feature of a library, and the mode "count" increments a key until the program is stopped.
package drive

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"
)

// Cluster is what an application has to know about the cluster.
type Cluster struct {
	Sentinels []string // host:port
	Master    string   // Sentinel's name for the cluster
	Password  string
}

// Feature is a test of one feature of a library.
type Feature struct {
	Name string
	Test func(ctx context.Context) error
}

// Example is the example program of one library.
type Example struct {
	Module    string // the library's module path, whose version is printed
	Features  []Feature
	Increment func(ctx context.Context) (int64, error)
}

// Args parses the command line: MODE SENTINELS MASTER PASSWORD KEY.
func Args() (mode string, c Cluster, key string) {
	if len(os.Args) != 6 {
		fmt.Fprintln(os.Stderr, "usage: features|count SENTINELS MASTER PASSWORD KEY")
		os.Exit(2)
	}
	return os.Args[1], Cluster{strings.Split(os.Args[2], ","), os.Args[3], os.Args[4]}, os.Args[5]
}

// Run runs the example in a mode.
func Run(mode string, e Example) {
	if mode == "features" {
		for _, f := range e.Features {
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			if err := f.Test(ctx); err != nil {
				fmt.Println("fail", f.Name, strings.ReplaceAll(err.Error(), "\n", " "))
			} else {
				fmt.Println("ok", f.Name)
			}
			cancel()
		}
		fmt.Println("library", version(e.Module))
		return
	}
	// Increment every 20 ms until the process is stopped, and print each outcome.
	fmt.Println("library", version(e.Module))
	for range time.Tick(20 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		n, err := e.Increment(ctx)
		cancel()
		if err != nil {
			fmt.Println("err", strings.SplitN(err.Error(), "\n", 2)[0])
			continue
		}
		fmt.Println("ack", n)
	}
}

// version returns the path and version of a module that this program was built with.
func version(module string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, d := range info.Deps {
			if d.Path == module {
				return module + " " + d.Version
			}
		}
	}
	return module
}

// Want returns an error unless got and want have the same printed form.
func Want(what string, got, want any) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("%s: %v, want %v", what, got, want)
	}
	return nil
}
